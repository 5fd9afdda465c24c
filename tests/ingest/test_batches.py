"""Batches of events between Garrison's agent and a node (docs/protocol/agent-channel.md 5.6)."""

from __future__ import annotations

import random
from dataclasses import replace
from pathlib import Path

import pytest

from garrison.config.model import InternalOptions
from garrison.ingest.protocol.effects import Deliver, InvalidEvent, MoreWaiting, SendMessage
from garrison.ingest.protocol.session import ChannelSession
from garrison.wire import agent_message, control, receipts
from garrison.wire.agent_frame import encode_frame
from garrison.wire.counters import START
from garrison.wire.receipts import (
    MAX_BATCH_BYTES,
    MAX_BATCH_EVENTS,
    Agreement,
    Batch,
    encode_batch,
)
from tests.agent.test_against_manager import Relay, agent_running, append, decoded, lay_out, texts
from tests.ingest.lab import WEB, Node, running, scene
from tests.ingest.protocol.test_session import RULES, Wire
from tests.ingest.test_receipts import numbered
from tests.ingest.test_wal import journal_in
from tests.support.wait import until

EVENTS = [b"1:log:one", b"1:log:two"]
VALID = encode_batch(Batch(7, 240.0, EVENTS))


def seal(message: bytes, min_bytes: int = MAX_BATCH_EVENTS * receipts.MIN_SEALED_EVENT_BYTES) -> bytes:
    key, method = agent_message.derive_channel_key(WEB.entry), agent_message.CipherMethod.AES
    return encode_frame(
        agent_message.encrypt_envelope(message, key, method, START, 1, prefix=WEB.id, min_bytes=min_bytes)
    )


def connect(*, wants_batches: bool = True) -> ChannelSession:
    session = ChannelSession(replace(RULES, offers_receipts=True), "10.0.0.9")
    hello = control.encode_startup(
        "v4.14.7", wants_receipts=True, wants_heartbeats=True, wants_ages=True, wants_batches=wants_batches
    )
    session.receive(Wire()(hello), 0, 0)
    session.on_lookup_result(WEB, 0, 0)
    session.on_bind_result(True, 0, 0)
    agreement = Agreement.ALL if wants_batches else Agreement.BOTH_AND_AGES
    assert session.on_admit_result(True, 0, 0) == [SendMessage(agreement.value)]
    return session


def test_events_of_a_batch_have_the_ids_and_ages_of_single_events() -> None:
    session, age = connect(), receipts.encode_age(240)
    (batched,) = session.receive(seal(VALID), 0, 5)
    assert session.channel.take_last_number() == 8 and len(batched.events) == 2
    (single,) = session.receive(seal(numbered(7, age + EVENTS[0])) + seal(numbered(8, age + EVENTS[1])), 0, 5)
    assert batched.events.to_list() == single.events.to_list()


def test_a_batch_without_an_agreement_is_an_invalid_event() -> None:
    assert [type(effect) for effect in connect(wants_batches=False).receive(seal(VALID), 0, 0)] == [
        InvalidEvent
    ]


@pytest.mark.parametrize(
    ("message", "reason"),
    [
        (b"#*", "its header is wrong"),
        (VALID[:26], "its count of events is wrong"),
        (VALID[:26] + b"\xff" * 40, "its count of events is wrong"),
        (VALID[:34], "its count of events is wrong"),
        (VALID[:-1], "the lengths of its events are wrong"),
        (VALID + b"x", "the lengths of its events are wrong"),
        (encode_batch(Batch(2**64 - 1, 0, EVENTS)), "its numbers are too high"),
        (encode_batch(Batch(0, 0, [b"1:a:x"] * (MAX_BATCH_EVENTS + 1))), "its count of events is wrong"),
        (encode_batch(Batch(0, 0, [b"1:a:" + bytes(MAX_BATCH_BYTES)])), "it is too large"),
        (encode_batch(Batch(0, 0, [b"1:a:x"] * 100)), "it has too many events for its envelope"),
    ],
    ids=range(10),
)
def test_an_invalid_batch_is_dropped_with_its_reason_and_gets_no_receipt(message: bytes, reason: str) -> None:
    session = connect()
    (line,) = session.receive(seal(message, 0), 0, 0)
    assert isinstance(line, InvalidEvent) and line.text.endswith(reason)
    assert session.channel.take_last_number() is None


def test_invalid_events_of_a_batch_give_one_log_line_and_spare_the_others() -> None:
    events = [b"", b"#!-agent shutdown ", EVENTS[0], VALID]
    line, delivery = connect().receive(seal(encode_batch(Batch(0, 0, events))), 0, 0)
    assert isinstance(line, InvalidEvent) and isinstance(delivery, Deliver)
    assert [event.id[:20] for event in delivery.events.to_list()] == [b"001-0000000000000002"]


@pytest.mark.parametrize("event", [b"1:a:x", b"invalid"])
def test_a_session_ends_its_turn_by_the_events_of_its_batches(event: bytes) -> None:
    session = connect()
    effects = session.receive(seal(encode_batch(Batch(0, 0, [event] * 100))) * 5, 0, 0)
    assert effects[-1] == MoreWaiting() and session.channel.step[0] == 200


def test_a_batch_is_charged_to_the_budget_of_its_agent_by_its_events(tmp_path: Path) -> None:
    log = tmp_path / "app.log"
    log.touch()

    async def play() -> None:
        options = InternalOptions(garrison_agent_eps=2, garrison_admit_per_s=0)  # a burst of 60 events
        async with running(Node(tmp_path, options, journal_in(tmp_path))) as node:
            lay_out(tmp_path / "agent", WEB, [node.port], log)
            async with agent_running(tmp_path / "agent"):
                await until(lambda: node.events)
                append(log, *["same line"] * 100)
                await until(lambda: any(b"Sender over budget" in event.message for event in node.events))
                node.write()
            assert texts(node) == ["same line"] * 100

    scene(play())


@pytest.mark.parametrize("second_has_receipts", [False, True])
def test_unconfirmed_batches_reach_the_next_manager_in_its_own_form_after_a_restart(
    tmp_path: Path, second_has_receipts: bool
) -> None:
    log, home = tmp_path / "app.log", tmp_path / "agent"
    log.touch()
    huge = random.Random(1).randbytes(40_000).hex()
    lines = [*["same line"] * 60, huge, *(f"line {number}" for number in range(60))]

    async def play() -> None:
        first = Node(tmp_path / "m1", journal=journal_in(tmp_path / "m1"))
        second = Node(tmp_path / "m2", journal=journal_in(tmp_path / "m2") if second_has_receipts else None)
        relay = Relay(first.port)
        async with running(first), running(second):
            async with relay.listening() as port:
                lay_out(home, WEB, [port, second.port], log)
                async with agent_running(home):
                    await until(lambda: first.events)
                    append(log, *lines)
                    await until(lambda: len(texts(first)) >= len(lines))
            log.write_text("")  # now only the spool has the lines
            async with agent_running(home):
                await until(lambda: second.write() or len(texts(second)) >= len(lines))
        messages = decoded(
            bytes(relay.connections[0][0]).replace(encode_frame(b"#ping"), b""), WEB, is_agent=True
        )
        assert 2 <= sum(message.startswith(receipts.BATCH) for message in messages) <= 4
        assert texts(first) == texts(second) == [line[:65278] for line in lines]
        ids = [
            [event.id for event in node.events if event.location.endswith(b".log")]
            for node in (first, second)
        ]
        assert len(set(ids[0])) == len(lines) and ids[1] == (
            ids[0] if second_has_receipts else [b""] * len(lines)
        )

    scene(play())
