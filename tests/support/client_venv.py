"""A virtual environment of its own for programs of others, kept in a cache folder between runs.

python = client_python("wazuh-api-kit==1.1.0", minimum=(3, 12))     # skips the test where that cannot be had
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

INSTALL_WITHIN_S = 300
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "garrison-tests"


def client_python(*packages: str, minimum: tuple[int, int] = (3, 11)) -> str:
    """The interpreter of an environment that has the packages; skips where no index or no such Python is there."""
    base = _base(minimum)
    name = hashlib.sha256(" ".join([*packages, base]).encode()).hexdigest()[:16]
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / f"{name}.lock").open("w") as lock:  # another test run may be installing it
        fcntl.flock(lock, fcntl.LOCK_EX)
        return str(_made(CACHE / name, base, packages))


def _made(folder: Path, base: str, packages: tuple[str, ...]) -> Path:
    python = folder / "bin/python"
    if (folder / "complete").is_file():
        return python
    shutil.rmtree(folder, ignore_errors=True)
    subprocess.run([base, "-m", "venv", str(folder)], check=True, timeout=120, capture_output=True)
    words = [str(python), "-m", "pip", "install", "--quiet", "--retries", "1", "--timeout", "15", *packages]
    done = subprocess.run(words, check=False, timeout=INSTALL_WITHIN_S, capture_output=True, text=True)
    if done.returncode != 0:
        shutil.rmtree(folder, ignore_errors=True)
        pytest.skip(f"not installable here: {', '.join(packages)}: {done.stderr.strip().splitlines()[-1:]}")
    (folder / "complete").touch()
    return python


def _base(minimum: tuple[int, int]) -> str:
    if sys.version_info[:2] >= minimum:
        return getattr(sys, "_base_executable", sys.executable)
    homes = [Path(sys.base_prefix).parent / "bin", *sorted(Path(sys.base_prefix).parent.glob("*/bin"))]
    for minor in range(20, minimum[1] - 1, -1):
        places = [*(str(home / f"python3.{minor}") for home in homes), shutil.which(f"python3.{minor}") or ""]
        for place in filter(None, places):
            if Path(place).is_file() and _runs(place):
                return place
    return pytest.skip(f"no Python of {minimum[0]}.{minimum[1]} or newer is here")


def _runs(python: str) -> bool:
    try:
        return (
            subprocess.run([python, "-c", ""], check=False, timeout=20, capture_output=True).returncode == 0
        )
    except OSError:
        return False
