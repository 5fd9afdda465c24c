"""The agent's side of the synchronization, against the bytes of a stock agent."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from garrison.agent.inventory.tables import ScannedInventoryTable, index_rows_by_key
from garrison.agent.states.table import ScannedRow, ScannedTable, compact_json, decode_sync_reply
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
    return decode_sync_reply(b'fim_file dbsync no_data {"begin":"","end":"~","id":%d}' % check_id)


def test_fim_sync_messages_are_byte_identical_to_those_of_a_wazuh_agent() -> None:
    messages, table = recorded("fim-node-move"), table_of()
    first = next(each for each in messages if b"integrity_check_global" in each)
    for data in [body(each)["data"] for each in reversed(messages) if each.endswith(b'"state"}')]:
        attributes = data["attributes"]
        if body(first)["data"]["begin"] <= data["index"] <= body(first)["data"]["end"]:
            table.put(
                data["index"], ScannedRow(attributes["checksum"], compact_json(attributes), data["timestamp"])
            )
    assert table.start_integrity_check(body(first)["data"]["id"]) == first
    table.start_integrity_check(2**40)
    replies = [decode_sync_reply(each[3:]) for each in messages if each.startswith(b"#!-fim_file")]
    search = next(each.keys.id for each in replies if not each.wants_rows)
    sent = [
        message
        for each in replies
        if each.keys.id == search
        for message in table.encode_requested_rows_or_checksums(each)
    ]
    assert {body(each)["type"] for each in sent} == {"state", "integrity_check_left", "integrity_check_right"}
    assert [each for each in sent if each not in messages] == []


def test_inventory_row_keys_and_checksums_equal_those_of_a_wazuh_agent() -> None:
    states = [body(each) for each in recorded("inventory-samples") if each.startswith(b"5:")]
    equal = set()
    for state in states:
        name, columns = state["component"].removeprefix("syscollector_"), state["data"]["attributes"]
        own = {column: columns[column] for column in columns.keys() - {"checksum", "item_id", "scan_time"}}
        if index_rows_by_key(name, [own])[state["data"]["index"]].checksum == columns["checksum"]:
            equal.add(name)
    assert equal >= {"packages", "ports", "groups"}  # the other samples lack their empty texts


def test_the_first_inventory_scan_sends_no_events_and_later_scans_send_changes() -> None:
    table = ScannedInventoryTable("groups")

    def scan(**groups: int) -> list[tuple[str, str]]:
        rows = index_rows_by_key(
            "groups", [{"group_name": name, "group_id": number} for name, number in groups.items()]
        )
        return [
            (each["operation"], each["data"]["group_name"]) for each in map(body, table.apply_scan(rows, AT))
        ]

    assert scan(a=1, b=2, c=3) == []
    assert scan(a=1, b=9, d=4) == [("MODIFIED", "b"), ("INSERTED", "d"), ("DELETED", "c")]


def test_a_row_removed_during_a_running_sync_is_not_sent() -> None:
    table = table_of("/a", "/b", "/c")
    table.start_integrity_check(5)
    messages = table.encode_requested_rows_or_checksums(everything(5))
    next(messages)
    table.remove("/b")
    assert [body(each)["data"]["index"] for each in messages] == ["/c"]


def test_a_manager_reply_to_an_integrity_check_that_was_never_sent_is_ignored() -> None:
    table = table_of("/a")
    assert not list(table.encode_requested_rows_or_checksums(everything(5)))
    table.start_integrity_check(5)
    assert [
        len(list(table.encode_requested_rows_or_checksums(everything(number)))) for number in (6, 1, 5)
    ] == [0, 1, 1]


@pytest.mark.parametrize(
    "text", [b"{", b"{}", b'{"begin":1,"end":"","id":1}', b'{"begin":"\xff","end":"","id":1}']
)
def test_decoding_a_malformed_sync_reply_returns_none(text: bytes) -> None:
    assert decode_sync_reply(b"fim_file dbsync no_data " + text) is None
