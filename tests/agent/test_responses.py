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
    decode_keys,
    decode_order,
    decode_table,
    find_candidates,
    is_plain_executable,
    program_input,
)
from garrison.config.sections.checks import is_executable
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
    decoded = decode_order(json.dumps(value).encode())
    assert decoded is not None
    return decoded


def test_the_response_table_is_parsed_into_entries() -> None:
    table = decode_table(TABLE)
    assert [entry.name for entry in table] == [
        "restart-ossec0",
        "restart-wazuh0",
        "firewall-drop600",
        "firewall-drop600",
        "huge1",
    ]
    assert table[2] == ResponseEntry(name="firewall-drop600", executable="firewall-drop", timeout_s=600)
    assert table[-1].timeout_s > 7 * 24 * 3600


def test_a_command_resolves_only_to_allowed_programs() -> None:
    table = decode_table(TABLE)
    found = [entry.executable for entry in find_candidates(order("firewall-drop600"), table)]
    assert found == ["firewall-drop", "firewall-drop.exe"]
    assert find_candidates(order("firewall-drop"), table) == []
    assert find_candidates(order("evil5"), table) == []
    assert [entry.executable for entry in find_candidates(order("!script.sh"), table)] == ["script.sh"]
    assert find_candidates(order("!../script.sh"), table) == []
    assert find_candidates(order("!/bin/sh"), table) == []


@pytest.mark.parametrize("command", ["restart-wazuh0", "restart-ossec0", "restart-wazuh"])
def test_restart_commands_are_recognized(command: str) -> None:
    assert order(command).is_restart


def test_text_behind_the_object_is_ignored() -> None:
    payload = b'{"version":1,"origin":{},"command":"restart-wazuh0","parameters":{}} - null (from_the_server)'
    decoded = decode_order(payload)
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
def test_invalid_commands_are_refused(payload: bytes) -> None:
    assert decode_order(payload) is None


def test_the_program_gets_the_input_of_a_stock_agent() -> None:
    recorded = vectors("captures/orders-tcp.json")["active_response_program_stdin"]
    asked = order("demo-block15", extra_args=[], alert={"data": {"srcip": "203.0.113.7"}})
    asked = ResponseRequest(
        value={**asked.value, "origin": {"name": "", "module": ""}}, command=asked.command
    )
    for command, line in zip(("add", "continue"), recorded[:2], strict=True):
        told = program_input(asked, command, "active-response/bin/demo-block")
        assert told == line.encode() + b"\n"


def test_keys_are_decoded_only_from_a_valid_message() -> None:
    line = b'{"version":1,"origin":{"name":"x","module":"ar"},"command":"check_keys","parameters":{"keys":["a","b"]}}'
    assert decode_keys(line) == ("a", "b")
    for other in (
        b"",
        b"[]",
        b'{"command":"check_keys"}',
        line.replace(b'"b"', b"1"),
        line.replace(b"check", b"x"),
    ):
        assert decode_keys(other) is None


@pytest.mark.parametrize(("check", "separators"), [(is_plain_executable, ""), (is_executable, "/\\")])
def test_an_executable_is_a_plain_name(check: Callable[[str], bool], separators: str) -> None:
    """Each character is tried before, inside and after a name, for the manager's check and the agent's."""
    letters = set(string.ascii_letters + string.digits + "_")
    for char in map(chr, range(0x250)):
        assert check(f"{char}sh") is (char in letters), char
        assert check(f"s{char}h") is (char in letters | {".", "-", *separators}), char
        assert check(f"sh{char}") is (char in letters | {".", "-"}), char
    assert not check("") and not check("..") and not check("a..b") and not check("a" * 101)


@given(st.binary(max_size=200))
def test_any_payload_decodes_to_a_command_or_none(payload: bytes) -> None:
    decode_order(payload)
    decode_keys(payload)
    decode_table(payload.decode("latin-1"))


def test_the_table_may_name_a_program_in_a_folder_below_its_own() -> None:
    table = decode_table("a0 - own/block.sh - 0\nb0 - own/../block.sh - 0\nc0 - /own/block.sh - 0\n")
    assert [entry.executable for entry in table] == ["own/block.sh"]
