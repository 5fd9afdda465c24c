"""`garrison sigma convert` and `update`: convert files of Sigma rules, and add them to a set or replace it."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable
from pathlib import Path

import msgspec

from garrison.analysis.sigma.model import encode_set
from garrison.analysis.source import SourceFile
from garrison.cli.rehearsal.rehearse import rehearse_files
from garrison.cli.sigma.cluster_set import format_set_changes, locate_set_files, require_master
from garrison.cli.sigma.set_files import SigmaSetFiles, read_rules
from garrison.cluster.control.client import find_home
from garrison.config.home import Home
from garrison.core.errors import PeerError, RuleError, StoreError
from garrison.core.log import printable
from garrison.sigma.convert import MAX_FILE_BYTES, Conversion, SourceOptions, convert
from garrison.sigma.rule_ids import RuleNumbers

MAX_FILES = 20_000
"""Files of one run, so that a wrong folder such as / ends soon."""
SUFFIXES = (".yml", ".yaml")


def add_rules_to_set(options: argparse.Namespace) -> int:
    """Add the rules to the set; return 1 if some were refused."""
    files = SigmaSetFiles(options.out, options.name)
    if options.check:
        return int(bool(_convert_files(options, files.numbers(options.first_id)).refused))
    folder = options.out.resolve()
    if (home := Home(folder.parent.parent)).rules == folder:
        require_master(home.root, is_quiet=True)
    options.out.mkdir(parents=True, exist_ok=True)
    with files.locked():
        present, faults = read_rules(files.path)
        if faults:
            raise RuleError(faults)
        numbers = files.numbers(options.first_id)
        conversion = _convert_files(options, numbers)
        if options.strict and conversion.refused:
            return 1
        files.replace(encode_set((present | conversion.rules).values()), numbers)
    for uuid, rule in () if options.quiet else conversion.rules.items():
        print(f"{conversion.paths[uuid]}: {rule.title} -> {files.path.name}, rule {rule.id}")
    return int(bool(conversion.refused))


def update(options: argparse.Namespace) -> int:
    """Replace the set; return 1 if `--strict` or the limit of alerts kept it, and 2 without a complete rehearsal."""
    home = find_home(options.home)
    files = locate_set_files(home, options.name)
    if not options.check:
        require_master(home, is_quiet=True)
    with files.locked():
        numbers = files.numbers(options.first_id)
        conversion = _convert_files(options, numbers)
        if not conversion.rules:
            raise PeerError("no rule was converted, so the set stays as it is")
        if options.strict and conversion.refused:
            return _report_set_unchanged(1, "--strict allows no refused rule")
        text = encode_set(conversion.rules.values())
        if text == files.text():
            return _report_set_unchanged(0, "it already has these rules")
        print(*format_set_changes(read_rules(files.path)[0], conversion.rules), sep="\n", flush=True)
        if not options.no_rehearsal:
            changed, limit = {str(files.path.relative_to(home)): text}, options.max_alerts_per_day
            status = rehearse_files(home, changed, since=options.since, max_alerts_per_day=limit)
            if status == 1:
                return _report_set_unchanged(1, "a rule raises too many alerts")
            if status:
                return _report_set_unchanged(2, "the rehearsal is not complete; --no-rehearsal skips it")
        if options.check:
            return _report_set_unchanged(0, "--check was given")
        require_master(home)  # again, because the master can change during a long rehearsal
        files.replace(text, numbers)
    print(f"The set is replaced. To go back: garrison sigma undo --name {options.name}")
    return 0


def _report_set_unchanged(status: int, reason: str) -> int:
    print(f"The set stays as it is: {reason}.", file=sys.stderr if status else sys.stdout)
    return status


def _convert_files(options: argparse.Namespace, numbers: RuleNumbers) -> Conversion:
    """Return the conversion of the command's files, and print its refusals and counts."""
    source_options = SourceOptions(decoder=options.decoder, names=_read_name_mapping(options.fields))
    conversion = convert(
        map(_read_source_file, _find_rule_files(options.files)), source_options, numbers.number_of
    )
    for refusal in conversion.refused:
        print(
            ": ".join(filter(None, (refusal.path, "refused", refusal.title, refusal.reason))), file=sys.stderr
        )
    print(
        f"Sigma rules: {len(conversion.rules)} converted, {len(conversion.refused)} refused", file=sys.stderr
    )
    return conversion


def _find_rule_files(given: Iterable[Path]) -> list[Path]:
    """Return the files, with those of all subfolders that are not hidden, sorted by name."""
    files: list[Path] = []
    for path in given:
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


def _read_name_mapping(path: Path | None) -> dict[str, str]:
    try:
        return {} if path is None else msgspec.json.decode(path.read_bytes(), type=dict[str, str])
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise StoreError(str(path), f"it is not a JSON object that maps names to names: {error}") from error
