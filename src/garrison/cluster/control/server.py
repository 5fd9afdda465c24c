"""Serves commands to the tools on this host through a Unix socket. Each connection has one JSON line in each direction.

Only accounts that may enter the home folder reach the socket (mode 0660). Size and time of a question are limited. Each
question is decoded by the type in its row.
"""

from __future__ import annotations

import asyncio
import logging
import os
import pwd
import socket
import struct
from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import Any

from garrison.cluster.control.client import ToolRefusal, ToolReply, ToolRequest
from garrison.core.errors import (
    ClusterDataLost,
    ClusterUnavailable,
    CoordinationError,
    GarrisonError,
    Refused,
)
from garrison.core.log import printable
from garrison.core.rpc import Request, decode_request, encode
from garrison.core.tasks import Stop
from garrison.core.unix_path import short_socket_path

log = logging.getLogger(__name__)

MAX_QUESTION_BYTES = 512 * 1024
"""One request of a tool, such as a pushed configuration."""

QUESTION_WITHIN_S = 10.0
"""Time for a tool to send its request."""


RunCommand = Callable[[Request[Any], str], Awaitable[Any]]
"""Returns the answer to a question of an account."""


class ControlServer:
    """Serves the questions of `kinds`, by name, on a Unix socket in the home folder."""

    def __init__(self, path: Path, kinds: Mapping[str, type[Request[Any]]], run: RunCommand) -> None:
        self._path = path
        self._kinds = kinds
        self._run = run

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
                return await asyncio.start_unix_server(self._serve_connection, name, limit=MAX_QUESTION_BYTES)
        finally:
            os.umask(mask)

    async def _serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(QUESTION_WITHIN_S):
                question = await reader.readline()
            writer.write(await self.answer(question, _get_peer_account(writer)))
            await writer.drain()
        except (TimeoutError, ValueError, ConnectionError) as error:
            log.debug("control connection ended: %s", error)
        finally:
            writer.close()

    async def answer(self, line: bytes, who: str) -> bytes:
        """Return the line that answers a line of the account `who`."""
        try:
            request = decode_request(line, ToolRequest)
            if request.command not in self._kinds:
                raise Refused(f"unknown command '{printable(request.command, 40)}'", 1000)
            question = decode_request(request.arguments, self._kinds[request.command])
            reply = ToolReply(data=await self._run(question, who))
        except GarrisonError as error:
            reply = ToolReply(error=_to_tool_refusal(error))
        return encode(reply) + b"\n"


def _get_peer_account(writer: asyncio.StreamWriter) -> str:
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


def _to_tool_refusal(error: GarrisonError) -> ToolRefusal:
    match error:
        case Refused():
            return ToolRefusal(error.code, error.message)
        case ClusterDataLost():
            return ToolRefusal(3023, str(error))
        case ClusterUnavailable():
            return ToolRefusal(3023, f"The cluster engine is away: {error}. See garrison cluster status")
        case CoordinationError():
            return ToolRefusal(3018, f"Error sending request: {error}")
    return ToolRefusal(1000, str(error))
