"""`garrison sigma convert` and `garrison sigma update`: convert Sigma rule files.

`convert` adds the rules to a named rule set, and `update` replaces that set.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable
from pathlib import Path

import msgspec

from garrison.analysis.sigma.model import encode_rule_set
from garrison.analysis.source import SourceFile
from garrison.cli.rehearsal.rehearse import backtest_ruleset_files
from garrison.cli.sigma.cluster_set import (
    format_sigma_set_changes,
    locate_sigma_set_files,
    require_master_node,
)
from garrison.cli.sigma.set_files import SigmaSetFiles, read_rule_set
from garrison.cluster.control.client import find_home_directory
from garrison.config.home import Home
from garrison.core.errors import PeerError, RuleError, StoreError
from garrison.core.log import printable
from garrison.sigma.convert import MAX_FILE_BYTES, Conversion, SourceOptions, convert_sigma_files
from garrison.sigma.rule_ids import RuleIdMap

MAX_FILES = 20_000
"""Maximum number of Sigma files per run, so that a wrong folder such as / fails early."""
SUFFIXES = (".yml", ".yaml")


def add_rules_to_set(options: argparse.Namespace) -> int:
    """Convert Sigma rule files and add the rules to the named set.

    Return 1 if any rule could not be converted, else 0.
    """
    files = SigmaSetFiles(options.out, options.name)
    if options.check:
        return int(bool(_convert_sigma_files(options, files.load_rule_id_map(options.first_id)).refused))
    folder = options.out.resolve()
    if (home := Home(folder.parent.parent)).rules == folder:
        require_master_node(home.root, is_quiet=True)
    options.out.mkdir(parents=True, exist_ok=True)
    with files.lock_folder():
        existing_rules, diagnostics = read_rule_set(files.path)
        if diagnostics:
            raise RuleError(diagnostics)
        rule_numbers = files.load_rule_id_map(options.first_id)
        conversion = _convert_sigma_files(options, rule_numbers)
        if options.strict and conversion.refused:
            return 1
        files.replace_content(encode_rule_set((existing_rules | conversion.rules).values()), rule_numbers)
    for uuid, rule in () if options.quiet else conversion.rules.items():
        print(f"{conversion.paths[uuid]}: {rule.title} -> {files.path.name}, rule {rule.id}")
    return int(bool(conversion.refused))


def replace_rule_set(options: argparse.Namespace) -> int:
    """Convert Sigma rules, backtest them, and replace the cluster's rule set.

    Return exit status 1 if `--strict` or `--max-alerts-per-day` blocked the change. Return 2 if the backtest was
    incomplete, and otherwise 0.
    """
    home = find_home_directory(options.home)
    files = locate_sigma_set_files(home, options.name)
    if not options.check:
        require_master_node(home, is_quiet=True)
    with files.lock_folder():
        rule_numbers = files.load_rule_id_map(options.first_id)
        conversion = _convert_sigma_files(options, rule_numbers)
        if not conversion.rules:
            raise PeerError("no rule was converted, so the set stays as it is")
        if options.strict and conversion.refused:
            return _print_why_rule_set_is_unchanged(1, "--strict allows no refused rule")
        text = encode_rule_set(conversion.rules.values())
        if text == files.read_content():
            return _print_why_rule_set_is_unchanged(0, "it already has these rules")
        print(*format_sigma_set_changes(read_rule_set(files.path)[0], conversion.rules), sep="\n", flush=True)
        if not options.no_rehearsal:
            changed, limit = {str(files.path.relative_to(home)): text}, options.max_alerts_per_day
            status = backtest_ruleset_files(home, changed, since=options.since, max_alerts_per_day=limit)
            if status == 1:
                return _print_why_rule_set_is_unchanged(1, "a rule raises too many alerts")
            if status:
                return _print_why_rule_set_is_unchanged(
                    2, "the rehearsal is not complete; --no-rehearsal skips it"
                )
        if options.check:
            return _print_why_rule_set_is_unchanged(0, "--check was given")
        require_master_node(home)  # again, because the master can change during a long rehearsal
        files.replace_content(text, rule_numbers)
    print(f"The set is replaced. To go back: garrison sigma undo --name {options.name}")
    return 0


def _print_why_rule_set_is_unchanged(exit_status: int, reason: str) -> int:
    print(f"The set stays as it is: {reason}.", file=sys.stderr if exit_status else sys.stdout)
    return exit_status


def _convert_sigma_files(options: argparse.Namespace, rule_id_map: RuleIdMap) -> Conversion:
    """Convert the Sigma files named on the command line, print the rejected rules and the totals, and return the
    result.
    """
    source_options = SourceOptions(decoder=options.decoder, names=_read_field_name_mapping(options.fields))
    conversion = convert_sigma_files(
        map(_read_source_file, _find_rule_files(options.files)), source_options, rule_id_map.get_or_assign_id
    )
    for refusal in conversion.refused:
        print(
            ": ".join(filter(None, (refusal.path, "refused", refusal.title, refusal.reason))), file=sys.stderr
        )
    print(
        f"Sigma rules: {len(conversion.rules)} converted, {len(conversion.refused)} refused", file=sys.stderr
    )
    return conversion


def _find_rule_files(paths: Iterable[Path]) -> list[Path]:
    """Expand files and folders to a list of Sigma rule files.

    Folders are searched recursively in name order, and hidden entries are skipped.
    """
    files: list[Path] = []
    for path in paths:
        if path.is_dir():
            inside = (file for file in path.rglob("*") if file.suffix in SUFFIXES and file.is_file())
            files += sorted(file for file in inside if "/." not in f"/{file.relative_to(path)}")
        elif path.is_file():
            files.append(path)
        else:
            raise StoreError(str(path), "no such file or folder")
    if not files:
        raise PeerError("no Sigma rule found: their files end with .yml")
    if len(files) > MAX_FILES:
        raise PeerError(f"more than {MAX_FILES} files at once")
    return list(dict.fromkeys(files))


def _read_source_file(path: Path) -> SourceFile:
    with path.open("rb") as file:
        return SourceFile(path=printable(str(path), None), text=file.read(MAX_FILE_BYTES + 1))


def _read_field_name_mapping(path: Path | None) -> dict[str, str]:
    try:
        return {} if path is None else msgspec.json.decode(path.read_bytes(), type=dict[str, str])
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise StoreError(str(path), f"it is not a JSON object that maps names to names: {error}") from error
