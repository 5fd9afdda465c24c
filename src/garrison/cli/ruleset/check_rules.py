"""`garrison check-rules`: prints every error of a ruleset with file, line and position."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from garrison.analysis.compile import compile_program
from garrison.analysis.load import load_folder, load_ruleset
from garrison.analysis.source import Source
from garrison.cli.fault_text import source_lines, with_source_line
from garrison.cluster.control.client import find_home
from garrison.config.load import load_manager
from garrison.ground.errors import ConfigError, RuleError
from garrison.ruleset import FOLDER


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison check-rules`."""
    parser.add_argument(
        "folder",
        metavar="DIR",
        nargs="?",
        help="a folder with decoders/, rules/ and lists/, or a node's home folder",
    )
    parser.add_argument("--home", help="home folder to check (default: GARRISON_HOME)")
    parser.add_argument("-q", "--quiet", action="store_true", help="print errors only, no warnings")


def run(arguments: argparse.Namespace) -> int:
    """Return 1 after an error; warnings alone give 0."""
    try:
        source = _source(arguments)
    except (RuleError, ConfigError) as error:
        for fault in error.faults:
            print(fault, file=sys.stderr)
        return 1
    if source is None:
        return 1
    try:
        program = compile_program(source, filters=False)
    except RuleError as error:
        faults, rules = error.faults, 0
    else:
        faults, rules = program.warnings, program.rule_count
    texts = source_lines(source)
    for fault in faults:
        if not (fault.is_warning and arguments.quiet):
            print(with_source_line(fault, texts), file=sys.stderr)
    errors = sum(not fault.is_warning for fault in faults)
    counts = f"{_count(errors, 'error')}, {_count(len(faults) - errors, 'warning')}"
    files = _count(len(source.decoders) + len(source.rules), "file")
    if errors:
        print(f"{counts} in {files}: the ruleset does not load")
        return 1
    print(f"{_count(rules, 'rule')} of {files} loaded, {counts}")
    return 0


def _source(arguments: argparse.Namespace) -> Source | None:
    """Return the files to check; None after printing why there are none."""
    folder = Path(arguments.folder) if arguments.folder else None
    if folder is None or (folder / "etc/ossec.conf").is_file():
        home = find_home(str(folder) if folder is not None else arguments.home)
        return _home_source(home)
    if not folder.is_dir():
        print(f"{folder}: not a folder", file=sys.stderr)
        return None
    if not (folder / "ruleset.json").is_file() and not (folder / "rules").is_dir():
        print(f"{folder}: it has no rules/, no ruleset.json and no etc/ossec.conf", file=sys.stderr)
        return None
    return load_folder(folder)


def installed_source(home: Path) -> Source:
    """Return the ruleset of a node's home folder; the starter ruleset if the folder has no configuration."""
    return _home_source(home) if (home / "etc/ossec.conf").is_file() else load_folder(FOLDER)


def _home_source(home: Path) -> Source:
    config = load_manager(home).config
    timeframe_s = config.internal.analysisd_default_timeframe_s
    return load_ruleset(config.ruleset, config.alerts, home, timeframe_s=timeframe_s)


def _count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"
