"""Skips a long test that has passed before, while the code that it covers is unchanged. `--passed FOLDER` switches it on.

A test takes part with the mark `covers("src/garrison/bench", ...)`; its own folder and `ALWAYS_COVERED` count too.
The folder keeps one empty file for each pass, named by the digest of the test and of all those files.
"""

from __future__ import annotations

import hashlib
from collections.abc import Generator
from functools import cache
from pathlib import Path

import pytest

ALWAYS_COVERED = ("requirements.lock", "tests/support")
REASON = "it has passed on this machine, and the code that it covers is unchanged: make test-full"
_STAMP = pytest.StashKey[Path]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--passed", type=Path, metavar="FOLDER", help="remember passed tests with the mark `covers`"
    )


@cache
def _hash_files(root: Path) -> str:
    """Return the digest of a file, or of all names and contents below a folder. A missing path raises `OSError`."""
    if not root.is_dir():
        return hashlib.sha256(root.read_bytes()).hexdigest()
    entries = [
        (path.name, _hash_files(path)) for path in sorted(root.iterdir()) if path.name != "__pycache__"
    ]
    return hashlib.sha256(repr(entries).encode()).hexdigest()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    folder, mark = item.config.getoption("passed"), item.get_closest_marker("covers")
    if folder and mark and item.get_closest_marker("long"):
        paths = [item.path.parent, *(item.config.rootpath / name for name in (*ALWAYS_COVERED, *mark.args))]
        stamp = folder / hashlib.sha256(repr([item.nodeid, *map(_hash_files, paths)]).encode()).hexdigest()
        if stamp.exists():
            pytest.skip(REASON)
        item.stash[_STAMP] = stamp


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if stamp := item.stash.get(_STAMP, None):
        if not report.passed:
            del item.stash[_STAMP]
        elif report.when == "teardown":
            stamp.parent.mkdir(parents=True, exist_ok=True)
            stamp.touch()
    return report
