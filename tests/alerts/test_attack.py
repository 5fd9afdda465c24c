"""The ATT&CK names in alerts. Source: docs/protocol/alerts.md 2."""

from __future__ import annotations

import pytest

from garrison.alerts.attack import Technique, attack_table, parse_table
from garrison.analysis.event import MitreMark

TEXT = """\
# a comment
TA1\tInitial Access
TA2\tPersistence
T10\tValid Accounts\tTA1 TA2
T11\tExternal Remote Services\tTA2
"""
TABLE = parse_table(TEXT)


def test_a_table_is_read() -> None:
    assert TABLE.tactics == {"TA1": "Initial Access", "TA2": "Persistence"}
    assert TABLE.techniques["T10"] == Technique(name="Valid Accounts", tactics=("TA1", "TA2"))


@pytest.mark.parametrize("line", ["T10", "T10\tName\tTA9", "a\tb\tc\td", ""])
def test_invalid_table_lines_are_refused(line: str) -> None:
    with pytest.raises(ValueError, match="neither a tactic nor a technique"):
        parse_table(TEXT + line + "\n")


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
def test_all_ids_are_shown_with_the_unknown_ones_last(ids: tuple[bytes, ...], shown: object) -> None:
    assert TABLE.shown(MitreMark(ids=ids)) == shown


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
def test_a_pair_keeps_its_technique_and_a_tactic_that_belongs_to_it(
    pairs: tuple[tuple[bytes, bytes], ...], shown: object
) -> None:
    assert TABLE.shown(MitreMark(pairs=pairs)) == shown


def test_unknown_ids_are_named() -> None:
    mark = MitreMark(ids=(b"T10", b"T\xff"), pairs=((b"TA9", b"T11"),))
    assert TABLE.unknown(mark) == ("T\udcff", "TA9")


def test_the_shipped_table_follows_chains_of_revoked_ids_to_a_present_one() -> None:
    table = attack_table()
    present = {"id": ["T1685"], "tactic": ["Defense Impairment"], "technique": ["Disable or Modify Tools"]}
    assert table.shown(MitreMark(ids=(b"T1685",))) == present
    assert table.shown(MitreMark(ids=(b"T1089",))) == present | {"id": ["T1089"], "current_id": ["T1685"]}
    assert not any(table.techniques[table.current_id(technique)].successor for technique in table.techniques)
