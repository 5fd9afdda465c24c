"""Our own samples of each message between agents and managers. They need no reference data."""

from __future__ import annotations

import hashlib
import inspect
import re
import zlib
from functools import partial
from pathlib import Path
from typing import Any, get_args

import pytest

from garrison import wire
from garrison.core.errors import PeerError
from garrison.wire import (
    address,
    agent_frame,
    agent_message,
    client_keys,
    control,
    counters,
    enroll_line,
    event_line,
    health_check,
    merged,
    names,
    node_probe,
    receipts,
    response_order,
)
from garrison.wire.agent_message import CipherMethod, OpenFailure
from garrison.wire.counters import Counters, CounterVerdict
from garrison.wire.keepalive import Keepalive, decode_keepalive, encode_keepalive
from tests.oracle.agent_messages import decode_batch, split_age

ENTRY = client_keys.KeyEntry(id="042", name="mail-7", ip="any", key="5a" * 32)
MD5 = "0f" * 16
UNAME = "Linux |mail-7 |6.1.0 |#1 SMP |aarch64 [Debian GNU/Linux|debian: 12.5 (bookworm)]"

# Each sample has the bytes, their meaning, and what our encoder writes (None where we never write these bytes).
FROM_AGENT = [
    (b'#!-agent startup {"version":"v4.9.2"}', control.Startup("v4.9.2"), control.encode_startup("v4.9.2")),
    (
        b'#!-agent startup {"version":"v4.9.2","receipts":1,"heartbeats":1,"resume":"%b:900"}' % MD5.encode(),
        control.Startup("v4.9.2", None, True, True, (MD5, 900)),
        control.encode_startup("v4.9.2", wants_receipts=True, wants_heartbeats=True, bundle_part=(MD5, 900)),
    ),
    (b"#!-agent startup ", control.Startup(), None),
    (b"#!-agent startup {", control.Startup(problem="unparsable"), None),
    (b"#!-agent startup {}", control.Startup(problem="no version"), None),
    (b"#!-agent shutdown ", control.Shutdown(), control.SHUTDOWN),
    (b"#!-req 2f ok {}", control.AgentAnswer("2f", b"ok {}"), control.encode_agent_response("2f", b"ok {}")),
    (
        f'#!-{UNAME} - Wazuh v4.9.2 / c0ffee\n"rack":b2\n{MD5} merged.mg\n#"_agent_ip":10.0.0.7\n'.encode(),
        Keepalive(
            uname=UNAME, version="Wazuh v4.9.2", config_sum="c0ffee", merged_sum=MD5, agent_ip="10.0.0.7",
            labels='"rack":b2', os_name="Debian GNU/Linux", os_version="12.5", os_major="12", os_minor="5",
            os_codename="bookworm", os_platform="debian", os_uname=UNAME.partition(" [")[0], os_arch="aarch64",
        ),
        b"#!-" + encode_keepalive(
            f"{UNAME} - Wazuh v4.9.2", config_sum="c0ffee", labels=['"rack":b2'], merged_sum=MD5, agent_ip="10.0.0.7"
        ).encode(),
    ),
    (b"#!-agent shutdown", control.UnknownControl(b"agent shutdown"), None),
]  # fmt: skip
FROM_MANAGER = [
    (b"#!-agent ack ", control.Ack(), control.ACK),
    (b'#!-err {"message":"too new"}', control.ManagerRefusal("too new"), control.encode_handshake_error("too new")),
    (b"#!-err {", control.ManagerRefusal(""), None),
    (b'#!-execd {"command":"x"}', control.Execd(b'{"command":"x"}'), control.encode_active_response(b'{"command":"x"}')),
    (b"#!-force_reconnect", control.ForceReconnect(), control.FORCE_RECONNECT),
    (b"#!-force_reconnect stopping", control.ForceReconnect(), receipts.NODE_STOPS),
    (b"#!-syscheck restart", control.Syscheck(b"syscheck restart"), control.SYSCHECK_RESTART),
    (b"#!-fim_file dbsync no_data {}", control.Syscheck(b"fim_file dbsync no_data {}"), None),
    (b"#!-syscollector_ports dbsync no_data {}", control.DbSync(b"syscollector_ports dbsync no_data {}"), None),
    (b"#!-sca-dump:mail:1", control.ScaDump(b"sca-dump:mail:1"), control.encode_assessment_request("mail", is_first=True)),
    (f"#!-up file {MD5} merged.mg\n".encode(), control.FileBegin(MD5, "merged.mg"), control.encode_file_begin(MD5, "merged.mg")),
    (b"#!-close file ", control.FileEnd(), control.FILE_END),
    (b"#!-req 2f agent getstate", control.AgentRequest("2f", "agent", b"getstate"), control.encode_request("2f", "agent", b"getstate")),
    (b"#!-req 2f ack", control.RequestAck("2f"), control.encode_request("2f", "ack", None)),
    (b"#!-agent ack", control.UnknownControl(b"agent ack"), None),
]  # fmt: skip


@pytest.mark.parametrize(("message", "meaning", "encoded"), FROM_AGENT)
def test_control_messages_from_agents_decode_and_encode_as_in_the_samples(
    message: bytes, meaning: object, encoded: bytes | None
) -> None:
    assert control.is_control_message(message) and control.decode_from_agent(message) == meaning
    assert encoded in (None, message)


@pytest.mark.parametrize(("message", "meaning", "encoded"), FROM_MANAGER)
def test_control_messages_from_managers_decode_and_encode_as_in_the_samples(
    message: bytes, meaning: object, encoded: bytes | None
) -> None:
    assert control.is_control_message(message) and control.decode_from_manager(message) == meaning
    assert encoded in (None, message)


def test_each_kind_of_control_message_has_a_sample() -> None:
    assert {type(meaning) for _, meaning, _ in FROM_AGENT} == set(get_args(control.FromAgent))
    assert {type(meaning) for _, meaning, _ in FROM_MANAGER} == set(get_args(control.FromManager))


def test_each_wire_encoder_and_decoder_is_covered_by_a_test_that_needs_no_external_data() -> None:
    own_tests = "".join(
        text
        for path in Path(__file__).parent.glob("test_*.py")
        if "support" + ".reference" not in (text := path.read_text())
    )
    untested = [
        f"{path.stem}.{name}"
        for path in Path(inspect.getfile(wire)).parent.glob("*.py")
        for name in re.findall(r"^def ((?:en|de)code_\w+)", path.read_text(), re.MULTILINE)
        if not re.search(rf"\b{name}[(,]", own_tests)
    ]
    assert untested == []


@pytest.mark.parametrize(
    ("first_line", "expected"),
    [
        ("Microsoft Windows Server 2022 [Ver: 10.0.20348.7] |x86_64", {"os_name": "Microsoft Windows Server 2022", "os_platform": "windows", "os_major": "10", "os_minor": "0", "os_build": "20348.7", "os_arch": "x86_64"}),
        ("Linux |db |5.14 |#1 |i686 [SLES|sles: 15-SP5]", {"os_major": "15", "os_minor": "5", "os_codename": None}),
        ("Linux |db |6.9 |#1 |x86_64 [Arch Linux|arch: rolling]", {"os_version": "rolling", "os_major": None}),
        ("SunOS db 5.11 i86pc", {"os_uname": "SunOS db 5.11 i86pc", "os_name": None, "os_arch": "i86pc"}),
    ],
)  # fmt: skip
def test_operating_system_fields_are_parsed_from_a_keepalive(
    first_line: str, expected: dict[str, str | None]
) -> None:
    keepalive = decode_keepalive(f"{first_line} - Wazuh v4.9.2\nx merged.mg\nignored")
    assert {name: getattr(keepalive, name) for name in expected} == expected


EVENT = b"1:/var/log/mail.log:queue is empty"
CIPHERTEXTS = {
    CipherMethod.AES: "cb2a16dd128d7b32a3ace8c9acf61d35ef478dd9ad474639b1970429eda5265da9283a030b57dad3b256c43ead4914519b630099f3f48fbfcd8fa66b34b496b29e9dd557062b7a10c303f1608d0c299e8d8aa7f9d3a23c7298ed55cb0c5f2b845e0d5843e23a42299f08f1924f18dbfe",
    CipherMethod.BLOWFISH: "e8dae350137749b7d6864f7bb5bb088b060a77df762a8fea9d3707a4938b524e4d743750460bc6761e56e00538ccad95e103e07234e32b540c97dcbb28013128220c71a9afed00fc870f7d94f2c9c22ab62c9dc8d96c965e10fa8179fe177f1bd8eead36a7f9e7ee",
}  # fmt: skip
"""EVENT with the counters 7:19 and the random number 321. OpenSSL encrypted it, without Garrison."""


@pytest.mark.parametrize("method", CipherMethod)
def test_encrypted_message_equals_the_sample_ciphertext_and_decrypts_back(method: CipherMethod) -> None:
    key, envelope = agent_message.derive_channel_key(ENTRY), method.value + bytes.fromhex(CIPHERTEXTS[method])
    assert (
        agent_message.encrypt_envelope(EVENT, key, method, Counters(7, 19), 321, prefix="042")
        == b"!042!" + envelope
    )
    assert agent_message.classify_envelope(b"!042!" + envelope) == agent_message.ById("042", envelope)
    assert agent_message.classify_envelope(envelope) == agent_message.ByAddress(envelope)
    assert agent_message.decrypt_envelope(envelope, key) == agent_message.OpenedMessage(
        EVENT, method, Counters(7, 19), 321
    )


def with_checksum(body: bytes) -> bytes:
    return hashlib.md5(body).hexdigest().encode() + body


@pytest.mark.parametrize(
    ("plaintext", "log_number"),
    [
        (b"no padding", 1404),
        (b"!not compressed", 2202),
        (
            b"!"
            + zlib.compress(agent_message.add_checksum_and_counter_header(EVENT, Counters(7, 19), 321))[:-6],
            2202,
        ),
        (b"!" + zlib.compress(b"short"), 0),
        (
            b"!"
            + zlib.compress(
                agent_message.add_checksum_and_counter_header(EVENT, Counters(7, 19), 321) + b"more"
            ),
            1406,
        ),
        (b"!" + zlib.compress(with_checksum(b"003210000000007-0019-" + EVENT)), 1403),
        (b"!" + zlib.compress(with_checksum(b"00321000000000x:0019:" + EVENT)), 1403),
    ],
)
def test_corrupt_encrypted_message_is_rejected_with_the_wazuh_error_code(
    plaintext: bytes, log_number: int
) -> None:
    key, padding = agent_message.derive_channel_key(ENTRY), 16 - len(plaintext) % 16
    with pytest.raises(OpenFailure) as failure:
        agent_message.decrypt_envelope(
            b"#AES:" + key.encrypt_aes(plaintext + bytes([padding]) * padding), key
        )
    assert (failure.value.number, failure.value.wrong_key) == (log_number, log_number == 1404)


@pytest.mark.parametrize(
    ("envelope", "reason"),
    [
        (b"#DES:x", "no cipher tag"),
        (b"#AES:short", "not whole blocks"),
        (b"#AES:" + bytes(16), "padding is wrong"),
    ],
)
def test_an_envelope_that_cannot_be_decrypted_is_refused(envelope: bytes, reason: str) -> None:
    with pytest.raises(OpenFailure, match=reason):
        agent_message.decrypt_envelope(envelope, agent_message.derive_channel_key(ENTRY))


def test_a_frame_over_the_limit_is_refused_but_earlier_frames_are_kept() -> None:
    with pytest.raises(agent_frame.FrameTooBig) as refusal:
        agent_frame.FrameReader().feed(b"\x02\0\0\0ok" + b"\x01\0\x01\0")
    assert refusal.value.frames == [b"ok"]


def test_host_names_and_ip_addresses_are_normalized() -> None:
    assert names.host_name_to_agent_name("mail 7.example!") == "mail7.example"
    assert address.parse_registered_address("10.1.0.0/255.255.0.0") == "10.1.0.0/16"
    assert address.normalize_source_address("::ffff:10.0.0.7") == "10.0.0.7"


def test_message_counters_are_serialized_and_duplicate_or_older_counters_are_rejected() -> None:
    stored = counters.decode_counters("7:9997:2:")
    assert counters.encode_counters(stored.next()) == "8:1:"
    verdicts = [
        counters.classify_counters_for_replay(stored, Counters(*pair))
        for pair in ((8, 1), (7, 9997), (6, 9999))
    ]
    assert verdicts == [CounterVerdict.ACCEPT, CounterVerdict.DUPLICATE, CounterVerdict.OLDER]


def test_event_location_is_escaped_and_prefixed_with_agent_id_and_name() -> None:
    message, event = b"1:D|:\\a||b.log:at 10:00", event_line.WireEvent("1", b"D:\\a|b.log", b"at 10:00")
    assert event_line.decode_event(message) == event and event_line.encode_event(event) == message
    location = event_line.format_agent_location("042", "mail-7", "any", event.location)
    assert (
        event_line.encode_internal_event("1", location, event.text)
        == b"1:[042] (mail-7) any->D|:\\a||b.log:at 10:00"
    )
    assert event_line.extract_agent_id(location) == "042"


def test_sequence_number_prefix_is_split_from_an_event_message() -> None:
    assert receipts.split_sequence_number(b"#+00000000000000ff" + EVENT) == (
        receipts.encode_sequence_number(255),
        EVENT,
    )
    assert receipts.split_sequence_number(EVENT) == (b"", EVENT)


def test_an_encoded_active_response_failure_event_decodes_to_its_command_and_reason() -> None:
    text = b"ossec: Active response not carried out: 'block': no such program."
    assert response_order.encode_failure_event("block", "no such program") == b"1:wazuh-execd:" + text
    assert response_order.decode_failure_event(text) == ("block", "no such program")


def test_ping_is_recognized_and_pong_and_health_check_responses_have_the_expected_bytes() -> None:
    assert agent_message.classify_envelope(b"#ping") == agent_message.ClearPing()
    assert health_check.FRAMED_PONG == b"\x05\0\0\0#pong"
    assert [health_check.encode_haproxy_weight(accepts_traffic=wanted) for wanted in (True, False)] == [
        b"100%\n",
        b"0%\n",
    ]


def test_probe_response_yields_the_node_name_only_if_the_cluster_key_matches() -> None:
    probe = node_probe.encode_probe("key", bytes(12))
    answers = [node_probe.encode_probe_response(probe, key, "m1", b"n" * 12) for key in ("key", "other")]
    assert [node_probe.decode_probe_response(answer, probe, "key") for answer in answers] == ["m1", None]


def test_merging_groups_concatenates_agent_conf_and_the_last_group_wins_for_other_files() -> None:
    files = merged.merge_group_files(
        [("mail", {"agent.conf": b"a\n", "x.txt": b"1"}), ("eu", {"agent.conf": b"b\n", "x.txt": b"2"})]
    )
    bundle = (
        b"#ddbbd2ee\n!78 agent.conf\n<!-- Source file: mail/agent.conf -->\na\n<!-- Source file: eu/agent.conf -->\nb\n"
        b"!1 x.txt\n2"
    )
    assert merged.encode_bundle(merged.group_hash("mail,eu"), files.items()) == bundle
    assert merged.encode_bundle("mail", [(".hidden", b"x")]) == b"#mail\n"
    assert merged.decode_bundle(bundle) == list(files.items())


def test_a_key_file_keeps_removed_entries_and_their_ids() -> None:
    text = f"042 mail-7 any {ENTRY.key}\n050 !gone 10.0.0.0/8 abc\n"
    parsed = client_keys.decode_key_file(f"# comment\n{text}broken\n")
    assert (parsed.entries, parsed.highest_id, len(parsed.faults)) == ((ENTRY,), 50, 1)
    assert client_keys.encode_key_file(parsed.entries, parsed.removed) == text
    assert client_keys.decode_key_line(ENTRY.format_line()) == ENTRY
    assert ENTRY.key_hash() == "35c73f4d5d5accd5dc14ed7b872a3e8d0281b926"


decode_enrollment = partial(
    enroll_line.decode_request, password="pw", our_version="v4.14.7", allow_higher_versions=False
)


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ("", {}),
        (" V:'v4.14.9' G:'mail,eu' IP:'src' K:'ab'", {"version": "v4.14.9", "groups": ("mail", "eu"), "ip": "src", "key_hash": "ab"}),
        (" IP:'10.0.0.7'", {"ip": "10.0.0.7"}),
    ],
)  # fmt: skip
def test_enrollment_request_decodes_and_encodes_as_in_the_samples(
    fields: str, expected: dict[str, Any]
) -> None:
    line = f"OSSEC PASS: pw OSSEC A:'mail-7'{fields}\n".encode()
    request = enroll_line.EnrollRequest(name="mail-7", password="pw", **expected)
    assert decode_enrollment(line) == request and enroll_line.encode_request(request) == line


@pytest.mark.parametrize(
    ("rest", "reason"),
    [
        ("x OSSEC A:'mail-7'", "Invalid password"),
        (" HELLO", "Invalid request for new agent"),
        (" OSSEC A:'mail-7", "Invalid request for new agent"),
        (" OSSEC A:'.mail'", "Invalid agent name: .mail"),
        (" OSSEC A:'mail-7' V:'v4.15.0'", "Agent version must be lower or equal"),
        (" OSSEC A:'mail-7' V:'v4", "Unterminated version field"),
        (" OSSEC A:'mail-7' IP:'10.0.0'", "Invalid IP: 10.0.0"),
        (" OSSEC A:'mail-7' G:''", "Empty Group"),
        (" OSSEC A:'mail-7' G:'a, b'", "white spaces are not allowed"),
        (" OSSEC A:'mail-7' G:'a,,b'", "consecutive ',' are not allowed"),
        (" OSSEC A:'mail-7' G:'a*'", "are prohibited"),
        (" OSSEC A:'mail-7' G:'a,'", "cannot start or end with ','"),
        (" OSSEC A:'mail-7' G:'a=b'", "Invalid group name: a=b"),
        pytest.param(f" OSSEC A:'mail-7' G:'{'g' * 256}'", " group is too large", id="long group"),
        pytest.param(f" OSSEC A:'mail-7' G:'{'g,' * 33_000}g'", "multigroup is too large", id="long list"),
    ],
)
def test_an_invalid_enrollment_request_is_rejected_with_its_reason(rest: str, reason: str) -> None:
    with pytest.raises(names.EnrollRefusal) as refusal:
        decode_enrollment(f"OSSEC PASS: pw{rest}\n".encode())
    assert reason in refusal.value.text


def test_encoded_enrollment_replies_decode_to_the_agent_key_or_the_error_text() -> None:
    success, error = f"OSSEC K:'042 mail-7 any {ENTRY.key}'".encode(), b"ERROR: No. Unable to add agent"
    assert (enroll_line.encode_success_reply(ENTRY), enroll_line.encode_refusal("No")) == (success, error)
    replies = [enroll_line.decode_reply(part) for part in (success, error, b"other")]
    assert replies == [ENTRY, enroll_line.EnrollmentError(text="No. Unable to add agent"), None]


@pytest.mark.parametrize(
    "key", ["042 mail-7 any", "x mail-7 any ab", "042 mail-7 nowhere ab", "042 mail-7 any a/b"]
)
def test_an_enrollment_reply_with_an_invalid_key_is_refused(key: str) -> None:
    with pytest.raises(PeerError):
        enroll_line.decode_reply(f"OSSEC K:'{key}'".encode())


def test_only_a_late_event_carries_an_age_and_an_invalid_age_is_no_age() -> None:
    ages = [receipts.encode_age(age_s) for age_s in (-5, 0.9, 240, 1e9)]
    assert ages == [b"", b"", b"#@0003a980", b"#@ffffffff"]
    assert split_age(b"#@0003a980" + EVENT) == (240.0, EVENT)
    assert split_age(b"#@-003a980" + EVENT) == (0.0, b"#@-003a980" + EVENT)


def test_a_batch_has_the_documented_bytes() -> None:
    batch = receipts.Batch(0x2A, 240.0, [b"1:a:x", b"1:b:yz"])
    message = b"#*000000000000002a0003a980" + bytes.fromhex("02000000 05000000 06000000") + b"1:a:x1:b:yz"
    assert receipts.encode_batch(batch) == message
    assert decode_batch(message, 32) == batch
