"""Converts Sigma rule files for a command, and adds the rules to a named set or replaces that set."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

import msgspec

from garrison.analysis.sigma.model import encode_rule_set
from garrison.analysis.source import SourceFile
from garrison.cli.ruleset.change import SetChange, print_why_set_is_unchanged
from garrison.cli.ruleset.node_checks import require_master_node
from garrison.config.home import Home
from garrison.core.decoding import decode_json
from garrison.core.errors import PeerError, RuleError, StoreError
from garrison.core.log import printable
from garrison.rule_sets.sigma_set_store import SigmaSetFiles, read_rule_set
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
    sources = read_sigma_files(options.files)
    if options.check:
        return int(
            bool(_convert_sigma_files(sources, options, files.load_rule_id_map(options.first_id)).refused)
        )
    folder = options.out.resolve()
    if (home := Home(folder.parent.parent)).rules == folder:
        require_master_node(home.root, is_quiet=True)
    options.out.mkdir(parents=True, exist_ok=True)
    with files.lock_folder():
        existing_rules, diagnostics = read_rule_set(files.path)
        if diagnostics:
            raise RuleError(diagnostics)
        files.new_ids = files.load_rule_id_map(options.first_id)
        conversion = _convert_sigma_files(sources, options, files.new_ids)
        if options.strict and conversion.refused:
            return 1
        files.replace_content(encode_rule_set((existing_rules | conversion.rules).values()))
        files.save_notes(conversion.notes)
    for uuid, rule in () if options.quiet else conversion.rules.items():
        print(f"{conversion.paths[uuid]}: {rule.title} -> {files.path.name}, rule {rule.id}")
    return int(bool(conversion.refused))


def replace_rule_set(change: SetChange, options: argparse.Namespace, sources: Iterable[SourceFile]) -> int:
    """Convert Sigma rules, make them the content of a set of the cluster, and return the exit status.

    The caller holds the lock of the folder.
    """
    change.sigma.new_ids = change.sigma.load_rule_id_map(options.first_id)
    conversion = _convert_sigma_files(sources, options, change.sigma.new_ids)
    if not conversion.rules:
        raise PeerError("no rule was converted, so the set stays as it is")
    if options.strict and conversion.refused:
        return print_why_set_is_unchanged(1, "--strict allows no refused rule")
    content = encode_rule_set(conversion.rules.values())
    status = change.replace_sigma(content)
    if change.sigma.read_content() == content and not options.check:
        change.sigma.save_notes(conversion.notes)
    return status


def read_sigma_files(paths: Iterable[Path]) -> Iterator[SourceFile]:
    """Yield the Sigma files that are named on the command line."""
    yield from map(_read_source_file, _find_rule_files(paths))


def _convert_sigma_files(
    sources: Iterable[SourceFile], options: argparse.Namespace, rule_id_map: RuleIdMap
) -> Conversion:
    """Convert Sigma files, print the rejected rules and the totals, and return the result."""
    source_options = SourceOptions(decoder=options.decoder, names=_read_field_name_mapping(options.fields))
    conversion = convert_sigma_files(sources, source_options, rule_id_map.get_or_assign_id)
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
        return {} if path is None else decode_json(path.read_bytes(), type=dict[str, str])
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise StoreError(str(path), f"it is not a JSON object that maps names to names: {error}") from error
