"""The program that an order names is a bare file name of one folder, which ar.conf allows."""

from __future__ import annotations

import json
import string
from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.agent.responses import (
    ResponseEntry,
    ResponseRequest,
    decode_active_response,
    decode_check_keys,
    encode_program_input,
    find_candidate_programs,
    is_plain_executable_name,
    parse_ar_conf,
)
from garrison.config.sections.checks import is_valid_executable_path
from tests.support.reference import vectors

TABLE = """restart-ossec0 - restart-ossec.sh - 0
restart-wazuh0 - restart-wazuh - 0
firewall-drop600 - firewall-drop - 600
firewall-drop600 - firewall-drop.exe - 600
evil5 - ../../bin/sh - 5
odd - x - y
root0 - /sh - 0
cut -
huge1 - huge - 999999999
"""


def order(command: str, **parameters: object) -> ResponseRequest:
    value = {
        "version": 1,
        "origin": {"name": "n", "module": "m"},
        "command": command,
        "parameters": parameters,
    }
    decoded = decode_active_response(json.dumps(value).encode())
    assert decoded is not None
    return decoded


def test_ar_conf_lines_are_parsed_into_command_name_executable_and_timeout() -> None:
    table = parse_ar_conf(TABLE)
    assert [entry.name for entry in table] == [
        "restart-ossec0",
        "restart-wazuh0",
        "firewall-drop600",
        "firewall-drop600",
        "huge1",
    ]
    assert table[2] == ResponseEntry(name="firewall-drop600", executable="firewall-drop", timeout_s=600)
    assert table[-1].timeout_s > 7 * 24 * 3600


def test_an_active_response_command_resolves_only_to_an_ar_conf_entry_or_a_safe_script_name() -> None:
    table = parse_ar_conf(TABLE)
    found = [entry.executable for entry in find_candidate_programs(order("firewall-drop600"), table)]
    assert found == ["firewall-drop", "firewall-drop.exe"]
    assert find_candidate_programs(order("firewall-drop"), table) == []
    assert find_candidate_programs(order("evil5"), table) == []
    assert [entry.executable for entry in find_candidate_programs(order("!script.sh"), table)] == [
        "script.sh"
    ]
    assert find_candidate_programs(order("!../script.sh"), table) == []
    assert find_candidate_programs(order("!/bin/sh"), table) == []


@pytest.mark.parametrize("command", ["restart-wazuh0", "restart-ossec0", "restart-wazuh"])
def test_agent_restart_command_names_are_classified_as_restart_requests(command: str) -> None:
    assert order(command).is_restart


def test_text_after_the_json_of_an_active_response_command_is_ignored() -> None:
    payload = b'{"version":1,"origin":{},"command":"restart-wazuh0","parameters":{}} - null (from_the_server)'
    decoded = decode_active_response(payload)
    assert decoded is not None
    assert decoded.is_restart


@pytest.mark.parametrize(
    "payload",
    [
        b"",
        b"restart-ossec0 - null (from_the_server) (no_rule_id)",
        b"[]",
        b"{}",
        b'{"version":2,"command":"x","parameters":{}}',
        b'{"version":1,"command":5,"parameters":{}}',
        b'{"version":1,"command":"x","parameters":[]}',
        b'{"version":1,"command":"x","parameters":{},"origin":[]}',
        b"[" * 100_000,
    ],
)
def test_decoding_a_malformed_active_response_command_returns_none(payload: bytes) -> None:
    assert decode_active_response(payload) is None


def test_an_active_response_script_gets_the_same_stdin_as_from_a_wazuh_agent() -> None:
    recorded = vectors("captures/orders-tcp.json")["active_response_program_stdin"]
    asked = order("demo-block15", extra_args=[], alert={"data": {"srcip": "203.0.113.7"}})
    asked = ResponseRequest(
        value={**asked.value, "origin": {"name": "", "module": ""}}, command=asked.command
    )
    for command, line in zip(("add", "continue"), recorded[:2], strict=True):
        told = encode_program_input(asked, command, "active-response/bin/demo-block")
        assert told == line.encode() + b"\n"


def test_active_response_keys_are_decoded_only_from_a_valid_check_keys_message() -> None:
    line = b'{"version":1,"origin":{"name":"x","module":"ar"},"command":"check_keys","parameters":{"keys":["a","b"]}}'
    assert decode_check_keys(line) == ("a", "b")
    for other in (
        b"",
        b"[]",
        b'{"command":"check_keys"}',
        line.replace(b'"b"', b"1"),
        line.replace(b"check", b"x"),
    ):
        assert decode_check_keys(other) is None


@pytest.mark.parametrize(
    ("check", "separators"), [(is_plain_executable_name, ""), (is_valid_executable_path, "/\\")]
)
def test_an_executable_name_with_unsafe_characters_or_path_traversal_is_rejected(
    check: Callable[[str], bool], separators: str
) -> None:
    """Each character is tried before, inside and after a name, for the manager's check and the agent's."""
    letters = set(string.ascii_letters + string.digits + "_")
    for char in map(chr, range(0x250)):
        assert check(f"{char}sh") is (char in letters), char
        assert check(f"s{char}h") is (char in letters | {".", "-", *separators}), char
        assert check(f"sh{char}") is (char in letters | {".", "-"}), char
    assert not check("") and not check("..") and not check("a..b") and not check("a" * 101)


@given(st.binary(max_size=200))
def test_active_response_parsers_never_raise_on_arbitrary_bytes(payload: bytes) -> None:
    decode_active_response(payload)
    decode_check_keys(payload)
    parse_ar_conf(payload.decode("latin-1"))


def test_ar_conf_accepts_a_script_in_a_subfolder_but_no_absolute_or_parent_path() -> None:
    table = parse_ar_conf("a0 - own/block.sh - 0\nb0 - own/../block.sh - 0\nc0 - /own/block.sh - 0\n")
    assert [entry.executable for entry in table] == ["own/block.sh"]
