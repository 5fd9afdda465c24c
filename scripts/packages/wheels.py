"""Builds the source package and the three wheels: python -m scripts.packages.wheels DIR"""

from __future__ import annotations

import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

TOOLS = """\
[project]
name = "garrison-tools"
version = "{version}"
description = "The demo and the load generator of Garrison"
license = "{license}"
requires-python = "{requires-python}"
dependencies = ["garrison=={version}"]

[tool.hatch.build.targets.wheel]
packages = ["src/garrison"]
"""


def build(target: Path) -> None:
    """Write the four files."""
    build_python_parts(target)
    subprocess.run([ROOT / "scripts/build-core", sys.executable, target], check=True)


def build_python_parts(target: Path) -> None:
    """Write all files but the core's wheel. `garrison-tools` has exactly the folders that the server's wheel excludes."""
    hatchling = [sys.executable, "-m", "hatchling", "build", "-d", str(target.resolve())]
    subprocess.run(hatchling, cwd=ROOT, check=True)
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text())
    with tempfile.TemporaryDirectory() as project:
        for folder in settings["tool"]["hatch"]["build"]["targets"]["wheel"]["exclude"]:
            shutil.copytree(ROOT / folder, Path(project, folder))
        shutil.copy(ROOT / "LICENSE", project)
        Path(project, "pyproject.toml").write_text(TOOLS.format_map(settings["project"]))
        subprocess.run([*hatchling, "-t", "wheel"], cwd=project, check=True)


if __name__ == "__main__":
    build(Path(sys.argv[1]))
