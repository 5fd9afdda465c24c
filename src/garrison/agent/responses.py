"""Parses active-response requests, finds the program that each one names, and builds that program's input. Pure.

    #!-execd {"version":1,"origin":{…},"command":"firewall-drop600","parameters":{"extra_args":[],"alert":{…}}} …

The command must be listed in etc/shared/ar.conf (`NAME - EXECUTABLE - TIMEOUT`), or be `!EXECUTABLE`; the
executable is a plain name in active-response/bin, or in ar.conf a path below it. It is started without a
shell and without arguments; the request goes to its standard input as one JSON line.
`restart-wazuh0` and similar commands restart the agent itself, and `BUILTIN_RESPONSES` need no program.
Source: docs/protocol/agent-channel.md 6.3, 7.2.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from garrison.core.decoding import guard_depth, load_json
from garrison.core.errors import GarrisonError

BUILTIN_RESPONSES = frozenset({"firewall-drop", "host-deny", "disable-account"})
"""The executables that the agent carries out itself, unless active-response/bin has a file of that name."""

_EXECUTABLE = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]{0,99}")
RESTART_RESPONSES = frozenset({"restart-wazuh0", "restart-ossec0", "restart-wazuh"})


class ResponseFailed(GarrisonError):
    """A built-in response was refused or failed. The manager gets the message as the reason."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ResponseEntry:
    """One line of ar.conf: an active response's name, executable and timeout."""

    name: str
    executable: str
    timeout_s: int


def parse_ar_conf(text: str) -> list[ResponseEntry]:
    """Return the active responses that an ar.conf file lists, in order. Invalid lines are ignored."""
    entries = []
    for line in text.splitlines():
        parts = line.strip().split(" - ")
        if len(parts) != 3 or not is_safe_executable_path(parts[1]):
            continue
        if parts[2].isascii() and parts[2].isdigit() and len(parts[2]) <= 9:
            timeout_s = int(parts[2])
            entries.append(ResponseEntry(name=parts[0], executable=parts[1], timeout_s=timeout_s))
    return entries


def is_safe_executable_path(path: str) -> bool:
    """Return True if `path` is allowed in ar.conf: a relative path of plain names, which stays below
    active-response/bin.
    """
    return all(map(is_plain_executable_name, path.removeprefix("./").split("/")))


def format_program_path(executable: str) -> str:
    """Return the path of a program, relative to the home folder."""
    return f"active-response/bin/{executable}"


def is_plain_executable_name(name: str) -> bool:
    """True when `name` is the bare name of a file, so that it cannot leave active-response/bin."""
    return _EXECUTABLE.fullmatch(name) is not None and ".." not in name


@dataclass(frozen=True, slots=True, kw_only=True)
class ResponseRequest:
    """A validated active-response request from the manager: the whole JSON object, and its command."""

    value: Mapping[str, Any]
    command: str

    @property
    def is_restart(self) -> bool:
        """True if the request restarts the agent itself."""
        return self.command in RESTART_RESPONSES

    @property
    def alert(self) -> object:
        """The alert of the order, unchecked."""
        return self.value["parameters"].get("alert")


def decode_active_response(payload: bytes) -> ResponseRequest | None:
    """Decode the manager's JSON active-response request, or return None if it is invalid.

    Text after the closing brace is ignored.

    The plain-text request format of agents before Wazuh 4.2 is not accepted.
    """
    try:
        value, _ = guard_depth(json.JSONDecoder().raw_decode)(payload.decode("utf-8", "replace").lstrip())
    except ValueError:
        return None
    if not isinstance(value, dict) or value.get("version") != 1:
        return None
    command, parameters = value.get("command"), value.get("parameters")
    if not isinstance(command, str) or not command or not isinstance(parameters, dict):
        return None
    origin = value.get("origin", {})
    return ResponseRequest(value=value, command=command) if isinstance(origin, dict) else None


def find_candidate_programs(
    request: ResponseRequest, ar_conf_entries: Sequence[ResponseEntry]
) -> list[ResponseEntry]:
    """Return the ar.conf entries that could run this request, preferred ones first.

    The list is empty if the command is not allowed.
    """
    if request.command.startswith("!"):
        name = request.command[1:]
        return (
            [ResponseEntry(name=request.command, executable=name, timeout_s=0)]
            if is_plain_executable_name(name)
            else []
        )
    return [entry for entry in ar_conf_entries if entry.name == request.command]


def encode_program_input(request: ResponseRequest, command: str, program: str) -> bytes:
    """Encode the JSON line for an active-response program's standard input.

    `command` is add, continue, abort or delete.
    """
    origin = request.value.get("origin", {})
    parameters = request.value["parameters"]
    value = {
        "version": 1,
        "origin": {"name": origin.get("name", ""), "module": "wazuh-execd"},
        "command": command,
        "parameters": {
            "extra_args": parameters.get("extra_args", []),
            "alert": parameters.get("alert", {}),
            "program": program,
        },
    }
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "replace") + b"\n"


def decode_check_keys(line: bytes) -> tuple[str, ...] | None:
    """Return the keys in a program's `check_keys` message, which identify an active response.

    Returns None for any other line.
    """
    try:
        value = load_json(line)
    except ValueError:
        return None
    if not isinstance(value, dict) or value.get("command") != "check_keys":
        return None
    parameters = value.get("parameters")
    keys = parameters.get("keys") if isinstance(parameters, dict) else None
    if not isinstance(keys, list) or not all(isinstance(key, str) for key in keys):
        return None
    return tuple(keys)
