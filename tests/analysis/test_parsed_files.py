"""Unchanged files are not parsed again, and the program stays the same."""

from __future__ import annotations

from dataclasses import replace

import pytest

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.parsed_files import ParsedFiles
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer
from garrison.analysis.source import Source, SourceFile
from garrison.core.errors import Diagnostic, RuleError
from garrison.ruleset import FOLDER
from tests.analysis.lab import BASE, rule, source

LINE = b"Dec 10 06:55:46 rtr sshd[24200]: Failed password for root from 203.0.113.9 port 4001 ssh2"


def outcome(
    made: Source, parsed: ParsedFiles | None
) -> tuple[int | None, dict[str, bytes], list[Diagnostic]]:
    """Return the result for one line, and the warnings."""
    program = compile_program(made, parsed=parsed or ParsedFiles(max_bytes=0))
    verdict = Analyzer(program, host_name=b"gate").analyze(
        Arrival(queue="1", location=b"/x", message=LINE, at=1.0)
    )
    assert verdict is not None
    return verdict.rule.id if verdict.rule else None, verdict.event.static, list(program.warnings)


def test_a_rule_file_is_parsed_again_only_if_its_content_changed() -> None:
    parsed, file = ParsedFiles(), SourceFile(path="a.xml", text=BASE.encode())
    first, _ = parsed.parse_rules(file)
    same, _ = parsed.parse_rules(SourceFile(path="a.xml", text=BASE.encode()))
    assert first and all(one is other for one, other in zip(first, same, strict=True))
    changed, _ = parsed.parse_rules(SourceFile(path="a.xml", text=BASE.encode() + b"\n"))
    assert changed[0] is not first[0]


@pytest.mark.long
def test_compiling_with_the_parse_cache_gives_the_same_results_as_without_it() -> None:
    made, parsed = load_ruleset_from_folder(FOLDER), ParsedFiles()
    wanted = outcome(made, None)
    assert wanted[0] == 200104
    assert [outcome(made, parsed) for _ in range(3)] == [wanted] * 3
    fewer = replace(made, decoders=tuple(each for each in made.decoders if "sshd" not in each.path))
    with pytest.raises(RuleError) as refusal:
        compile_program(fewer, parsed=parsed)
    with pytest.raises(RuleError) as alone:
        compile_program(fewer)
    assert refusal.value.faults == alone.value.faults
    assert outcome(made, parsed) == wanted


def test_errors_in_a_cached_rule_file_are_reported_again_on_every_compile() -> None:
    parsed, broken = ParsedFiles(), source(rule(300, "<if_sid>7</if_sid>") + "<nonsense/>")
    found = []
    for _ in range(2):
        with pytest.raises(RuleError) as refusal:
            compile_program(broken, parsed=parsed)
        found.append(refusal.value.faults)
    assert found[0] == found[1]


def test_the_parse_cache_evicts_the_oldest_file_at_its_size_limit() -> None:
    parsed = ParsedFiles(max_bytes=2 * len(BASE))
    files = [SourceFile(path=f"{number}.xml", text=BASE.encode()) for number in range(3)]
    first = [parsed.parse_rules(file)[0] for file in files]
    assert parsed.parse_rules(files[2])[0] is first[2]
    assert parsed.parse_rules(files[0])[0] is not first[0]
