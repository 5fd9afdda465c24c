"""Runs searches on this node: one child process for each request, a few at a time, with limits on time and reply size.

The first request starts a fork server (see `search_process`), which imports all modules once and forks the children.
The fork server exits when it has been idle for some time.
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
MAX_CONCURRENT_SEARCHES = 2
"""Searches that run on one node at the same time."""
MAX_QUEUED_SEARCHES = 16
"""Maximum number of search requests that wait for a free slot."""
QUEUE_TIMEOUT_S = 5.0
"""How long a search waits for a free slot before it is refused."""
START_TIMEOUT_S = 15.0
"""Extra time beyond a search's own limit, for starting its process and reading its last block."""
MAX_REPLY_BYTES = 2 << 20
"""Maximum size of one reply from a search process."""
MAX_EXPORTS = 3
"""Maximum number of concurrent exports on one node."""
EXPORT_IDLE_S = 60.0
"""An export ends after this time without a request."""
BUSY_ERROR_CODE = 6001
"""The error code that asks callers to repeat the request later."""

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class _ForkServer:
    """The process that forks a child for each connection it receives."""

    process: ChildProcess
    link: socket.socket


@dataclass(frozen=True, slots=True)
class _SearchChild:
    """The child process that handles one search request."""

    pid: int
    channel: Channel

    async def receive_reply(self) -> bytes:
        """Return the search process's next reply. Kill the process if the request is canceled or the reply is too long.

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
    """Runs searches of the history below `logs` in child processes."""

    def __init__(self, logs: Path) -> None:
        self._logs = logs
        self._slots = asyncio.Semaphore(MAX_CONCURRENT_SEARCHES)
        self._waiting = 0
        self._exports: dict[str, tuple[_SearchChild, asyncio.TimerHandle]] = {}
        self._exporting = 0
        self._starting = asyncio.Lock()
        self._has_forked = asyncio.Event()
        """Set once the fork server has imported its modules."""
        self._fork_server: _ForkServer | None = None

    async def run(self, stop: Stop) -> None:
        """Wait until `stop` is set, then shut down the search processes."""
        try:
            await stop.wait()
        finally:
            await self.shut_down()

    async def shut_down(self) -> None:
        """Close all running exports and stop the fork server."""
        for token in list(self._exports):
            self._pop_export_process(token).channel.close()
        fork_server, self._fork_server = self._fork_server, None
        if fork_server is not None:
            fork_server.link.close()
            await fork_server.process.shut_down()

    async def run_encoded_request(self, encoded_request: bytes) -> bytes:
        """Run an encoded search or export request in a child process, and return the encoded reply.

        Raises `Refused` when the node is busy or the request is invalid.
        """
        try:
            request = decode_request(encoded_request)
        except PeerError as error:
            raise Refused(error.reason) from error
        alert_filter = request.filter
        copy = (
            SegmentFolder(self._logs, alert_filter.kind, alert_filter.owner) if alert_filter.owner else None
        )
        if copy is not None and not os.path.isdir(copy.path.parent):  # noqa: PTH112
            raise Refused("this node has no such copy")
        try:
            if isinstance(request, ExportRecords):
                async with asyncio.timeout(request.within_s + START_TIMEOUT_S):
                    return await self._read_export_chunk(request.token, encoded_request)
            return await self._run_search(encoded_request, request.within_s)
        except TimeoutError as error:
            raise CoordinationError("the search took too long and was stopped") from error

    async def _run_search(self, encoded_request: bytes, timeout_s: float) -> bytes:
        await self._acquire_search_slot()
        try:
            async with asyncio.timeout(timeout_s + START_TIMEOUT_S):
                child = await self._start_search_process(encoded_request)
                try:
                    return await child.receive_reply()
                finally:
                    child.channel.close()
        finally:
            self._slots.release()

    async def _read_export_chunk(self, token: str, encoded_request: bytes) -> bytes:
        """Return the next chunk of an export, with a new continuation token. An empty `token` starts a new export.

        Each token works once, so that a repeated request cannot silently skip a chunk.
        """
        if token and token not in self._exports:
            raise Refused("the export has ended, because it was not read in time")
        if not token and len(self._exports) + self._exporting >= MAX_EXPORTS:
            raise Refused("too many exports run on this node: try again in a minute", BUSY_ERROR_CODE)
        self._exporting += 1
        child, next_token = None, secrets.token_hex(16)
        try:
            child = (
                self._pop_export_process(token)
                if token
                else await self._start_search_process(encoded_request)
            )
            chunk = decode_reply(await child.receive_reply(), ExportChunk)
            if not chunk.is_last:
                loop = asyncio.get_running_loop()
                self._exports[next_token] = (
                    child,
                    loop.call_later(
                        EXPORT_IDLE_S, lambda: self._pop_export_process(next_token).channel.close()
                    ),
                )
            return encode_reply(replace(chunk, token=next_token))
        except PeerError as error:
            raise Refused(error.reason) from error
        finally:
            self._exporting -= 1
            if child is not None and next_token not in self._exports:
                child.channel.close()

    def _pop_export_process(self, token: str) -> _SearchChild:
        child, timer = self._exports.pop(token)
        timer.cancel()
        return child

    async def _acquire_search_slot(self) -> None:
        if self._waiting >= MAX_QUEUED_SEARCHES:
            raise Refused("too many searches wait on this node: try again in a few seconds", BUSY_ERROR_CODE)
        self._waiting += 1
        try:
            if self._slots.locked():  # a slow start of the fork server is no sign of a busy node
                async with asyncio.timeout(START_TIMEOUT_S):
                    await self._has_forked.wait()
            async with asyncio.timeout(QUEUE_TIMEOUT_S):
                await self._slots.acquire()
        except TimeoutError as error:
            raise Refused(
                "other searches keep this node busy: try again in a few seconds", BUSY_ERROR_CODE
            ) from error
        finally:
            self._waiting -= 1

    async def _start_search_process(self, encoded_request: bytes) -> _SearchChild:
        """Fork a search process, send the request to it, and return a handle to that process.

        Try twice, because an idle fork server may be exiting at this moment.
        """
        for _ in range(2):
            channel = await self._fork_and_connect_search_process()
            pid = b""
            try:
                channel.send(encoded_request)
                with suppress(EOFError):
                    pid = await channel.receive()
                    self._has_forked.set()
                    return _SearchChild(int(pid), channel)
            finally:
                if not pid:
                    channel.close()
            await self.shut_down()
        log.error("The process that searches alerts exits immediately.")
        raise CoordinationError("the process that searches alerts exits immediately")

    async def _fork_and_connect_search_process(self) -> Channel:
        """Have the fork server start a new search process, and return the channel to that process."""
        async with self._starting:
            if self._fork_server is None or self._fork_server.process.has_exited:
                await self.shut_down()
                self._has_forked.clear()
                self._fork_server = await self._start_fork_server()
            parent_end, child_end = socket.socketpair()
            with child_end:
                try:
                    socket.send_fds(self._fork_server.link, [b"?"], [child_end.fileno()])
                except OSError:
                    log.debug("the process that searches alerts has just exited")
        return await Channel.open(parent_end, MAX_REPLY_BYTES)

    async def _start_fork_server(self) -> _ForkServer:
        parent_end, child_end = socket.socketpair(type=socket.SOCK_SEQPACKET)
        parent_end.setblocking(False)
        with child_end:
            return _ForkServer(await spawn(MODULE, self._logs, sockets=[child_end]), parent_end)
