"""A process gives freed blocks back to the system."""

from __future__ import annotations

import subprocess
import sys

MEASURE = """
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Barrier
from garrison.access.passwords import verify_password, UNKNOWN_USER_HASH
from garrison.core.allocator import limit_kept_memory, release_free_memory

def read_private_kb():
    return int(Path("/proc/self/status").read_text().partition("RssAnon:")[2].split()[0])

def work(_):
    {work}
    together.wait(30)

limit_kept_memory()
before, together = read_private_kb(), Barrier({threads})
with ThreadPoolExecutor({threads}) as pool:
    for _ in range(2):
        list(pool.map(work, range({threads})))
    release_free_memory()
    print(read_private_kb() - before)
"""


def measure_kept_kb(work: str, threads: int) -> int:
    """Return the memory that a new process keeps after each thread has run the statement `work` twice."""
    command = [sys.executable, "-c", MEASURE.format(work=work, threads=threads)]
    return int(subprocess.run(command, capture_output=True, check=True, timeout=60).stdout)


def test_password_hashes_in_a_thread_leave_less_than_half_of_their_16_mb() -> None:
    assert measure_kept_kb("verify_password('a', UNKNOWN_USER_HASH)", threads=1) < 8_000


def test_eight_threads_that_used_3_mb_each_leave_less_than_one_of_them_used() -> None:
    assert measure_kept_kb("[b'a' * size for size in [100_000] * 30]", threads=8) < 3_000
