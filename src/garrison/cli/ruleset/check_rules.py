"""`garrison check-rules`: prints every error of a ruleset with file, line and position."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path

from garrison.analysis.compile import compile_program
from garrison.analysis.ruleset_reader import load_folder, load_ruleset
from garrison.analysis.source import Source
from garrison.cli.fault_text import source_lines, with_source_line
from garrison.cluster.control.client import find_home
from garrison.config.model import ManagerConfig
from garrison.config.reader import load_manager
from garrison.core.errors import ConfigError, Diagnostic, RuleError
from garrison.pipeline.gaps import output_problems, response_problems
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
    parser.add_argument(
        "-q", "--quiet", action="store_true", help="print only errors and rules that are left out"
    )


def run(arguments: argparse.Namespace) -> int:
    """Return 1 after an error, a rule that is left out, or a response or output without a rule; else 0."""
    try:
        source, config = _load_source_to_check(arguments)
    except (RuleError, ConfigError) as error:
        for fault in error.faults:
            print(fault, file=sys.stderr)
        return 1
    if source is None:
        return 1
    try:
        program = compile_program(source, filters=False)
    except RuleError as error:
        print(f"{_print_diagnostics(error.faults, source, arguments.quiet)}: the ruleset does not load")
        return 1
    counts = _print_diagnostics(program.warnings, source, arguments.quiet, program.rule_count)
    if not arguments.quiet:
        for old, new in program.moved_ids.items():
            print(f"Your rule {old} has the id of a starter rule. That rule now has the id {new}.")
    idle = [*response_problems(program, config.responding.responses)] if config is not None else []
    silent = [*output_problems(program, config.outputs)] if config is not None else []
    for problem in idle + silent:
        print(f"error: {problem}", file=sys.stderr)
    if program.left_out:
        counts += f"; {_format_count(program.left_out, 'rule')} left out"
    if idle:
        counts += f"; {_format_count(len(idle), 'active response')} without a rule"
    if silent:
        counts += f"; {_format_count(len(silent), 'output')} without a rule"
    print(counts)
    return int(bool(program.left_out or idle or silent))


def _print_diagnostics(
    faults: Sequence[Diagnostic], source: Source, is_quiet: bool, rules: int | None = None
) -> str:
    """Print the faults, and return their sum. `rules` is the number of loaded rules; None if the ruleset is broken."""
    texts = source_lines(source)
    for fault in faults:
        if not (fault.is_warning and is_quiet) or fault.drops_rule:
            print(with_source_line(fault, texts), file=sys.stderr)
    errors = sum(not fault.is_warning for fault in faults)
    counts = f"{_format_count(errors, 'error')}, {_format_count(len(faults) - errors, 'warning')}"
    files = _format_count(len(source.decoders) + len(source.rules), "file")
    return (
        f"{counts} in {files}"
        if rules is None
        else f"{_format_count(rules, 'rule')} of {files} loaded, {counts}"
    )


def _load_source_to_check(arguments: argparse.Namespace) -> tuple[Source | None, ManagerConfig | None]:
    """Return the files to check, and the configuration of a home. The files are None after printing why."""
    folder = Path(arguments.folder) if arguments.folder else None
    if folder is None or (folder / "etc/ossec.conf").is_file():
        return _load_home_ruleset(find_home(str(folder) if folder is not None else arguments.home))
    if not folder.is_dir():
        print(f"{folder}: not a folder", file=sys.stderr)
        return None, None
    if not (folder / "ruleset.json").is_file() and not (folder / "rules").is_dir():
        print(f"{folder}: it has no rules/, no ruleset.json and no etc/ossec.conf", file=sys.stderr)
        return None, None
    return load_folder(folder), None


def load_installed_ruleset(home: Path) -> Source:
    """Return the ruleset of a node's home folder; the starter ruleset if the folder has no configuration."""
    return _load_home_ruleset(home)[0] if (home / "etc/ossec.conf").is_file() else load_folder(FOLDER)


def _load_home_ruleset(home: Path) -> tuple[Source, ManagerConfig]:
    config = load_manager(home).config
    timeframe_s = config.internal.analysisd_default_timeframe_s
    return load_ruleset(config.ruleset, config.alerts, home, timeframe_s=timeframe_s), config


def _format_count(number: int, noun: str) -> str:
    return f"{number} {noun}{'' if number == 1 else 's'}"
