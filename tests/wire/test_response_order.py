"""Active responses in the forms for agents of each version."""

from __future__ import annotations

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.agent.responses import decode_active_response, parse_ar_conf
from garrison.wire.response_order import (
    ResponseSubject,
    encode_json_command,
    encode_legacy_command,
    format_ar_conf,
    select_payload_for_version,
)

FIXED = """restart-ossec0 - restart-ossec.sh - 0
restart-ossec0 - restart-ossec.cmd - 0
restart-wazuh0 - restart-ossec.sh - 0
restart-wazuh0 - restart-ossec.cmd - 0
restart-wazuh0 - restart-wazuh - 0
restart-wazuh0 - restart-wazuh.exe - 0
"""


def test_generated_ar_conf_starts_with_the_restart_commands_and_has_no_duplicate_lines() -> None:
    assert format_ar_conf() == FIXED
    drop = ("firewall-drop600", "firewall-drop", 600)
    text = format_ar_conf([drop, ("off0", "off.sh", 0), drop])
    assert text == FIXED + "firewall-drop600 - firewall-drop - 600\noff0 - off.sh - 0\n"
    last = parse_ar_conf(text)[-2]
    assert (last.name, last.executable, last.timeout_s) == drop


def test_a_command_is_encoded_as_one_compact_json_object() -> None:
    alert = b'{"rule":{"id":"5712"},"full_log":"\xc3\xa9"}'
    order = encode_json_command("node01", "firewall-drop600", ("a", 'b"c'), alert)
    assert order == (
        b'{"version":1,"origin":{"name":"node01","module":"wazuh-analysisd"},"command":"firewall-drop600",'
        b'"parameters":{"extra_args":["a","b\\"c"],"alert":{"rule":{"id":"5712"},"full_log":"\xc3\xa9"}}}'
    )
    read = decode_active_response(order)
    assert read is not None and read.command == "firewall-drop600"


def test_the_legacy_active_response_format_has_a_dash_for_each_missing_field() -> None:
    subject = ResponseSubject(
        address=b"1.2.3.4", alert_id=b"1795576979.4532", rule_id=5712, location=b"/var/log/auth.log"
    )
    old = encode_legacy_command("firewall-drop600", (), subject)
    assert old == b"firewall-drop600 - 1.2.3.4 1795576979.4532 5712 /var/log/auth.log - -"


@given(st.binary(), st.binary(), st.binary())
def test_log_content_cannot_inject_arguments_into_the_legacy_format(
    user: bytes, location: bytes, file: bytes
) -> None:
    old = encode_legacy_command(
        "x0", ("a b",), ResponseSubject(user=user, location=location, file=file, rule_id=1)
    )
    assert len(old.split(b" ")) == 8 == len(old.split())
    assert not set(old) & set(b"`$;|&<'\"\\\n*?!")


@pytest.mark.parametrize(
    "version, expected",
    [
        ("Wazuh v4.14.7", '{"a":"it\'s $5!`"}'),
        ("v4.2.5", '{"a":"it\'s $5!`"}'),
        ("v4.2.4", r'{"a":"it\\x27s \\x245\\x21\\x60"}'),
        ("v4.2.0", r'{"a":"it\\x27s \\x245\\x21\\x60"}'),
        ("v4.1.5", "old"),
        ("Wazuh v3.13.1", "old"),
        (None, None),
        ("", None),
    ],
)
def test_the_agent_version_selects_the_json_or_legacy_active_response_format(
    version: str | None, expected: str | None
) -> None:
    found = select_payload_for_version(version, b'{"a":"it\'s $5!`"}', b"old")
    assert found == (None if expected is None else expected.encode())
    if found not in (None, b"old"):
        assert json.loads(found or b"")
