"""The analysis compiled: the same modules as native code, by mypyc. Optional; docs/decisions/019-compiled-form.md.

    python scripts/compiled_form.py          build/compiled/garrison: the package, its hot modules compiled
    GARRISON_COMPILE=1 pip wheel .           a wheel with them, for this Python and this machine
    GARRISON_COMPILE=quick pip wheel .       the same in half the time, without the optimizer: for tests

The sources are compiled in a folder of their own, away from the project's settings. Unchanged modules
are not compiled again. Needs a C compiler, Python's headers, mypy and setuptools.
"""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

ROOT = Path(__file__).resolve().parents[1]
HOT = {
    "alerts": "batch data_shape event_spool json_text labels line record render",
    "analysis": "child_index event memory memory_table program run sharing state trace window",
    "analysis/decoders": "cjson decode fields header_forms plugins predecode",
    "analysis/modules": "windows_event",
    "analysis/patterns": """combined_search languages linear osmatch osregex_translation pattern
        pcre2_matcher pcre2_pattern prefilter regex_pattern work_limit""",
    "analysis/rules": "conditions description index",
    "analysis/sigma": "conditions index record run windows_records",
    "ingest/protocol": "effects message_reader session",
    "core": "osregex",
    "core/limits": "scheduler",
    "wire": "agent_frame agent_message counters event_line",
}
"""The modules on the path of an event, by package. Subclasses of a compiled class must be compiled too."""

SETTINGS = "[mypy]\nstrict = true\nignore_missing_imports = true\n"
"""Separate mypy settings, so that neither the project's settings nor installed stubs change the native code."""

BUILD = """
import sys
from mypyc.build import mypycify
from setuptools import setup
modules = mypycify(
    ["--python-version", "{}.{}".format(*sys.version_info), *sys.argv[2:]],
    group_name="garrison", opt_level=sys.argv[1],
)
for module in modules:  # lets the C compiler inline functions, and call Python without a jump table
    module.extra_compile_args = [*module.extra_compile_args, "-fno-semantic-interposition", "-fno-plt"]
setup(name="garrison", packages=[], script_args=["build_ext", "--inplace"], ext_modules=modules)
"""


class CannotCompile(Exception):
    """The build failed; the message names the missing tool and the remedy."""


def hot_modules() -> list[str]:
    """Their paths inside the sources."""
    return [f"garrison/{package}/{name}.py" for package, names in HOT.items() for name in names.split()]


def build(target: Path, *, is_quick: bool = False) -> list[Path]:
    """Fills `target` with the package and compiles its hot modules; the files of native code. Raises `CannotCompile`."""
    package = target / "garrison"
    digest = _digest()
    stamp = target / ".sources"
    is_fresh = stamp.is_file() and stamp.read_text() == digest
    if not is_fresh:
        shutil.rmtree(target, ignore_errors=True)
    skipped = shutil.ignore_patterns("__pycache__", "*.so")
    shutil.copytree(ROOT / "src/garrison", package, dirs_exist_ok=True, ignore=skipped)
    _drop_removed(package)
    if not is_fresh:
        _compile(target, "0" if is_quick else "3")
        stamp.write_text(digest)
    return sorted(_native(target))


def _drop_removed(package: Path) -> None:
    """Delete the copies of removed sources."""
    for path in package.rglob("*.py"):
        if not (ROOT / "src/garrison" / path.relative_to(package)).exists():
            path.unlink()


def _native(target: Path) -> Iterator[Path]:
    for path in target.rglob("*" + sysconfig.get_config_var("EXT_SUFFIX")):
        if "build" not in path.relative_to(target).parts:
            yield path


def _digest() -> str:
    """Changes with the sources, this script and the Python that runs it."""
    found = hashlib.blake2b(repr((sys.version, sys.executable)).encode())
    for path in (Path(__file__), *(ROOT / "src" / name for name in hot_modules())):
        found.update(path.read_bytes())
    return found.hexdigest()


def _compile(target: Path, optimized: str) -> None:
    if not (Path(sysconfig.get_path("include")) / "Python.h").exists():
        raise CannotCompile(
            "Python's headers are missing. On Debian or Ubuntu, as root: apt-get install python3-dev"
        )
    if not any(map(shutil.which, ("cc", "gcc", "clang"))):
        raise CannotCompile("there is no C compiler. On Debian or Ubuntu, as root: apt-get install gcc")
    (target / "mypy.ini").write_text(SETTINGS)
    here = os.environ | {"MYPYPATH": str(target)}
    done = subprocess.run(
        [sys.executable, "-c", BUILD, optimized, *hot_modules()],
        cwd=target,
        env=here,
        text=True,
        capture_output=True,
    )
    if done.returncode != 0:
        said = (done.stdout + done.stderr).strip().splitlines()
        raise CannotCompile("the compiler refused:\n" + "\n".join(said[-20:]))
    shutil.rmtree(target / "build", ignore_errors=True)


class CompiledWheel(BuildHookInterface[Any]):
    """Adds the native code to a wheel where GARRISON_COMPILE=1 asks for it."""

    PLUGIN_NAME = "custom"

    def _is_quick(self) -> bool:
        return os.environ.get("GARRISON_COMPILE") == "quick"

    def _is_wanted(self) -> bool:
        return self._is_quick() or os.environ.get("GARRISON_COMPILE") == "1"

    def dependencies(self) -> list[str]:
        """Return the build requirements besides hatchling. mypyc needs the types of the product's libraries."""
        return ["mypy[mypyc]>=2.4", *self.metadata.core.dependencies] if self._is_wanted() else []

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Compile the modules before the wheel is written."""
        if version == "editable" or not self._is_wanted():
            return
        target = ROOT / ("build/quick" if self._is_quick() else "build/compiled")
        build_data["pure_python"] = False
        build_data["infer_tag"] = True
        for path in build(target, is_quick=self._is_quick()):
            build_data["force_include"][str(path)] = str(path.relative_to(target))


def main() -> int:
    """Build and print the folder; return 1 after a failure."""
    target = ROOT / "build/compiled"
    try:
        found = build(target)
    except CannotCompile as error:
        print(f"The analysis cannot be compiled: {error}", file=sys.stderr)
        return 1
    print(
        f"{len(found) - 1} compiled modules in {target.relative_to(ROOT)}; to use them: PYTHONPATH={target}"
    )
    return 0


if __name__ == "__main__":
    sys.exit(main())
