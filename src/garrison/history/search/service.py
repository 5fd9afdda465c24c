"""Runs searches on this node: one child process for each request, a few at a time, with limits on time and reply size.

The first request starts a process with all imports, which forks the children (see `search_process`). It exits after some
time without requests.
"""

from __future__ import annotations

import asyncio
import logging
import os
import secrets
import signal
import socket
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from garrison.core.errors import CoordinationError, PeerError, Refused
from garrison.core.process import Channel, ChildProcess, spawn
from garrison.core.tasks import Stop
from garrison.history.folder_store import SegmentFolder
from garrison.history.search.messages import (
    ExportChunk,
    ExportRecords,
    decode_reply,
    decode_request,
    encode_reply,
)

MODULE = "garrison.history.search.search_process"
MAX_AT_ONCE = 2
"""Searches that run on one node at the same time."""
MAX_WAITING = 16
"""Requests in the queue."""
QUEUE_TIMEOUT_S = 5.0
"""Time for which a search waits for its turn before it is refused."""
START_TIMEOUT_S = 15.0
"""Extra time for the start of the process and for its last block."""
MAX_REPLY_BYTES = 2 << 20
"""One reply of a search process."""
MAX_EXPORTS = 3
"""Exports at once."""
EXPORT_IDLE_S = 60.0
"""An export ends after this time without a request."""
BUSY = 6001
"""The error code that asks callers to repeat the request later."""

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class _ForkServer:
    """The process that forks a child for each connection it receives."""

    process: ChildProcess
    link: socket.socket


@dataclass(frozen=True, slots=True)
class _SearchChild:
    """The process of one request."""

    pid: int
    channel: Channel

    async def reply(self) -> bytes:
        """Return the next reply; kill the child when the request is canceled or the reply is too long.

        Raises `CoordinationError`.
        """
        try:
            return await self.channel.receive()
        except EOFError as error:
            log.error("A search ended without a reply.")
            raise CoordinationError("the search ended without a reply") from error
        except BaseException as error:
            with suppress(ProcessLookupError):
                os.kill(self.pid, signal.SIGKILL)
            if isinstance(error, PeerError):
                raise CoordinationError("the reply of the search is too long") from error
            raise


class SearchService:
    """Searches the history below `logs`."""

    def __init__(self, logs: Path) -> None:
        self._logs = logs
        self._slots = asyncio.Semaphore(MAX_AT_ONCE)
        self._waiting = 0
        self._exports: dict[str, tuple[_SearchChild, asyncio.TimerHandle]] = {}
        self._exporting = 0
        self._starting = asyncio.Lock()
        self._fork_server: _ForkServer | None = None

    async def run(self, stop: Stop) -> None:
        """Wait for `stop`, then end the processes."""
        try:
            await stop.wait()
        finally:
            await self.end()

    async def end(self) -> None:
        """End the exports and the fork server."""
        for token in list(self._exports):
            self._resume_export(token).channel.close()
        fork_server, self._fork_server = self._fork_server, None
        if fork_server is not None:
            fork_server.link.close()
            await fork_server.process.end()

    async def answer(self, data: bytes) -> bytes:
        """Return the child's reply to an encoded request.

        Raises `Refused` when the node is busy or the request is invalid.
        """
        try:
            request = decode_request(data)
        except PeerError as error:
            raise Refused(error.reason) from error
        wanted = request.filter
        if wanted.owner and not os.path.isdir(SegmentFolder(self._logs, wanted.kind, wanted.owner).path):  # noqa: PTH112
            raise Refused("this node has no such copy")
        try:
            if isinstance(request, ExportRecords):
                async with asyncio.timeout(request.within_s + START_TIMEOUT_S):
                    return await self._read_export_chunk(request.token, data)
            return await self._search(data, request.within_s)
        except TimeoutError as error:
            raise CoordinationError("the search took too long and was stopped") from error

    async def _search(self, data: bytes, within_s: float) -> bytes:
        await self._wait_for_slot()
        try:
            async with asyncio.timeout(within_s + START_TIMEOUT_S):
                child = await self._send_to_new_child(data)
                try:
                    return await child.reply()
                finally:
                    child.channel.close()
        finally:
            self._slots.release()

    async def _read_export_chunk(self, token: str, data: bytes) -> bytes:
        """Return the next piece. Each token works once, so that a repeated request cannot skip a piece unnoticed."""
        if token and token not in self._exports:
            raise Refused("the export has ended, because it was not read in time")
        if not token and len(self._exports) + self._exporting >= MAX_EXPORTS:
            raise Refused("too many exports run on this node: try again in a minute", BUSY)
        self._exporting += 1
        child, following = None, secrets.token_hex(16)
        try:
            child = self._resume_export(token) if token else await self._send_to_new_child(data)
            piece = decode_reply(await child.reply(), ExportChunk)
            if not piece.is_last:
                loop = asyncio.get_running_loop()
                self._exports[following] = (
                    child,
                    loop.call_later(EXPORT_IDLE_S, lambda: self._resume_export(following).channel.close()),
                )
            return encode_reply(replace(piece, token=following))
        except PeerError as error:
            raise Refused(error.reason) from error
        finally:
            self._exporting -= 1
            if child is not None and following not in self._exports:
                child.channel.close()

    def _resume_export(self, token: str) -> _SearchChild:
        child, timer = self._exports.pop(token)
        timer.cancel()
        return child

    async def _wait_for_slot(self) -> None:
        if self._waiting >= MAX_WAITING:
            raise Refused("too many searches wait on this node: try again in a few seconds", BUSY)
        self._waiting += 1
        try:
            async with asyncio.timeout(QUEUE_TIMEOUT_S):
                await self._slots.acquire()
        except TimeoutError as error:
            raise Refused("other searches keep this node busy: try again in a few seconds", BUSY) from error
        finally:
            self._waiting -= 1

    async def _send_to_new_child(self, data: bytes) -> _SearchChild:
        """Return a child that has the request. Tries twice, because an idle fork server may exit at this moment."""
        for _ in range(2):
            channel = await self._connect_to_child()
            pid = b""
            try:
                channel.send(data)
                with suppress(EOFError):
                    pid = await channel.receive()
                    return _SearchChild(int(pid), channel)
            finally:
                if not pid:
                    channel.close()
            await self.end()
        log.error("The process that searches alerts exits immediately.")
        raise CoordinationError("the process that searches alerts exits immediately")

    async def _connect_to_child(self) -> Channel:
        """Return a connection to a new child."""
        async with self._starting:
            if self._fork_server is None or self._fork_server.process.has_exited:
                await self.end()
                self._fork_server = await self._start_fork_server()
            mine, theirs = socket.socketpair()
            with theirs:
                try:
                    socket.send_fds(self._fork_server.link, [b"?"], [theirs.fileno()])
                except OSError:
                    log.debug("the process that searches alerts has just exited")
        return await Channel.open(mine, MAX_REPLY_BYTES)

    async def _start_fork_server(self) -> _ForkServer:
        mine, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        mine.setblocking(False)
        with theirs:
            return _ForkServer(await spawn(MODULE, self._logs, sockets=[theirs]), mine)
