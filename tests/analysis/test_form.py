"""Tests of the compiled form must not run the plain one by mistake."""

from __future__ import annotations

import os

import pytest

from garrison.alerts import line
from garrison.analysis.run import build_form
from garrison.core import osregex


def test_tests_run_the_requested_compiled_or_plain_build() -> None:
    wanted = os.environ.get("GARRISON_FORM")
    if wanted is None:
        pytest.skip("no form is asked for: GARRISON_FORM=compiled or plain asks")
    assert build_form() == wanted
    assert all(str(each.__file__).endswith(".py") == (wanted == "plain") for each in (line, osregex))
