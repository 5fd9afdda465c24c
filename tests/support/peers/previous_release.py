"""The real previous release, from the history of this repository, with the libraries that it had locked."""

from __future__ import annotations

import fcntl
import hashlib
import subprocess
import sys
import venv
from pathlib import Path

import pytest
from scripts.packages.locked import locked, server_libraries

from tests.support.client_venv import CACHE, INSTALL_WITHIN_S

VERSION, COMMIT = "0.4.0", "55f11eef37f499a99d413005052296cb79c0512c"
"""Each release moves these forward."""


def previous_garrison() -> tuple[str, ...]:
    """Return its command. It has its own virtual environment, so that its children run its code too."""
    root = Path(__file__).resolve().parents[3]
    try:
        sources = subprocess.check_output(
            ["git", "-C", root, "archive", COMMIT, "src", "pyproject.toml", "requirements.lock"],
            stderr=subprocess.DEVNULL,
        )
    except (OSError, subprocess.CalledProcessError):
        pytest.skip(
            f"release {VERSION} needs the git history with commit {COMMIT[:7]}: git fetch --unshallow"
        )
    folder = CACHE / f"release-{hashlib.sha256(f'{COMMIT} {sys.version}'.encode()).hexdigest()[:16]}"
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "complete").exists():
            _install(sources, folder)
            (folder / "complete").touch()
    return "env", "-u", "PYTHONPATH", str(folder / "bin/python"), "-m", "garrison.cli.main"


def _install(sources: bytes, folder: Path) -> None:
    venv.create(folder, symlinks=True)
    subprocess.run(["tar", "-x", "-C", folder], input=sources, check=True)
    (next(folder.glob("lib/*/site-packages")) / "release.pth").write_text(f"{folder}/src\n")
    requirements = folder / "requirements.txt"
    requirements.write_text("".join(locked(folder, server_libraries(folder)).values()))
    pip = [sys.executable, "-m", "pip", "--python", folder / "bin/python", "install", "--quiet"]
    subprocess.run(
        [*pip, "--require-hashes", "--no-deps", "--no-compile", "-r", requirements],
        check=True,
        timeout=INSTALL_WITHIN_S,
    )
