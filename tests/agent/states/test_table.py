"""The agent's side of the synchronization, against the bytes of a stock agent."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from garrison.agent.inventory.tables import ScannedInventoryTable, keyed_rows
from garrison.agent.states.table import ScannedRow, ScannedTable, compact_json, decode_reply
from tests.agent.states.lab import body
from tests.support.reference import vectors

AT = datetime(2026, 12, 18, 16, 1, 5, tzinfo=UTC)


def recorded(name: str) -> list[bytes]:
    return [
        each["plaintext"].encode() for each in vectors(f"states/{name}.json")["events"] if "plaintext" in each
    ]


def table_of(*keys: str) -> ScannedTable:
    table = ScannedTable("fim_file", "fim_file")
    for key in keys:
        table.put(key, ScannedRow("0" * 40, b"{}"))
    return table


def everything(check_id: int):
    return decode_reply(b'fim_file dbsync no_data {"begin":"","end":"~","id":%d}' % check_id)


def test_rows_checks_and_halves_are_the_bytes_of_a_stock_agent() -> None:
    messages, table = recorded("fim-node-move"), table_of()
    first = next(each for each in messages if b"integrity_check_global" in each)
    for data in [body(each)["data"] for each in reversed(messages) if each.endswith(b'"state"}')]:
        attributes = data["attributes"]
        if body(first)["data"]["begin"] <= data["index"] <= body(first)["data"]["end"]:
            table.put(
                data["index"], ScannedRow(attributes["checksum"], compact_json(attributes), data["timestamp"])
            )
    assert table.check(body(first)["data"]["id"]) == first
    table.check(2**40)
    replies = [decode_reply(each[3:]) for each in messages if each.startswith(b"#!-fim_file")]
    search = next(each.keys.id for each in replies if not each.wants_rows)
    sent = [message for each in replies if each.keys.id == search for message in table.serve(each)]
    assert {body(each)["type"] for each in sent} == {"state", "integrity_check_left", "integrity_check_right"}
    assert [each for each in sent if each not in messages] == []


def test_inventory_rows_have_the_keys_and_checksums_of_a_stock_agent() -> None:
    states = [body(each) for each in recorded("inventory-samples") if each.startswith(b"5:")]
    equal = set()
    for state in states:
        name, columns = state["component"].removeprefix("syscollector_"), state["data"]["attributes"]
        own = {column: columns[column] for column in columns.keys() - {"checksum", "item_id", "scan_time"}}
        if keyed_rows(name, [own])[state["data"]["index"]].checksum == columns["checksum"]:
            equal.add(name)
    assert equal >= {"packages", "ports", "groups"}  # the other samples lack their empty texts


def test_only_later_scans_send_events() -> None:
    table = ScannedInventoryTable("groups")

    def scan(**groups: int) -> list[tuple[str, str]]:
        rows = keyed_rows(
            "groups", [{"group_name": name, "group_id": number} for name, number in groups.items()]
        )
        return [
            (each["operation"], each["data"]["group_name"]) for each in map(body, table.apply_scan(rows, AT))
        ]

    assert scan(a=1, b=2, c=3) == []
    assert scan(a=1, b=9, d=4) == [("MODIFIED", "b"), ("INSERTED", "d"), ("DELETED", "c")]


def test_a_row_that_is_removed_during_a_reply_is_not_sent() -> None:
    table = table_of("/a", "/b", "/c")
    table.check(5)
    messages = table.serve(everything(5))
    next(messages)
    table.remove("/b")
    assert [body(each)["data"]["index"] for each in messages] == ["/c"]


def test_replies_to_checks_that_were_not_sent_are_ignored() -> None:
    table = table_of("/a")
    assert not list(table.serve(everything(5)))
    table.check(5)
    assert [len(list(table.serve(everything(number)))) for number in (6, 1, 5)] == [0, 1, 1]


@pytest.mark.parametrize(
    "text", [b"{", b"{}", b'{"begin":1,"end":"","id":1}', b'{"begin":"\xff","end":"","id":1}']
)
def test_a_malformed_reply_decodes_to_none(text: bytes) -> None:
    assert decode_reply(b"fim_file dbsync no_data " + text) is None
