"""The threads that hash passwords, in a node that has a low priority already."""

from __future__ import annotations

import subprocess
import sys

import pytest

PROGRAM = """
import os
from garrison.api.security.accounts import _lower_thread_priority
os.nice(10)
before = os.nice(0)
_lower_thread_priority()
assert os.nice(0) >= before
"""


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has a priority for each thread")
def test_a_hashing_thread_never_asks_for_a_higher_priority_than_its_node_has() -> None:
    subprocess.run([sys.executable, "-c", PROGRAM], check=True, timeout=60)
