"""Finds the reference data: beside the checkout, or at GARRISON_REFERENCE.

Tests that need the data skip with a reason where it is absent. The project holds no copy of it.
"""

from __future__ import annotations

import json
import os
import shutil
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from garrison.analysis.compile import compile_program
from garrison.analysis.program import Program
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.source import Source, apply_ruleset_file_changes
from garrison.ruleset import FOLDER

ROOT = Path(os.environ.get("GARRISON_REFERENCE", Path(__file__).resolve().parents[3] / "shared"))
WINDOWS_BASE_RULES = "0575-win-base_rules.xml"
ABSENT = "needs the reference data (GARRISON_REFERENCE); a table of its cases counts as one test"


def reference_path(relative: str) -> Path:
    """The file or folder below the reference data; skips the calling test where it is absent."""
    path = ROOT / relative
    if not path.exists():
        pytest.skip(f"the reference data lacks {relative}" if ROOT.exists() else ABSENT)
    return path


def load_full_ruleset(root: Path = ROOT) -> Source:
    """The full reference ruleset with the unchanged rule 60000. Its own form of that rule takes no real Windows event."""
    source = load_ruleset_from_folder(root / "ruleset/full")
    text = (root / "ruleset/rules" / WINDOWS_BASE_RULES).read_bytes()
    rules = (
        replace(file, text=text) if file.path.endswith(WINDOWS_BASE_RULES) else file for file in source.rules
    )
    return replace(source, rules=tuple(rules))


def copy_full_ruleset(folder: Path) -> None:
    """Add the `rules` and `decoders` of `load_full_ruleset` to a folder."""
    folder.mkdir(exist_ok=True)
    for kind in ("rules", "decoders"):
        (folder / kind).mkdir(exist_ok=True)
        for path in reference_path(f"ruleset/full/{kind}").iterdir():
            source = ROOT / "ruleset/rules" / path.name if path.name == WINDOWS_BASE_RULES else path
            shutil.copyfile(source, folder / kind / path.name)


def full_source() -> Source:
    """The result of `load_full_ruleset`; skips the calling test where the data is absent."""
    reference_path("ruleset/full")
    return load_full_ruleset()


@cache
def full_program() -> Program:
    """The full reference ruleset, compiled once a process; skips the calling test where it is absent."""
    return compile_program(full_source())


@cache
def with_stock_set() -> Source:
    """The starter ruleset with the unchanged stock files, as after `garrison ruleset add stock`."""
    folder = reference_path("ruleset")
    files = {
        f"ruleset/{kind}/stock/{path.name}": path.read_bytes()
        for kind in ("rules", "decoders")
        for path in (folder / kind).glob("*.xml")
        if path.name != "0215-policy_rules.xml"  # the stock configuration leaves it out
    }
    lists = (path for path in (folder / "lists").rglob("*") if path.is_file())
    files |= {f"etc/{path.relative_to(folder)}": path.read_bytes() for path in lists}
    return apply_ruleset_file_changes(load_ruleset_from_folder(FOLDER), files)


def vectors(relative: str) -> Any:
    """The parsed JSON of `spec/vectors/RELATIVE`."""
    return json.loads(reference_path(f"spec/vectors/{relative}").read_text("utf-8"))
