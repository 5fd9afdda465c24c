"""The real previous release, from the history of this repository, with its core and the libraries that it had locked.

The first use builds it into a cache, so only long tests use it. `python -m tests.support.peers.previous_release` does
that ahead of them.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import venv
from pathlib import Path

import pytest
from scripts.packages.locked import locked, server_libraries

from tests.support.client_venv import CACHE, INSTALL_WITHIN_S

VERSION, COMMIT = "0.5.0", "51c524b1bdd3f441a490aee1771ef11df32d5afb"
"""Each release moves these forward."""
ROOT = Path(__file__).resolve().parents[3]
SOURCES = ("src", "native", "scripts", "LICENSE", "pyproject.toml", "requirements.lock")
UNOPTIMIZED_CRATES = ("garrison-core", "pyo3")
"""Cargo must build these again in another folder. The tests send few events, so a quick build matters more."""


def previous_garrison() -> tuple[str, ...]:
    """Return its command. It has its own virtual environment, so that its children run its code too."""
    try:
        sources = subprocess.check_output(
            ["git", "-C", ROOT, "archive", COMMIT, *SOURCES], stderr=subprocess.DEVNULL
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
    environment = ("env", "-u", "PYTHONPATH", "-u", "PYTHONDONTWRITEBYTECODE")
    return *environment, str(folder / "bin/python"), "-m", "garrison.cli.main"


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
    subprocess.run([*pip, "--no-deps", _build_core(folder)], check=True, timeout=INSTALL_WITHIN_S)


def _build_core(folder: Path) -> Path:
    """Return the wheel of the release's core. It uses the compiled crates and the Rust of this checkout."""
    crate = folder / "native"
    compiled = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "native/target"), "release")
    # Both cores have one file name. In a shared folder, cargo would later take the old one for the present one.
    if compiled.exists():
        own_files = shutil.ignore_patterns("*garrison*", "incremental")
        shutil.copytree(compiled, crate / "target/release", ignore=own_files, dirs_exist_ok=True)
    with (crate / ".cargo/config.toml").open("a") as config:
        config.writelines(f"[profile.release.package.{name}]\nopt-level = 0\n" for name in UNOPTIMIZED_CRATES)
    settings = {
        "CARGO_TARGET_DIR": str(crate / "target"),
        "PATH": f"{ROOT}/build/toolchain/bin:{os.environ['PATH']}",
    }
    command = [folder / "scripts/build-core", sys.executable, folder / "wheel"]
    subprocess.run(command, env=os.environ | settings, check=True)
    shutil.rmtree(crate)
    return next(folder.glob("wheel/*.whl"))


if __name__ == "__main__":
    try:
        previous_garrison()
    except pytest.skip.Exception as reason:
        print(reason)
