"""`garrison sigma convert`: converts files of Sigma rules and adds them to a set."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable
from pathlib import Path

import msgspec

from garrison.analysis.sigma.model import encode_set
from garrison.analysis.source import SourceFile
from garrison.cli.sigma.set_files import SigmaSetFiles, read_rules
from garrison.ground.errors import PeerError, RuleError, StoreError
from garrison.ground.log import printable
from garrison.sigma.convert import MAX_FILE_BYTES, Conversion, SourceOptions, convert
from garrison.sigma.rule_ids import RuleNumbers

MAX_FILES = 20_000
"""Half refuses several large collections at once; twice lets a wrong folder, such as /, run longer."""
SUFFIXES = (".yml", ".yaml")


def run(options: argparse.Namespace) -> int:
    """Add the rules to the set; return 1 if some were refused."""
    files = SigmaSetFiles(options.out, options.name)
    if options.check:
        return int(bool(convert_files(options, files.numbers(options.first_id)).refused))
    options.out.mkdir(parents=True, exist_ok=True)
    with files.locked():
        present, faults = read_rules(files.path)
        if faults:
            raise RuleError(faults)
        numbers = files.numbers(options.first_id)
        conversion = convert_files(options, numbers)
        if options.strict and conversion.refused:
            return 1
        files.replace(encode_set((present | conversion.rules).values()), numbers)
    for uuid, rule in () if options.quiet else conversion.rules.items():
        print(f"{conversion.paths[uuid]}: {rule.title} -> {files.path.name}, rule {rule.id}")
    return int(bool(conversion.refused))


def convert_files(options: argparse.Namespace, numbers: RuleNumbers) -> Conversion:
    """Return the conversion of the command's files, and print its refusals and counts."""
    source_options = SourceOptions(decoder=options.decoder, names=_names(options.fields))
    conversion = convert(map(_read, _paths(options.files)), source_options, numbers.number_of)
    for each in conversion.refused:
        print(": ".join(filter(None, (each.path, "refused", each.title, each.reason))), file=sys.stderr)
    print(
        f"Sigma rules: {len(conversion.rules)} converted, {len(conversion.refused)} refused", file=sys.stderr
    )
    return conversion


def _paths(given: Iterable[Path]) -> list[Path]:
    """Return the files, with those of all subfolders that are not hidden, sorted by name."""
    found: list[Path] = []
    for path in given:
        if path.is_dir():
            inside = (each for each in path.rglob("*") if each.suffix in SUFFIXES and each.is_file())
            found += sorted(each for each in inside if "/." not in f"/{each.relative_to(path)}")
        elif path.is_file():
            found.append(path)
        else:
            raise StoreError(str(path), "no such file or folder")
    if not found:
        raise PeerError("no Sigma rule found: their files end with .yml")
    if len(found) > MAX_FILES:
        raise PeerError(f"more than {MAX_FILES} files at once")
    return list(dict.fromkeys(found))


def _read(path: Path) -> SourceFile:
    with path.open("rb") as file:
        return SourceFile(path=printable(str(path), None), text=file.read(MAX_FILE_BYTES + 1))


def _names(path: Path | None) -> dict[str, str]:
    try:
        return {} if path is None else msgspec.json.decode(path.read_bytes(), type=dict[str, str])
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise StoreError(str(path), f"it is not a JSON object that maps names to names: {error}") from error
