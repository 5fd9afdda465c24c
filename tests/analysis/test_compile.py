"""Programs of rulesets with broken files."""

from __future__ import annotations

from dataclasses import replace

from garrison.analysis.compile import compile_skipping_broken_files
from garrison.analysis.source import SourceFile
from garrison.core.errors import Diagnostic
from tests.analysis.lab import child, source

BROKEN = SourceFile(path="broken.xml", text=b'<group name="g,"><rule id="9"></group>')


def ids(number_of: object) -> set[int]:
    return {rule.info.id for rule in number_of.program.rules}  # type: ignore[attr-defined]


def test_a_valid_ruleset_is_loaded_completely() -> None:
    found = compile_skipping_broken_files(source(child(101, "")))
    assert (ids(found), found.left_out) == ({1, 100, 101, 200}, ())


def test_broken_files_are_skipped_and_dependent_rules_get_a_warning() -> None:
    mine = source(child(101, ""))
    dangling = SourceFile(
        path="z.xml", text=f'<group name="g,">{child(103, "", parent="102")}</group>'.encode()
    )
    half = SourceFile(
        path="half.xml", text=f'<group name="g,">{child(102, "")}{child(105, "<no/>")}</group>'.encode()
    )
    found = compile_skipping_broken_files(replace(mine, rules=(*mine.rules, half, BROKEN, dangling)))
    assert ids(found) == {1, 100, 101, 200}
    assert found.left_out == ("broken.xml", "half.xml")
    assert [fault.path for fault in found.program.warnings] == ["z.xml"]


def test_rule_files_that_need_a_missing_decoder_are_skipped() -> None:
    mine = source(child(101, "<decoded_as>tst</decoded_as>"), decoders="<decoder>")
    found = compile_skipping_broken_files(mine)
    assert (ids(found), found.left_out) == ({1, 100, 200}, ("decoders.xml", "my.xml"))


def test_compiling_terminates_even_if_all_files_are_broken() -> None:
    assert compile_skipping_broken_files(replace(source(""), rules=(BROKEN,))).program.rules == []
    fault = Diagnostic(path="<ruleset>", line=0, found="x", expected="y")
    found = compile_skipping_broken_files(replace(source(""), faults=(fault,)))
    assert (ids(found), found.left_out) == ({1, 100, 200}, ("<ruleset>",))
