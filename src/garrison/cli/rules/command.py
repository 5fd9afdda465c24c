"""`garrison rules new` makes a decoder, a rule and a test from sample lines; `garrison rules test` runs such tests."""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Mapping
from dataclasses import replace
from itertools import count
from pathlib import Path

from garrison.analysis.compile import compile_program
from garrison.analysis.explain import explain_syslog_header_parsing
from garrison.analysis.intel_reader import read_intel
from garrison.analysis.source import Source, SourceFile
from garrison.cli.rehearsal.job_client import parse_time_period
from garrison.cli.rehearsal.rehearse import backtest_ruleset_files
from garrison.cli.rules.cases import analyze_logs, find_failed_test_expectations, parse_rule_test_case
from garrison.cli.rules.check_rules import load_installed_ruleset
from garrison.cli.rules.proposal import RuleProposal, UnusableSamples, propose_rule
from garrison.cli.terminal.output import print_error
from garrison.cluster.control.client import find_home_directory
from garrison.core.decoding import decode_json
from garrison.core.errors import ConfigError, RuleError, StoreError
from garrison.core.log import printable

FIRST_CUSTOM_RULE_ID = 100_000
MAX_RULE_ID = 999_999
MAX_SAMPLES = 200
"""Maximum number of lines in a file of sample logs."""
MAX_SAMPLE_BYTES = 8_192
"""Maximum size of one sample log line."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison rules`."""
    kinds = parser.add_subparsers(dest="kind", required=True, metavar="COMMAND")
    new = kinds.add_parser(
        "new", help="make a decoder, a rule and a test from sample lines, and rehearse them"
    )
    new.add_argument("name", metavar="NAME", help="name of the decoder and the files, such as shop-login")
    new.add_argument("samples", metavar="FILE", type=Path, help="sample lines of one kind of message")
    new.add_argument("--out", metavar="DIR", type=Path, help="folder for the new files (default: NAME)")
    new.add_argument(
        "--level", type=int, choices=range(17), metavar="0..16", default=5, help="level (default: 5)"
    )
    new.add_argument(
        "--id", type=int, help=f"rule id (default: the first free one from {FIRST_CUSTOM_RULE_ID})"
    )
    new.add_argument("--since", default="7d", help="period of the rehearsal (default: %(default)s)")
    test = kinds.add_parser("test", help="run test cases against the ruleset")
    test.add_argument(
        "path",
        metavar="PATH",
        type=Path,
        help="a file of cases, or a folder with tests/, rules/ and decoders/",
    )
    for subparser in (new, test):
        subparser.add_argument(
            "--home", help="home folder (default: GARRISON_HOME, else the starter ruleset is used)"
        )


def run(options: argparse.Namespace) -> int:
    """Run `garrison rules new` or `garrison rules test`.

    Return 0 on success, 1 if a test case fails, 2 for invalid input.
    """
    try:
        return _create_rule_files_from_samples(options) if options.kind == "new" else _run_test_cases(options)
    except (RuleError, ConfigError) as error:
        print("\n".join(map(str, error.faults)), file=sys.stderr)
    except (UnusableSamples, StoreError, OSError) as error:
        print_error(error)
    return 2


def _load_installed_ruleset_plus_folder(options: argparse.Namespace, folder: Path) -> Source:
    """Return the installed ruleset, extended by the rules and decoders in `folder`."""
    home = find_home_directory(options.home)
    if options.home and not (home / "etc/ossec.conf").is_file():
        raise StoreError(str(home), "is not a home folder: etc/ossec.conf is missing")
    paths = (*folder.glob("decoders/*.xml"), *folder.glob("rules/*.xml"))
    return _extend_ruleset(load_installed_ruleset(home), {str(path): path.read_bytes() for path in paths})


def _extend_ruleset(source: Source, files: Mapping[str, bytes]) -> Source:
    """Return a copy of the ruleset with `files` added in load order.

    A new file replaces an existing file of the same name.
    """

    def merge_files(kind: str, existing: tuple[SourceFile, ...]) -> tuple[SourceFile, ...]:
        new = [
            SourceFile(path=path, text=text) for path, text in files.items() if Path(path).parent.name == kind
        ]
        names = {Path(file.path).name for file in new}
        retained = [file for file in existing if Path(file.path).name not in names]
        return tuple(sorted(retained + new, key=lambda file: Path(file.path).name))

    return replace(
        source, decoders=merge_files("decoders", source.decoders), rules=merge_files("rules", source.rules)
    )


def _create_rule_files_from_samples(options: argparse.Namespace) -> int:
    if not re.fullmatch(r"[a-z][a-z0-9_-]{0,63}", options.name):
        raise UnusableSamples("NAME must begin with a letter, and have only a-z, 0-9, - and _")
    if options.id is not None and not 1 <= options.id <= MAX_RULE_ID:
        raise UnusableSamples(f"--id must be from 1 to {MAX_RULE_ID}")
    try:
        parse_time_period(options.since)
    except ValueError as error:
        raise UnusableSamples(f"--since: {error}") from error
    folder = options.out or Path(options.name)
    proposal = _generate_and_test_rule_proposal(options, _load_installed_ruleset_plus_folder(options, folder))
    for name in proposal.files:
        if (folder / name).exists():
            raise StoreError(str(folder / name), "exists already; choose another name")
    ruleset = {name: text for name, text in proposal.files.items() if name.endswith(".xml")}
    for name, text in proposal.files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(text)
        print(
            f"\nWrote {folder / name}\n"
            + printable(ruleset.get(name, b"").decode(), None, allowed_chars="\n"),
            end="",
        )
    if proposal.uncounted:
        counting = ", ".join(map(str, proposal.uncounted))
        print(f"WARNING: the new rule takes these events away from rules that count them: {counting}")
    print(f"All samples pass. After an edit, run: garrison rules test {folder}\n", flush=True)
    files = {f"etc/{name}": text for name, text in ruleset.items()}
    if backtest_ruleset_files(find_home_directory(options.home), files, since=options.since):
        print(f"The effect on the history is not known. Try again with: garrison rehearse --rules {folder}")
    return 0


def _generate_and_test_rule_proposal(options: argparse.Namespace, source: Source) -> RuleProposal:
    lines, program = _read_sample_log_lines(options.samples), compile_program(source)
    used_ids = {rule.info.id for rule in program.rules}
    names = {Path(file.path).stem for file in (*source.decoders, *source.rules)}
    if options.name in names or options.name.encode() in program.decoder_names:
        raise UnusableSamples(f"a file or a decoder has the name {options.name} already; choose another name")
    if options.id in used_ids:
        raise UnusableSamples(f"rule {options.id} exists already; leave out --id to get a free one")
    print(
        "\n".join(
            ["First sample:", *explain_syslog_header_parsing(analyze_logs(program, lines[:1])[0].event)]
        )
    )
    rule_id = options.id or next(number for number in count(FIRST_CUSTOM_RULE_ID) if number not in used_ids)
    proposal = propose_rule(program, lines, name=options.name, rule_id=rule_id, level=options.level)
    try:
        extended = compile_program(_extend_ruleset(source, proposal.files))
    except RuleError as error:
        raise UnusableSamples(
            f"the proposed rule does not load, and nothing was written: {error.faults[0]}"
        ) from error
    for number, case in enumerate(proposal.cases, 1):
        if failures := find_failed_test_expectations(extended, case):
            raise UnusableSamples(f"sample {number} fails with the proposed rule: {'; '.join(failures)}")
    return proposal


def _read_sample_log_lines(path: Path) -> list[str]:
    lines = []
    with path.open("rb") as file:
        for number, line in enumerate(iter(lambda: file.readline(MAX_SAMPLE_BYTES + 1), b""), 1):
            if len(line) > MAX_SAMPLE_BYTES or number > MAX_SAMPLES:
                raise StoreError(
                    f"{path}:{number}", f"give at most {MAX_SAMPLES} lines of {MAX_SAMPLE_BYTES} bytes"
                )
            try:
                lines.append(line.decode("utf-8-sig").rstrip())
            except UnicodeDecodeError as error:
                raise StoreError(f"{path}:{number}", "is not UTF-8 text") from error
            if "\0" in lines[-1] or "\r" in lines[-1]:
                raise StoreError(
                    f"{path}:{number}", "has a NUL or a lone CR; save the file as UTF-8 with LF or CRLF"
                )
    if not any(lines):
        raise StoreError(str(path), "has no lines")
    return [line for line in lines if line]


def _run_test_cases(options: argparse.Namespace) -> int:
    program = compile_program(_load_installed_ruleset_plus_folder(options, options.path))
    intel, total, failed = read_intel(find_home_directory(options.home)), 0, 0
    for path in sorted(options.path.glob("tests/*.jsonl")) if options.path.is_dir() else [options.path]:
        for number, line in enumerate(path.read_bytes().splitlines(), 1):
            if not line.strip():
                continue
            try:
                case = parse_rule_test_case(decode_json(line))
            except ValueError as error:
                raise StoreError(f"{path}:{number}", f"invalid case: {error}") from error
            total += 1
            if failures := find_failed_test_expectations(program, case, intel):
                failed += 1
                print(printable(f"{path}:{number}: {'; '.join(failures)}", None))
    if not total:
        raise StoreError(str(options.path), "has no test cases")
    print(f"{total - failed} of {total} cases pass")
    return 1 if failed else 0
