"""Builds the compiled wheel, and checks that its verdicts equal those of the plain Python code."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import sysconfig
import zipfile
from pathlib import Path

import pytest

from garrison.demo.sample import generate_ssh_lines

ROOT = Path(__file__).resolve().parents[2]
HAS_COMPILER = any(map(shutil.which, ("cc", "gcc", "clang")))
HAS_HEADERS = (Path(sysconfig.get_path("include")) / "Python.h").exists()

JUDGE = """
import json, sys
from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer, get_build_variant
from garrison.ruleset import FOLDER

analyzer = Analyzer(compile_program(load_ruleset_from_folder(FOLDER)), host_name=b"gate")
verdicts = [analyzer.analyze(Arrival("1", b"/var/log/auth.log", line.encode(), 1e9)) for line in json.load(sys.stdin)]
print(json.dumps([get_build_variant(), [(v.rule.id, v.description.decode(), v.fired_times) for v in verdicts if v and v.rule]]))
"""


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.skipif(
    os.environ.get("GARRISON_FORM") != "compiled", reason="compiles for a minute: run make test-compiled"
)
@pytest.mark.skipif(
    not (HAS_COMPILER and HAS_HEADERS), reason="there is no C compiler, or no headers of Python"
)
def test_the_compiled_wheel_produces_the_same_analysis_results_as_pure_python(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", str(tmp_path)]
    subprocess.run(command, cwd=ROOT, env=os.environ | {"GARRISON_COMPILE": "quick"}, check=True, timeout=800)
    (wheel,) = tmp_path.glob("*.whl")
    assert "none-any" not in wheel.name
    zipfile.ZipFile(wheel).extractall(tmp_path / "installed")
    compiled, judged = _judge(tmp_path / "installed")
    plain, expected = _judge(ROOT / "src")
    assert (compiled, plain) == ("compiled", "plain")
    assert judged == expected
    assert len(expected) > 500


def _judge(package: Path) -> tuple[str, list[object]]:
    environment = os.environ | {"PYTHONPATH": str(package)}
    done = subprocess.run(
        [sys.executable, "-c", JUDGE],
        input=json.dumps(list(generate_ssh_lines())),
        env=environment,
        capture_output=True,
        check=True,
        text=True,
    )
    form, verdicts = json.loads(done.stdout)
    return form, verdicts
