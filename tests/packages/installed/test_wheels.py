"""The wheels and the source package. GARRISON_PYTHONS lists interpreters (default: the one of the tests)."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from scripts.packages.locked import locked, server_libraries

from tests.packages.installed.guide import blocks
from tests.packages.installed.machines import ROOT, SCRIPTS, run, tree

NODE = """
ip link set lo up
garrison init manager --home m --bind 127.0.0.1 --key $(openssl rand -hex 16) --password secret
touch web.log
garrison init agent --home a --manager 127.0.0.1 --name web --password secret --log web.log
m/bin/garrison-control start
a/bin/garrison-control start
echo 'Dec 25 10:00:00 web sshd[9]: Invalid user eve from 192.0.2.7 port 1' >>web.log
timeout 120 sh -c 'until garrison search --home m --export jsonl | grep 192.0.2.7; do sleep 2; done'
curl -fsSkL https://127.0.0.1:8443 | grep Garrison
a/bin/garrison-control stop
m/bin/garrison-control stop
! grep -A20 Traceback ?/logs/ossec.log ?/logs/garrison.out
"""


@pytest.mark.parametrize("python", os.environ.get("GARRISON_PYTHONS", sys.executable).split())
def test_a_node_installed_with_pip_from_the_sdist_starts_and_raises_an_alert(
    python: str, tmp_path: Path
) -> None:
    (sources,) = (ROOT / "dist").glob("garrison-*.tar.gz")
    (core,) = (ROOT / "dist").glob("garrison_core-*.whl")
    run(python, "-m", "venv", tmp_path)
    run(tmp_path / "bin/pip", "install", "--no-compile", sources, core)
    private = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    run(*private, "env", "-C", tmp_path, f"PATH={tmp_path}/bin:{os.environ['PATH']}", "bash", "-ec", NODE)


def test_the_pipx_commands_in_the_install_guide_install_a_runnable_garrison_cli() -> None:
    script = "export HOME=/run/user\n" + blocks("Other systems")[0] + "~/.local/bin/garrison bench --help"
    printed = run("env", f"SHARE={ROOT}", SCRIPTS / "enter", tree("build13"), "bash", "-ec", script)
    assert "(Python 3." in printed and "throughput" in printed


def is_needed(entry: str, python: str) -> bool:
    """pip evaluates a marker for the Python that runs it, whatever `--python-version` says."""
    marker = Requirement(entry.partition("\\")[0]).marker
    return marker is None or marker.evaluate({"python_version": python})


@pytest.mark.parametrize("python", ["3.11", "3.14"])
def test_all_libraries_have_wheels_for_arm64(python: str, tmp_path: Path) -> None:
    listed = tmp_path / "requirements.txt"
    entries = locked(ROOT, server_libraries(ROOT)).values()
    listed.write_text("".join(entry for entry in entries if is_needed(entry, python)))
    platforms = [f"--platform=manylinux_2_{minor}_aarch64" for minor in range(17, 37)]
    options = [
        "--no-deps",
        "--only-binary=:all:",
        f"--python-version={python}",
        "--platform=manylinux2014_aarch64",
        *platforms,
    ]
    run(sys.executable, "-m", "pip", "download", *options, "-d", tmp_path, "-r", listed)
