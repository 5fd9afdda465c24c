"""Serves commands to the tools on this host through a Unix socket. Each connection has one JSON line in each direction.

Only accounts that may enter the home folder reach the socket (mode 0660). Size and time of a question are limited. The
commands are a fixed table, and each command checks its own arguments.
"""

from __future__ import annotations

import asyncio
import json
import logging
import os
import pwd
import socket
import struct
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import Any, Protocol, runtime_checkable

import orjson

from garrison.fabric.dispatcher import Dispatcher
from garrison.ground.errors import EngineAway, EngineLost, FabricError, GarrisonError, Refused
from garrison.ground.log import printable
from garrison.ground.questions import Question, plain, read_question
from garrison.ground.tasks import Stop
from garrison.ground.unix_path import short_socket_path

log = logging.getLogger(__name__)

MAX_QUESTION_BYTES = 512 * 1024
"""Halved, a large pushed configuration is refused; doubled, each open connection may use more memory."""

QUESTION_WITHIN_S = 10.0
"""Halved, a tool on a busy host is cut off; doubled, a silent connection stays open for longer."""

CALLER = "asked_by"
"""Argument with the account of the caller. The server overwrites any value that the question has there."""

Command = Callable[[Mapping[str, Any]], Awaitable[Any]]


@runtime_checkable
class CommandSet(Protocol):
    """The commands of one topic."""

    def table(self) -> Mapping[str, Command]:
        """Return the commands for tools on this host, by name."""
        ...

    def serve_nodes(self) -> None:
        """Register the commands that other nodes may call."""
        ...


class ControlServer:
    """Serves `commands` on a Unix socket in the home folder."""

    def __init__(self, path: Path, commands: Mapping[str, Command]) -> None:
        self._path = path
        self._commands = commands

    async def run(self, stop: Stop) -> None:
        """Listen until `stop`, then remove the socket file."""
        self._path.parent.mkdir(parents=True, exist_ok=True)
        self._path.unlink(missing_ok=True)
        server = await self._listen()
        try:
            async with server:
                await stop.wait()
        finally:
            self._path.unlink(missing_ok=True)

    async def _listen(self) -> asyncio.Server:
        mask = os.umask(0o117)
        try:
            with short_socket_path(self._path) as name:
                return await asyncio.start_unix_server(self._serve, name, limit=MAX_QUESTION_BYTES)
        finally:
            os.umask(mask)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(QUESTION_WITHIN_S):
                question = await reader.readline()
            writer.write(await answer(question, self._commands, who=_who(writer)))
            await writer.drain()
        except (TimeoutError, ValueError, ConnectionError) as error:
            log.debug("control connection ended: %s", error)
        finally:
            writer.close()


def _who(writer: asyncio.StreamWriter) -> str:
    """Return the caller's account, as the kernel reports it."""
    peer = writer.get_extra_info("socket")
    try:
        credentials = peer.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
        _, uid, _ = struct.unpack("3i", credentials)
    except (AttributeError, OSError):
        return "?"
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"uid {uid}"


async def answer(question: bytes, commands: Mapping[str, Command], *, who: str = "?") -> bytes:
    """Return the line that answers `question`: `{"data": ...}` or `{"error": {"code", "message"}}`."""
    try:
        name, arguments = decode_question(question)
        command = commands.get(name)
        if command is None:
            raise Refused(f"unknown command '{printable(name, 40)}'", 1000)
        outcome: dict[str, Any] = {"data": await command({**arguments, CALLER: who})}
    except Refused as error:
        outcome = {"error": {"code": error.code, "message": error.message}}
    except EngineLost as error:
        outcome = {"error": {"code": 3023, "message": str(error)}}
    except EngineAway as error:
        text = f"The cluster engine is away: {error}. See garrison cluster status"
        outcome = {"error": {"code": 3023, "message": text}}
    except FabricError as error:
        outcome = {"error": {"code": 3018, "message": f"Error sending request: {error}"}}
    except GarrisonError as error:
        outcome = {"error": {"code": 1000, "message": str(error)}}
    return encode_outcome(outcome) + b"\n"


def encode_outcome(outcome: Mapping[str, Any]) -> bytes:
    """Return the outcome as JSON. This encoder writes a list of 100,000 agents ten times faster than the standard
    one."""
    try:
        return orjson.dumps(outcome)
    except TypeError:  # a text that UTF-8 cannot represent
        return json.dumps(outcome, separators=(",", ":")).encode()


def decode_question(question: bytes) -> tuple[str, Mapping[str, Any]]:
    """Return the command and its arguments; `Refused` for an invalid question."""
    try:
        fields = json.loads(question)
    except ValueError as error:
        raise Refused("the question is not JSON", 1000) from error
    if not isinstance(fields, dict) or not isinstance(fields.get("command"), str):
        raise Refused("the question has no command", 1000)
    arguments = fields.get("arguments", {})
    if not isinstance(arguments, dict):
        raise Refused("arguments are not an object", 1000)
    return fields["command"], arguments


def as_command(dispatcher: Dispatcher, kind: type[Question[Any]]) -> Command:
    """Return the command that answers a typed question."""

    async def command(given: Mapping[str, Any]) -> Any:
        return plain(await dispatcher.run(read_question(dict(given), kind), given[CALLER]))

    return command
