"""Journal entries are typed, bounded, and written once for each successful change."""

from __future__ import annotations

import asyncio
import json
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.cluster.audit.changes import (
    BUCKET,
    MAX_DESCRIPTION_CHARS,
    MAX_JOURNAL_ENTRIES,
    AuditEntry,
    decode_audit_entry,
    describe_agent_change,
    encode_audit_entry,
    find_oldest_keys_over_limit,
    make_audit_entry_key,
)
from garrison.cluster.audit.commands import AuditCommands
from garrison.cluster.audit.entries import describe_command_for_audit_log
from garrison.cluster.audit.store import TRIM_INTERVAL_S, AuditLog
from garrison.cluster.rpc.groups import AddGroup
from garrison.cluster.rpc.status import ListChanges
from garrison.coordination.dispatcher import handler
from garrison.core.errors import PeerError, Refused
from garrison.core.rpc import Acknowledged, decode_request, get_response_type
from garrison.core.tasks import Stop, start_task
from tests.support.audit import AuditLab
from tests.support.clock import FakeClock, SeededEntropy
from tests.support.memory_coordination import Hub
from tests.support.questions import dependencies, filled, kind_named

CHANGE = AuditEntry(at=5.5, who="ann", node="m1", kind="group added", about="web")


@pytest.mark.parametrize(
    ("command", "given_", "answer", "expected"),
    [
        ("config_push", {"message": "why"}, {"changed": True, "version": 3}, ("configuration pushed", "version 3: why")),
        ("config_push", {}, {"changed": True, "version": 3}, ("configuration pushed", "version 3")),
        ("config_push", {}, {"changed": False, "version": 3}, None),
        ("config_push", {"dry_run": True}, {"changed": True, "version": None}, None),
        ("config_rollback", {}, {"changed": True, "version": 4}, ("configuration rolled back", "version 4")),
        ("add_group", {"group": "web"}, {}, ("group added", "web")),
        ("remove_group", {"group": "web"}, {}, ("group removed", "web")),
        ("assign_group", {"id": "003", "group": "web"}, {}, ("group assigned", "agent 003: web")),
        ("unassign_group", {"id": "003"}, {"removed": ["a", "b"]}, ("group unassigned", "agent 003: a, b")),
        ("take_over", {}, {"added": 5, "regrouped": 1}, ("agents taken over", "5 agents, groups of 1 others")),
        ("take_over", {}, {"added": 0, "regrouped": 0}, None),
        ("remove_agent", {"id": "004", "purge": True}, {}, ("agent removed", "agent 004: purged")),
        ("restart_agent", {"id": "all"}, {"reached": ["001", "002"]}, ("agents restarted", "agents 001, 002")),
        ("reconnect_agent", {"id": "001"}, {"reached": ["001"]}, ("agents reconnected", "agent 001")),
        ("reconnect_agent", {"id": "001"}, {"reached": []}, None),
        ("respond", {"response": "drop0", "ip": "192.0.2.7"}, {"reached": ["001"]}, ("response sent", "agent 001: drop0 192.0.2.7")),
        ("order_response", {"response": "!x", "alert": {"data": 7}}, {"reached": ["001"]}, ("response sent", "agent 001: !x")),
        ("status", {}, {}, None),
        ("scan_agent", {"id": "001"}, {"reached": ["001"]}, None),
        ("drain", {"node": "w1", "force": True}, {"was_drained": False}, ("node drained", "w1 by force")),
        ("undrain", {"node": "w1"}, {"was_drained": False}, None),
        ("step_down", {}, {"former": "m1", "master": "m2"}, ("master changed", "m2 after m1")),
        ("change_members", {}, {"before": ["a"], "after": ["a", "b"]}, ("members changed", "now: a, b")),
        ("recover", {}, {"agents_from": "w1", "files_from": "w1"}, ("cluster recovered", "from w1")),
        ("recover", {"is_tried": True}, {"agents_from": "w1"}, None),
        ("add_group", {"group": "a\x1b[2J"}, {}, ("group added", "a\\x1b[2J")),
    ],
)  # fmt: skip
def test_each_modifying_command_is_mapped_to_its_audit_entry_type_and_description(
    command: str, given_: dict[str, Any], answer: Any, expected: Any
) -> None:
    question = decode_request(given_, kind_named(command))
    assert describe_command_for_audit_log(question, filled(answer, get_response_type(question))) == expected


def test_audit_entry_for_thousands_of_agents_truncates_the_id_list() -> None:
    told_of = describe_agent_change([f"{number:03}" for number in range(1, 5000)], "web")
    assert told_of.startswith("agents 001, 002, ") and told_of.endswith(", 020 and 4979 more: web")
    assert len(describe_agent_change(["9" * 8] * 5000, "x" * 500)) == MAX_DESCRIPTION_CHARS


def test_an_encoded_audit_entry_decodes_unchanged_and_invalid_fields_raise_peer_error() -> None:
    assert decode_audit_entry(encode_audit_entry(CHANGE)) == CHANGE
    plain = json.loads(encode_audit_entry(CHANGE))
    for wrong in (
        {"at": "x"}, {"at": True}, {"at": float("nan")}, {"who": 1}, {"node": "n" * 129}, {"kind": "else"},
        {"kind": []}, {"about": "x" * (MAX_DESCRIPTION_CHARS + 1)},
    ):  # fmt: skip
        with pytest.raises(PeerError):
            decode_audit_entry(json.dumps({**plain, **wrong}).encode())


@given(st.binary(max_size=80))
def test_decoding_arbitrary_bytes_as_an_audit_entry_raises_peer_error(data: bytes) -> None:
    with pytest.raises(PeerError):
        decode_audit_entry(data)


def test_audit_entry_keys_sort_by_time_and_the_oldest_beyond_the_limit_are_pruned() -> None:
    keys = [
        make_audit_entry_key(AuditEntry(at=float(at), who="", node="", kind="group added", about=""), b"\0")
        for at in (2, 10, 9)
    ]
    assert sorted(keys) == [keys[0], keys[2], keys[1]]
    many = [f"{number:017d}-00" for number in range(MAX_JOURNAL_ENTRIES + 3)]
    assert find_oldest_keys_over_limit(many) == many[:3] and find_oldest_keys_over_limit(many[:5]) == []


def test_audit_write_is_not_duplicated_on_retry_and_returns_false_if_nats_is_down() -> None:
    async def scene() -> None:
        hub = Hub()
        journal = AuditLog(hub.link("m1"), SeededEntropy(), FakeClock())
        hub.lose_answers("m1", 1)
        assert await journal.record_change(CHANGE) and await journal.read() == [CHANGE]
        bucket = await hub.link("m1").open_bucket(BUCKET)
        await bucket.put("x", b"[]")
        assert await journal.read() == [CHANGE], "what is none is passed over"
        hub.cut("m1")
        assert await journal.record_change(CHANGE) is False

    asyncio.run(scene())


def test_changes_do_not_wait_for_a_full_journal_and_each_old_entry_is_dropped_once(
    caplog: pytest.LogCaptureFixture,
) -> None:
    caplog.set_level("INFO")

    async def scene() -> None:
        hub, clock, stop = Hub(), FakeClock(), Stop()
        bucket = await hub.link("m1").open_bucket(BUCKET)
        for number in range(MAX_JOURNAL_ENTRIES + 20):
            await bucket.put(f"{number:017d}-00", encode_audit_entry(CHANGE))
        journal = AuditLog(hub.link("m1"), SeededEntropy(), clock)
        await asyncio.gather(*(journal.record_change(CHANGE) for _ in range(10)))
        assert len(await bucket.list_entries()) == MAX_JOURNAL_ENTRIES + 30
        running = start_task(journal.run(stop), name="journal")
        await clock.advance(1)
        assert len(await bucket.list_entries()) == MAX_JOURNAL_ENTRIES
        await journal.record_change(CHANGE)
        await clock.advance(1)
        assert len(await bucket.list_entries()) == MAX_JOURNAL_ENTRIES + 1
        await clock.advance(TRIM_INTERVAL_S)
        assert len(await bucket.list_entries()) == MAX_JOURNAL_ENTRIES
        stop.set()
        await running

    asyncio.run(scene())
    assert caplog.text.count("The journal is full") == 31


def test_audit_entry_records_the_calling_user_and_failed_commands_are_not_logged() -> None:
    async def scene() -> None:
        deps = dependencies(Hub().link("m1"), SimpleNamespace(get_holder=lambda: "m1"))
        audit = AuditLab()
        commands = AuditCommands(
            deps, AuditLog(deps.link, SeededEntropy(), FakeClock()), audit.recorder, FakeClock()
        )
        deps.dispatcher.add(commands, OneGroup())
        await commands.run_and_audit(AddGroup("web", asked_by="root"), "ann")
        with pytest.raises(Refused):
            await commands.run_and_audit(AddGroup("other"), "ann")
        (change,) = await commands.run_and_audit(ListChanges(), "ann")
        assert (change.who, change.node, change.kind, change.about) == ("ann", "m1", "group added", "web")
        await commands.record_change("secret shown", "enrollment password", "api:ann")
        assert [(event["action"], event["srcuser"]) for event in audit.take()] == [("secret shown", "ann")]

    asyncio.run(scene())


class OneGroup:
    @handler
    async def add(self, asked: AddGroup) -> Acknowledged:
        assert asked.asked_by == "ann", "the kernel names the account, not the question"
        if asked.group != "web":
            raise Refused("no")
        return Acknowledged()
