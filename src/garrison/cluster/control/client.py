"""Calls a running node through its control socket. The question and the answer are one JSON line each.

    {"command": "nodes", "arguments": {"names": []}}      ->  {"data": [...]}
                                                           or  {"error": {"code": 1730, "message": "..."}}

Every question has a time limit, so that no tool hangs.
"""

from __future__ import annotations

import argparse
import json
import os
import socket
from dataclasses import fields, is_dataclass, replace
from pathlib import Path
from typing import Annotated, Any

from msgspec import Struct, field
from msgspec.structs import asdict

from garrison.cluster.control.context_store import load_contexts
from garrison.core.errors import GarrisonError, PeerError, Refused
from garrison.core.log import printable
from garrison.core.rpc import (
    TABLE,
    A,
    Document,
    Request,
    SignedRequest,
    Via,
    answer_type,
    convert,
    decode,
    encode,
    rpc,
    text_limit,
    to_json_values,
)
from garrison.core.unix_path import short_socket_path

SOCKET = "queue/sockets/control"
PACKAGED_HOMES = (Path("/var/lib/garrison"), Path("/var/lib/garrison-agent"))
MAX_ANSWER_BYTES = 256 * 1024 * 1024
"""One answer of a node, such as the agents of a very large cluster."""


class NotRunning(GarrisonError):
    """No node runs in this home folder."""


class ToolRequest(Struct, frozen=True):
    """The line of a tool: the name of a question, and its members."""

    command: str
    arguments: Document = field(default_factory=dict)


class ToolRefusal(Struct, frozen=True):
    """An error with its number in the stock API."""

    code: int
    message: str


class ToolReply(Struct, omit_defaults=True, frozen=True):
    """The line of the node: the answer, or an error."""

    data: Any = None
    error: ToolRefusal | None = None


@rpc("call_api", Via.SOCKET)
class CallApi(SignedRequest[tuple[int, Any]], frozen=True):
    """Return status and JSON body of an operation of the node's API. `target` is the encoded path with its query."""

    method: Annotated[str, text_limit(8)]
    target: Annotated[str, text_limit(65536)]
    body: Document | None = None


def find_home(argument: str | None = None) -> Path:
    """Return the home folder: `--home`, GARRISON_HOME, the current context, the current folder, or a package's."""
    if argument:
        return Path(argument).resolve()
    if home := os.environ.get("GARRISON_HOME"):
        return Path(home).resolve()
    if (stored := load_contexts()).current:
        # With a remote context, a command on files must not reach the package's node unasked.
        return Path(stored.named(stored.current).home or Path.cwd())
    if os.access("etc/ossec.conf", os.F_OK, effective_ids=True):
        return Path.cwd()
    return next(filter(Path.is_dir, PACKAGED_HOMES), Path.cwd())


def call_control_socket(home: Path, request: Request[A], *, timeout_s: float = 20.0) -> A:
    """Return the node's answer. `Refused` has the code and message of an error; `NotRunning` means no answer."""
    data = exchange(home, TABLE[type(request)].name, to_json_values(request), timeout_s=timeout_s)
    return validate_response(data, answer_type(request))


def validate_response(data: object, kind: type[A]) -> A:
    """Return plain data as `kind`, without terminal codes; `Refused` when it does not fit."""
    try:
        answer: A = _strip_terminal_codes(convert(data, kind))
    except PeerError as error:
        raise Refused(f"the node sent an invalid answer: {error.reason}", 1000) from error
    return answer


def exchange(
    home: Path, command: str, arguments: dict[str, Any] | None = None, *, timeout_s: float = 20.0
) -> Any:
    """Send one line and return the plain data of the answer, with the errors of `ask`."""
    question = encode(ToolRequest(command, arguments or {})) + b"\n"
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as link:
            link.settimeout(timeout_s)
            with short_socket_path(home / SOCKET) as name:
                link.connect(name)
            link.sendall(question)
            answer = _read_line(link)
    except TimeoutError as error:
        raise Refused(f"the node did not answer within {timeout_s:g} s", 3021) from error
    except OSError as error:
        raise NotRunning(_explain_connection_error(home, error)) from error
    return _decode_response_data(answer)


def _explain_connection_error(home: Path, error: OSError) -> str:
    if isinstance(error, PermissionError):
        return f"{home / SOCKET}: {error.strerror}: ask as the user of the node, or as root"
    if not (home / "etc/ossec.conf").exists():
        return f"{home} is not a home folder of a node: give --home, or set GARRISON_HOME, or see garrison help context"
    return f"the node of {home} does not run here: {home}/bin/garrison-control start"


def _read_line(link: socket.socket) -> bytes:
    parts: list[bytes] = []
    size = 0
    while part := link.recv(1 << 16):
        parts.append(part)
        size += len(part)
        if part.endswith(b"\n") or size > MAX_ANSWER_BYTES:
            break
    return b"".join(parts)


def _decode_response_data(answer: bytes) -> Any:
    try:
        reply = decode(answer, ToolReply)
    except PeerError as error:
        raise NotRunning("the node closed the connection without an answer") from error
    if reply.error is not None:
        raise Refused(_strip_terminal_codes(reply.error.message), reply.error.code)
    return reply.data


def _strip_terminal_codes(value: Any) -> Any:
    """Return the answer without terminal codes. Agents and other nodes wrote parts of its texts, and tools print
    them."""
    if isinstance(value, str):
        return printable(value, None, keeps="\n\t")
    if isinstance(value, list | tuple):
        return type(value)(map(_strip_terminal_codes, value))
    if isinstance(value, Struct):
        return type(value)(**{name: _strip_terminal_codes(member) for name, member in asdict(value).items()})
    if is_dataclass(type(value)):
        return replace(
            value,
            **{
                member_field.name: _strip_terminal_codes(getattr(value, member_field.name))
                for member_field in fields(value)
            },
        )
    if isinstance(value, dict):
        return {_strip_terminal_codes(name): _strip_terminal_codes(member) for name, member in value.items()}
    return value


def add_home_option(parser: argparse.ArgumentParser) -> None:
    """Add the option `--home` to a tool that calls a node."""
    parser.add_argument("--home", help="home folder of a running node (default: GARRISON_HOME)")


def print_json(answer: object) -> None:
    """Print an answer for the option `--json`."""
    print(json.dumps(to_json_values(answer), indent=2))
