"""A real run of pytest skips a test only after a pass on the same files."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

SCENARIO = """
import pathlib, pytest

@pytest.mark.long
@pytest.mark.covers("covered")
def test_it():
    assert pathlib.Path("covered").read_text() == "good"
"""


@pytest.mark.long
def test_a_change_or_a_failure_runs_the_test_again(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    (tmp_path / "tests/support").mkdir(parents=True)
    (tmp_path / "requirements.lock").touch()
    (tmp_path / "tests/test_it.py").write_text(SCENARIO)
    variables = os.environ | {
        "PYTEST_PLUGINS": "tests.support.plugins.unchanged",
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "PYTHONPATH": str(pytestconfig.rootpath),
    }
    for content, outcome in (("good", "passed"), ("good", "skipped"), ("bad", "failed"), ("bad", "failed")):
        (tmp_path / "covered").write_text(content)
        words = [sys.executable, "-P", "-m", "pytest", "--passed=stamps", "--rootdir=."]
        done = subprocess.run(words, cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=120)
        assert f"1 {outcome}" in done.stdout, done.stdout + done.stderr
