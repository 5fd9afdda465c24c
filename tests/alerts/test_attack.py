"""The ATT&CK names in alerts. Source: docs/protocol/alerts.md 2."""

from __future__ import annotations

import pytest

from garrison.alerts.attack import Technique, load_attack_table, parse_attack_table
from garrison.analysis.event import MitreMark

TEXT = """\
# a comment
TA1\tInitial Access
TA2\tPersistence
T10\tValid Accounts\tTA1 TA2
T11\tExternal Remote Services\tTA2
"""
TABLE = parse_attack_table(TEXT)


def test_the_mitre_table_is_parsed_into_tactics_and_techniques() -> None:
    assert TABLE.tactics == {"TA1": "Initial Access", "TA2": "Persistence"}
    assert TABLE.techniques["T10"] == Technique(name="Valid Accounts", tactics=("TA1", "TA2"))


@pytest.mark.parametrize("line", ["T10", "T10\tName\tTA9", "a\tb\tc\td", ""])
def test_a_mitre_table_line_that_is_neither_tactic_nor_technique_raises_value_error(line: str) -> None:
    with pytest.raises(ValueError, match="neither a tactic nor a technique"):
        parse_attack_table(TEXT + line + "\n")


@pytest.mark.parametrize(
    ("ids", "shown"),
    [
        (
            (b"T10",),
            {"id": ["T10"], "tactic": ["Initial Access", "Persistence"], "technique": ["Valid Accounts"]},
        ),
        (
            (b"T11", b"T99", b"T10"),
            {
                "id": ["T11", "T10", "T99"],
                "tactic": ["Persistence", "Initial Access"],
                "technique": ["External Remote Services", "Valid Accounts"],
            },
        ),
        ((b"T99",), {"id": ["T99"], "tactic": [], "technique": []}),
        ((), None),
    ],
)
def test_an_alert_lists_all_mitre_ids_with_unknown_ids_last(ids: tuple[bytes, ...], shown: object) -> None:
    assert TABLE.build_mitre_object(MitreMark(ids=ids)) == shown


@pytest.mark.parametrize(
    ("pairs", "shown"),
    [
        (((b"TA2", b"T10"),), {"id": ["T10"], "tactic": ["Persistence"], "technique": ["Valid Accounts"]}),
        (
            ((b"TA2", b"T10"), (b"TA1", b"T10"), (b"TA1", b"T11"), (b"TA2", b"T11")),
            {
                "id": ["T10", "T11"],
                "tactic": ["Persistence", "Initial Access"],
                "technique": ["Valid Accounts", "External Remote Services"],
            },
        ),
        (
            ((b"TA1", b"T11"),),
            {"id": ["T11"], "tactic": ["Persistence"], "technique": ["External Remote Services"]},
        ),
        (((b"TA1", b"T99"),), {"id": ["T99"], "tactic": [], "technique": []}),
    ],
)
def test_a_mitre_technique_is_shown_only_with_tactics_that_belong_to_it(
    pairs: tuple[tuple[bytes, bytes], ...], shown: object
) -> None:
    assert TABLE.build_mitre_object(MitreMark(pairs=pairs)) == shown


def test_the_mitre_table_reports_unknown_technique_and_tactic_ids() -> None:
    mark = MitreMark(ids=(b"T10", b"T\xff"), pairs=((b"TA9", b"T11"),))
    assert TABLE.find_unknown_ids(mark) == ("T\udcff", "TA9")


def test_a_revoked_mitre_technique_id_resolves_to_its_current_successor() -> None:
    table = load_attack_table()
    present = {"id": ["T1685"], "tactic": ["Defense Impairment"], "technique": ["Disable or Modify Tools"]}
    assert table.build_mitre_object(MitreMark(ids=(b"T1685",))) == present
    assert table.build_mitre_object(MitreMark(ids=(b"T1089",))) == present | {
        "id": ["T1089"],
        "current_id": ["T1685"],
    }
    assert not any(
        table.techniques[table.resolve_current_id(technique)].successor for technique in table.techniques
    )
