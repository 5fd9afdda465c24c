"""The two builds that are compared: this checkout, and the baseline from the git history."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from importlib import metadata
from pathlib import Path

from scripts.packages.locked import locked, server_libraries

from garrison.core.errors import Refused

ROOT = Path(__file__).resolve().parents[2]
BASELINE = "55f11eef"
"""Release 0.4.0. It runs in its fastest form, which mypyc compiles."""
WORK_FOLDER = ROOT / "build/release"


@dataclass(frozen=True, slots=True)
class Build:
    """The sources below `root`. The folder `path` holds the package that runs."""

    name: str
    root: Path
    path: Path

    @property
    def libraries(self) -> Path:
        """The folder with the libraries that only this build needs."""
        return self.root / "build/libraries"

    @property
    def environment(self) -> dict[str, str]:
        """The environment in which Python imports this build."""
        return {**os.environ, "PYTHONPATH": f"{self.path}:{self.libraries}"}


def prepare_builds() -> tuple[Build, Build]:
    """Return the baseline and this checkout, ready to run. Raises `Refused` without the commit or a compiler."""
    root = extract_commit(BASELINE)
    builds = Build(BASELINE, root, root / "build/compiled"), Build("checkout", ROOT, ROOT / "src")
    if not builds[0].libraries.exists():
        (root / "own.txt").write_text("".join(locked(root, {"hyperscan", "setuptools"}).values()))
        install = ["-m", "pip", "install", "--no-deps", "-r", "own.txt", "--target", str(builds[0].libraries)]
        _run_or_refuse(install, builds[0])
    _run_or_refuse(["scripts/compiled_form.py"], builds[0])
    for build in builds:
        _run_or_refuse(["-m", "compileall", "-q", str(build.path / "garrison")], build)
    return builds


def extract_commit(commit: str) -> Path:
    """Return a folder with the files of `commit`. It stays for later runs, with its native code."""
    folder = WORK_FOLDER / commit
    if folder.is_dir():
        return folder
    archive = (
        subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True)
        if shutil.which("git")
        else None
    )
    if archive is None or archive.returncode:
        raise Refused(
            f"commit {commit} is missing: use a clone with the whole git history (git fetch --unshallow)"
        )
    partial = folder.with_suffix(".partial")
    partial.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", partial], input=archive.stdout, check=True)
    return partial.rename(folder)


def _run_or_refuse(arguments: list[str], build: Build) -> None:
    environment = {**os.environ, "PYTHONPATH": str(build.libraries)}
    done = subprocess.run(
        [sys.executable, *arguments], cwd=build.root, env=environment, capture_output=True, text=True
    )
    if done.returncode:
        raise Refused(f"{' '.join(arguments)} failed in {build.root}:\n{(done.stdout + done.stderr)[-2000:]}")


def sum_installed_bytes(build: Build) -> tuple[int, list[str]]:
    """Return the size of the package and of all libraries of a server, without byte code, and the absent libraries.

    Both builds get the versions of the libraries that are installed here.
    """
    paths = {*(build.path / "garrison").rglob("*"), *build.path.glob("*.so")}
    missing, core = [], ["garrison-core"] if (build.root / "native").exists() else []
    for name in [*locked(build.root, server_libraries(build.root)), *core]:
        installed = next(
            iter(metadata.distributions(name=name, path=[str(build.libraries), *sys.path])), None
        )
        if installed is None:
            missing.append(name)
        else:
            paths.update(Path(file.locate()) for file in installed.files or ())
    return sum(path.stat().st_size for path in paths if path.is_file() and path.suffix != ".pyc"), missing
