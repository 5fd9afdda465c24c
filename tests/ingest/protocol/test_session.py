"""The pure session: data and answers in, effects out (docs/protocol/agent-channel.md 3.7, 4.1, 9.1)."""

from __future__ import annotations

import logging
import re
import zlib
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.analysis.native import MAX_STEP_BYTES, MAX_STEP_MESSAGES
from garrison.ingest.connection_table import ConnectionTable
from garrison.ingest.protocol.effects import (
    AdmitAgent,
    AgentEnded,
    Answered,
    Bind,
    ChannelLogLine,
    Close,
    Deliver,
    FindAgent,
    InvalidEvent,
    KeepaliveReceived,
    MoreWaiting,
    RefusedVersion,
    ReleasedElsewhere,
    SendClear,
    SendMessage,
)
from garrison.ingest.protocol.message_reader import Rules
from garrison.ingest.protocol.session import ChannelSession
from garrison.registry.model import Agent
from garrison.wire import agent_message, control
from garrison.wire.agent_frame import encode_frame
from garrison.wire.agent_message import CipherMethod
from garrison.wire.client_keys import decode_key_line
from garrison.wire.counters import Counters
from tests.support.reference import vectors

WEB = Agent(id="001", name="web01", ip="any", key="a" * 64)
RULES = Rules(our_version="v4.14.7")
STARTUP = b'#!-agent startup {"version":"v4.14.7"}'
KEEPALIVE = b"#!-Linux |h |1 |#1 |x86_64 [Debian GNU/Linux|debian: 12] - Wazuh v4.14.7\nx merged.mg\n"


class Wire:
    """Encrypts messages as an agent does."""

    def __init__(
        self, agent: Agent = WEB, method: CipherMethod = CipherMethod.AES, *, prefix: bool = True
    ) -> None:
        self.agent, self.method, self.prefix = agent, method, prefix
        self.local = 0

    def __call__(self, message: bytes, local: int | None = None) -> bytes:
        self.local = local if local is not None else self.local + 1
        key = agent_message.derive_channel_key(self.agent.entry)
        prefix = self.agent.id if self.prefix else None
        return encode_frame(
            agent_message.encrypt_envelope(
                message, key, self.method, Counters(0, self.local), 1, prefix=prefix
            )
        )


def live(rules: Rules = RULES) -> tuple[ChannelSession, Wire]:
    session, wire = ChannelSession(rules, "10.0.0.9"), Wire()
    assert session.receive(wire(STARTUP), 0, 0) == [FindAgent(identity="001")]
    assert session.on_lookup_result(WEB, 0, 0) == [Bind(WEB)]
    assert session.on_bind_result(True, 0, 0) == [AdmitAgent(WEB, "v4.14.7")]
    assert session.on_admit_result(True, 0, 0) == [SendMessage(control.ACK)]
    return session, wire


def texts(effects: list[Any]) -> list[str]:
    return [effect.text for effect in effects if isinstance(effect, ChannelLogLine)]


def test_the_first_frame_after_a_startup_is_the_ack_and_events_keep_their_order() -> None:
    session, wire = ChannelSession(RULES, "10.0.0.9"), Wire()
    burst = wire(STARTUP) + wire(b"1:a:one") + wire(b"1:a:two") + wire(KEEPALIVE) + wire(b"1:b|:c:three")
    assert session.receive(burst, 0, 5) == [FindAgent(identity="001")]
    assert session.on_lookup_result(WEB, 0, 5) == [Bind(WEB)]
    assert session.on_bind_result(True, 0, 5) == [AdmitAgent(WEB, "v4.14.7")]
    ack, first, alive, second = session.on_admit_result(True, 0, 5)
    assert ack == SendMessage(control.ACK)
    assert isinstance(first, Deliver) and [event.message for event in first.events.to_list()] == [
        b"one",
        b"two",
    ]
    assert isinstance(alive, KeepaliveReceived) and alive.keepalive.merged_sum == "x"
    assert isinstance(second, Deliver)
    assert [(event.location, event.message, event.at) for event in second.events.to_list()] == [
        (b"[001] (web01) any->b:c", b"three", 5)
    ]


def test_ping_gets_an_unencrypted_pong_and_the_connection_remains_open() -> None:
    session = ChannelSession(RULES, "10.0.0.9")
    assert session.receive(encode_frame(b"#ping and more"), 0, 0) == [SendClear(b"#pong")]
    assert not session.closed


def test_aes_or_blowfish_cipher_is_detected_for_each_message() -> None:
    session, wire = live()
    wire.method = CipherMethod.BLOWFISH
    session.receive(wire(b"1:a:x"), 0, 0)
    assert session.method is CipherMethod.BLOWFISH
    wire.method = CipherMethod.AES
    session.receive(wire(b"1:a:x"), 0, 0)
    assert session.method is CipherMethod.AES


def test_agent_with_a_fixed_ip_is_identified_by_its_source_address() -> None:
    agent = Agent(id="002", name="db", ip="10.0.0.9", key="b" * 64)
    session, wire = ChannelSession(RULES, "10.0.0.9"), Wire(agent, prefix=False)
    assert session.receive(wire(STARTUP), 0, 0) == [FindAgent(address="10.0.0.9")]
    assert session.on_lookup_result(agent, 0, 0) == [Bind(agent)]
    unknown = ChannelSession(RULES, "10.0.0.8")
    unknown.receive(wire(STARTUP), 0, 0)
    effects = unknown.on_lookup_result(None, 0, 0)
    assert (
        texts(effects)[0].startswith("(1213): Message from '10.0.0.8' not allowed.")
        and effects[-1] == Close()
    )


REFUSALS = [
    ("id not closed", b"!001", None, "(1403): Incorrectly formatted message from agent '(unknown)'"),
    ("letters as id", b"!abc!#AES:", None, "(1403): Incorrectly formatted message from agent '(unknown)'"),
    (
        "unknown id",
        b"!777!#AES:xxxx",
        None,
        "(1408): Invalid ID 777 for the source ip: '10.0.0.9' (name 'unknown').",
    ),
    ("empty", b"!001!", WEB, "Received message is empty"),
    ("no tag", b"!001!xyz", WEB, "(1403): Incorrectly formatted message from agent '001' (host '10.0.0.9')."),
    (
        "not whole blocks",
        b"!001!#AES:xyz",
        WEB,
        "(1404): Authentication error. Wrong key or corrupt payload.",
    ),
    ("zero length", b"", None, "(1213): Message from '10.0.0.9' not allowed."),
]


@pytest.mark.parametrize(
    ("envelope", "agent", "text"), [row[1:] for row in REFUSALS], ids=[row[0] for row in REFUSALS]
)
def test_rejected_message_logs_the_wazuh_error_text_and_closes_the_connection(
    envelope: bytes, agent: Agent | None, text: str
) -> None:
    session = ChannelSession(RULES, "10.0.0.9")
    effects = session.receive(encode_frame(envelope), 0, 0)
    if effects and isinstance(effects[0], FindAgent):
        effects = session.on_lookup_result(agent, 0, 0)
    assert texts(effects)[0].startswith(text)
    assert effects[-1] == Close() and session.closed
    assert session.receive(encode_frame(b"#ping"), 0, 0) == []


def test_agent_outside_its_registered_ip_range_is_rejected_and_its_name_is_logged() -> None:
    agent = Agent(id="003", name="net", ip="10.1.0.0/16", key="c" * 64)
    session, wire = ChannelSession(RULES, "10.0.0.9"), Wire(agent)
    session.receive(wire(STARTUP), 0, 0)
    effects = session.on_lookup_result(agent, 0, 0)
    (text,) = texts(effects)
    assert text.startswith("(1408): Invalid ID 003 for the source ip: '10.0.0.9' (name 'net').")
    assert "bound to 10.1.0.0/16" in text and "enrolls" in text, (
        "the line names the key's address and the remedy"
    )


def test_an_oversized_frame_closes_the_connection_at_its_header() -> None:
    session = ChannelSession(RULES, "10.0.0.9")
    effects = session.receive((65537).to_bytes(4, "little"), 0, 0)
    assert texts(effects) == ["Too big message size from socket [0]."] and effects[-1] == Close()


@pytest.mark.parametrize(
    ("data", "told"),
    [
        (b"<13>Dec 18 17:42:26 host su: hello\n", "connection>syslog</connection>, 514 by default"),
        (b"83 <165>1 2026-12-18T17:42:26Z host app - - - hello", "It is a syslog message"),
        (b"\x16\x03\x01\x02\x00\x01\x00", "Enrollment is on port 1515"),
        (b"GET / HTTP/1.1\r\n", "The API is on port 55000"),
    ],
)
def test_client_on_the_wrong_port_is_logged_with_a_hint_at_the_correct_port(data: bytes, told: str) -> None:
    (text,) = texts(ChannelSession(RULES, "10.0.0.9").receive(data, 0, 0))
    assert text.startswith("Too big message size from socket [0]. It came from 10.0.0.9. ") and told in text
    by_udp = ChannelSession(Rules(our_version="v4.14.7", is_udp=True), "10.0.0.9")
    by_udp.receive_envelopes([data], 0, 0)
    assert told in texts(by_udp.on_lookup_result(None, 0, 0))[0]


def test_agent_is_rejected_if_its_key_is_in_use_on_this_or_another_node() -> None:
    for answers in ((False,), (True, False)):
        session, wire = ChannelSession(RULES, "10.0.0.9"), Wire()
        session.receive(wire(STARTUP), 0, 0)
        session.on_lookup_result(WEB, 0, 0)
        effects = session.on_bind_result(answers[0], 0, 0, "10.0.0.5")
        if len(answers) == 2:
            assert effects == [AdmitAgent(WEB, "v4.14.7")]
            effects = session.on_admit_result(answers[1], 0, 0)
        (text,) = texts(effects)
        assert text.startswith("Agent key already in use: agent ID '001'") and effects[-1] == Close()
        assert "10.0.0.9" in text and ("10.0.0.5" in text or "another node" in text), (
            "the line names both addresses"
        )


def test_a_duplicate_message_counter_closes_the_connection_only_if_verification_is_enabled() -> None:
    session, wire = live(Rules(our_version="v4.14.7", verify_counters=True))
    session.receive(wire(b"1:a:x", 7), 0, 0)
    effects = session.receive(wire(b"1:a:x", 7), 0, 0)
    assert texts(effects)[:2] == [
        "Duplicate error:  global: 0, local: 7, saved global: 0, saved local:7",
        "(1407): Duplicated counter for 'web01'.",
    ]
    assert effects[-1] == Close()
    session, wire = live()
    assert [type(e) for e in session.receive(wire(b"1:a:x", 1) + wire(b"1:a:x", 1), 0, 0)] == [Deliver]


def test_each_agent_control_message_test_vector_triggers_the_specified_manager_action() -> None:
    for case in vectors("agent-channel/manager-control.json")["cases"]:
        rules = Rules(our_version="v4.14.7", allow_higher_versions=case.get("allow_higher_versions", False))
        session, wire = live(rules)
        effects = session.receive(wire(case["message"].encode()), 0, 0)
        kinds = [type(effect) for effect in effects]
        if "kind" in case:
            assert kinds == [Deliver]
        elif case["rejected"]:
            assert kinds == [ChannelLogLine], case["name"]
        elif case["is_shutdown"]:
            assert effects == [AgentEnded(WEB)]
        elif "request_answer" in case:
            assert effects == [Answered(WEB, "12", b"ok abc")]
        elif case["is_startup"] and case["immediate_reply"]:
            assert kinds == [AdmitAgent] and session.on_admit_result(True, 0, 0) == [
                SendMessage(case["immediate_reply"].encode())
            ]
        elif case["is_startup"]:
            assert kinds == [RefusedVersion, SendMessage] and effects[1] == SendMessage(
                case["later_reply"].encode()
            )
            assert not session.closed
        else:
            assert kinds == [KeepaliveReceived]


def test_malformed_events_are_dropped_without_closing_the_connection() -> None:
    session, wire = live()
    for message in (b"12345", b"1:", b"1:no end of location"):
        assert [type(effect) for effect in session.receive(wire(message), 0, 0)] == [InvalidEvent]
    assert session.receive(wire(b"1:keepalive:x"), 0, 0) == []
    assert not session.closed


def test_data_buffered_before_admission_is_bounded() -> None:
    session, wire = ChannelSession(RULES, "10.0.0.9"), Wire()
    session.receive(wire(STARTUP), 0, 0)
    effects: list[Any] = []
    for _ in range(20):
        effects += session.receive(encode_frame(b"x" * 60000), 0, 0)
        if session.closed:
            break
    assert session.closed and texts(effects) == ["Peer 10.0.0.9 sends too much data before it is admitted."]


def test_control_characters_in_an_invalid_agent_message_are_escaped_in_the_log() -> None:
    session, wire = live()
    (line,) = session.receive(wire(b"#!-\x1b[31mred\x00\xff"), 0, 0)
    assert isinstance(line, ChannelLogLine) and line.level == logging.WARNING
    assert line.text == "Invalid message from agent: 'web01' (001): \\x1b[31mred\\x00\\xff"


@given(st.lists(st.binary(max_size=300), max_size=8), st.booleans())
def test_arbitrary_bytes_from_a_peer_never_make_the_session_raise_an_exception(
    parts: list[bytes], framed: bool
) -> None:
    session = ChannelSession(RULES, "10.0.0.9")
    for part in parts:
        effects = session.receive(encode_frame(part) if framed else part, 0, 0)
        while effects and isinstance(effects[-1], FindAgent):
            effects = session.on_lookup_result(WEB, 0, 0)


@given(st.lists(st.integers(1, 120), max_size=30))
def test_agent_messages_are_handled_identically_however_the_tcp_stream_is_chunked(cuts: list[int]) -> None:
    session, wire = live()
    stream = wire(b"1:a:one") + wire(KEEPALIVE) + wire(b"1:a:two") + wire(control.SHUTDOWN)
    effects: list[Any] = []
    for cut in [*cuts, len(stream)]:
        effects += session.receive(stream[:cut], 0, 0)
        stream = stream[cut:]
    assert [type(effect) for effect in effects] == [Deliver, KeepaliveReceived, Deliver, AgentEnded]


class Holder:
    def __init__(self, last_valid_at: float, is_udp: bool = False) -> None:
        self.last_valid_at, self.is_udp = last_valid_at, is_udp


def test_a_new_connection_takes_over_only_after_the_old_one_is_silent() -> None:
    connection_table: ConnectionTable[Holder] = ConnectionTable(60)
    old, new = Holder(100), Holder(130)
    assert connection_table.try_register("001", old, 100) == (True, None)
    assert connection_table.try_register("001", new, 160) == (False, None)
    assert connection_table.try_register("001", new, 160.1) == (True, old)
    assert not connection_table.unregister("001", old) and connection_table.get_connection("001") is new
    never: ConnectionTable[Holder] = ConnectionTable(0)
    never.try_register("001", old, 0)
    assert never.try_register("001", new, 1e9) == (False, None)


def test_large_socket_read_is_processed_in_bounded_batches_and_in_order() -> None:
    session, wire = live()
    lines = [f"line {number}".encode() for number in range(MAX_STEP_MESSAGES * 2 + 7)]
    effects = session.receive(b"".join(wire(b"1:a:" + line) for line in lines), 0, 0)
    seen: list[bytes] = []
    steps = 1
    while True:
        seen += [
            event.message
            for effect in effects
            if isinstance(effect, Deliver)
            for event in effect.events.to_list()
        ]
        if effects[-1] != MoreWaiting():
            break
        assert session.has_backlog
        effects, steps = session.process_backlog(0, 0), steps + 1
    assert seen == lines and steps == 3 and not session.has_backlog and session.buffered_bytes == 0


def test_closed_session_reports_zero_processed_messages_and_bytes_on_later_calls() -> None:
    session, wire = live()
    session.receive(wire(b"1:a:line"), 0, 0)
    session.receive(b"\xff" * 4, 0, 0)
    assert session.closed and session.process_backlog(0, 0) == []
    assert session.channel.step == (0, 0)


def test_highly_compressed_messages_are_limited_per_batch_by_decompressed_size() -> None:
    session, wire = live()
    big = b"1:a:" + b"x" * 65_000
    effects = session.receive(b"".join(wire(big) for _ in range(20)), 0, 0)
    assert isinstance(effects[0], Deliver) and effects[-1] == MoreWaiting()
    assert sum(len(event.message) for event in effects[0].events.to_list()) <= MAX_STEP_BYTES + 65_408
    nothing = b"".join(wire(b"1:" + b"x" * 65_000) for _ in range(20))
    session, wire = live()
    assert session.receive(nothing, 0, 0)[-1] == MoreWaiting(), "other messages cost as much as events"


def test_message_padding_counts_toward_the_byte_limit_of_a_processing_batch() -> None:
    session, _ = live()
    plain = zlib.compress(agent_message.add_checksum_and_counter_header(b"1:a:x", Counters(0, 2), 1)).rjust(
        63_999, b"!"
    )
    frame = encode_frame(
        b"!001!#AES:" + agent_message.derive_channel_key(WEB.entry).encrypt_aes(plain + b"\x01")
    )
    assert session.receive(frame * 6, 0, 0)[-1] == MoreWaiting()
    session.process_backlog(0, 0)
    assert session.channel.step == (1, 64_005)


def test_frames_before_an_invalid_header_are_still_processed() -> None:
    session, wire = live()
    lines = [wire(b"1:a:x") for _ in range(MAX_STEP_MESSAGES + 1)]
    first = session.receive(b"".join(lines) + b"\xff" * 4, 0, 0)
    assert first[-1] == MoreWaiting() and not session.closed
    assert session.receive(wire(b"1:a:behind"), 0, 0) == []
    last = session.process_backlog(0, 0)
    assert isinstance(last[0], Deliver) and len(last[0].events) == 1
    assert texts(last) == ["Too big message size from socket [0]."] and last[-1] == Close()


def test_udp_keepalive_without_a_startup_message_is_processed_only_after_admission() -> None:
    session, wire = ChannelSession(Rules(our_version="v4.14.7", is_udp=True), "10.0.0.9"), Wire()
    session.receive_envelopes([wire(KEEPALIVE)[4:]], 0, 0)
    session.on_lookup_result(WEB, 0, 0)
    assert session.on_bind_result(True, 0, 0) == [AdmitAgent(WEB, None, is_hello=False)]
    (alive,) = session.on_admit_result(True, 0, 0)
    assert isinstance(alive, KeepaliveReceived) and session.is_greeted
    assert [type(effect) for effect in session.receive_envelopes([wire(KEEPALIVE)[4:]], 0, 0)] == [
        KeepaliveReceived
    ]


def test_a_udp_agent_rejected_because_its_key_is_in_use_can_retry_with_its_next_message() -> None:
    session, wire = ChannelSession(Rules(our_version="v4.14.7", is_udp=True), "10.0.0.9"), Wire()
    session.receive_envelopes([wire(STARTUP)[4:]], 0, 0)
    session.on_lookup_result(WEB, 0, 0)
    session.on_bind_result(True, 0, 0)
    effects = session.on_admit_result(False, 0, 0)
    assert texts(effects)[0].startswith("Agent key already in use") and effects[-1] == ReleasedElsewhere(WEB)
    assert not session.closed and session.receive_envelopes([wire(STARTUP)[4:]], 0, 0) == [Bind(WEB)]


def test_the_session_of_a_udp_agent_ends_when_it_sends_its_shutdown_message() -> None:
    session, wire = ChannelSession(Rules(our_version="v4.14.7", is_udp=True), "10.0.0.9"), Wire()
    session.receive_envelopes([wire(STARTUP)[4:]], 0, 0)
    session.on_lookup_result(WEB, 0, 0)
    session.on_bind_result(True, 0, 0)
    session.on_admit_result(True, 0, 0)
    assert session.receive_envelopes([wire(control.SHUTDOWN)[4:]], 0, 0) == [AgentEnded(WEB)]
    assert not session.is_bound


def test_message_replayed_from_an_earlier_connection_is_rejected_if_counters_are_verified() -> None:
    rules = Rules(our_version="v4.14.7", verify_counters=True)
    session, wire = ChannelSession(rules, "10.0.0.9"), Wire()
    replayed = wire(STARTUP, 5)
    session.receive(replayed, 0, 0)
    effects = session.on_lookup_result(WEB, 0, 0, Counters(0, 5))
    assert texts(effects)[1] == "(1407): Duplicated counter for 'web01'." and effects[-1] == Close()
    session = ChannelSession(rules, "10.0.0.9")
    session.receive(replayed, 0, 0)
    assert texts(session.on_lookup_result(WEB, 0, 0, Counters(1, 2)))[0].startswith("(1404)")
    session = ChannelSession(rules, "10.0.0.9")
    session.receive(replayed, 0, 0)
    assert session.on_lookup_result(WEB, 0, 0, Counters(0, 4)) == [Bind(WEB)]


def test_encrypted_test_vectors_are_accepted_or_rejected_with_the_expected_error_codes() -> None:
    for case in vectors("agent-channel/secure-messages-reject.json")["cases"]:
        entry = decode_key_line(case["client_keys_line"])
        assert entry is not None
        agent = Agent(id=entry.id, name=entry.name, ip=entry.ip, key=entry.key)
        session = ChannelSession(RULES, "10.0.0.9")
        sealed = bytes.fromhex(case["envelope_without_id_prefix_hex"])
        session.receive(encode_frame(b"!001!" + sealed), 0, 0)
        effects = session.on_lookup_result(agent, 0, 0)
        if case["expect"] == "ACCEPT":
            assert effects == [Bind(agent)], case["name"]
            continue
        numbers = re.findall(r"\((\d{4})\)", texts(effects)[0])
        assert numbers == case["log_ids"] and effects[-1] == Close(), case["name"]


@given(
    st.lists(
        st.one_of(st.binary(max_size=80), st.sampled_from([STARTUP, KEEPALIVE, b"1:a:x", b"#!-req 1 ack"]))
    )
)
def test_arbitrary_message_with_a_valid_key_neither_raises_nor_closes_the_session(
    messages: list[bytes],
) -> None:
    session, wire = live()
    for message in messages:
        if not message or session.closed:
            continue
        effects = session.receive(wire(message), 0, 0)
        while effects and isinstance(effects[-1], AdmitAgent):
            effects = session.on_admit_result(True, 0, 0)
    assert not session.closed


def test_a_udp_session_can_be_replaced_immediately_but_cannot_replace_an_active_tcp_session() -> None:
    connection_table: ConnectionTable[Holder] = ConnectionTable(60)
    old, new, tcp = Holder(100, is_udp=True), Holder(101, is_udp=True), Holder(102)
    assert connection_table.try_register("001", old, 100) == (True, None)
    assert connection_table.can_replace_connection("001", 100) and connection_table.try_register(
        "001", new, 101
    ) == (True, old)
    assert connection_table.try_register("001", tcp, 102) == (True, new)
    assert connection_table.try_register("001", old, 103) == (False, None)
