"""The log test's socket `queue/sockets/logtest`. Each connection has one request and one reply.

    | length, u32 little-endian | JSON |     the request, and the reply in the same form

Each new session reads the ruleset from disk, so that edits take effect without a restart. An unchanged ruleset is
compiled once. Source: docs/protocol/alerts.md 8.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from garrison.alerts.json_text import encode_json
from garrison.analysis.compile import compile_program
from garrison.analysis.program import Program
from garrison.analysis.source import Source
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import ConfigError, RuleError
from garrison.core.tasks import Stop, run_periodically
from garrison.core.unix_path import short_socket_path
from garrison.pipeline import logtest
from garrison.pipeline.logtest import BadRequest, LogTestSessions, Process, Remove

log = logging.getLogger(__name__)

LENGTH_BYTES = 4
REQUEST_TIMEOUT_S = 10.0

MAX_CONNECTIONS = 64
SOCKET_MODE_MASK = 0o117


class LogTestServer:
    """Serves the wazuh-logtest protocol on a Unix socket. `read_ruleset` returns the configured ruleset from disk."""

    def __init__(
        self,
        path: Path,
        sessions: LogTestSessions,
        read_ruleset: Callable[[], Source],
        clock: Clock,
        entropy: Entropy,
    ) -> None:
        self._path = path
        self._sessions = sessions
        self._read_ruleset = read_ruleset
        self._clock = clock
        self._entropy = entropy
        self._compiled: tuple[Source, Program] | None = None
        self._loading = asyncio.Lock()
        self._waiting = 0

    async def run(self, stop: Stop, cleanup_interval_s: float) -> None:
        """Serve log test requests on the Unix socket until `stop` is set, then remove the socket file.

        Idle sessions are removed every `cleanup_interval_s` seconds.
        """
        self._path.parent.mkdir(parents=True, exist_ok=True)
        self._path.unlink(missing_ok=True)
        mask = os.umask(SOCKET_MODE_MASK)
        try:
            with short_socket_path(self._path) as name:
                server = await asyncio.start_unix_server(
                    self._serve_connection, name, limit=logtest.MAX_REQUEST_BYTES
                )
        finally:
            os.umask(mask)
        try:
            async with server:
                await run_periodically(
                    self._clock, cleanup_interval_s, self._expire_idle_sessions, stop, name="log test sweep"
                )
        finally:
            self._path.unlink(missing_ok=True)

    async def _expire_idle_sessions(self) -> None:
        self._sessions.remove_idle_sessions(self._clock.monotonic())

    async def _serve_connection(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if self._waiting >= MAX_CONNECTIONS:
            writer.close()
            return
        self._waiting += 1
        try:
            reply = await self._read_and_process_request(reader)
            if reply is not None:
                text = encode_json(reply)
                writer.write(len(text).to_bytes(LENGTH_BYTES, "little") + text)
                async with asyncio.timeout(REQUEST_TIMEOUT_S):
                    await writer.drain()
        except (TimeoutError, asyncio.IncompleteReadError, ConnectionError) as error:
            log.debug("A log test connection ended early: %s", error)
        finally:
            self._waiting -= 1
            writer.close()

    async def _read_and_process_request(self, reader: asyncio.StreamReader) -> dict[str, Any] | None:
        async with asyncio.timeout(REQUEST_TIMEOUT_S):
            length = int.from_bytes(await reader.readexactly(LENGTH_BYTES), "little")
            if length == 0:
                return None
            if length > logtest.MAX_REQUEST_BYTES:
                return logtest.request_too_long_reply()
            text = await reader.readexactly(length)
        try:
            return await self.handle_request(logtest.parse_request(text))
        except BadRequest as error:
            return logtest.error_reply(error.code, error.message)

    async def handle_request(self, request: Process | Remove) -> dict[str, Any]:
        """Execute a parsed log test request and return the reply.

        A new session is opened if the request has no valid token.
        """
        if isinstance(request, Remove):
            return self._sessions.close_session(request.token)
        session = self._sessions.find_session(request.token)
        warnings = list(request.token_warnings)
        if session is None:
            if request.token is not None:
                warnings.append(f"WARNING: (7003): '{request.token}' token expires")
            try:
                program = await self._load_compiled_ruleset()
            except (RuleError, ConfigError) as error:
                return logtest.broken_ruleset_reply(error.faults, warnings)
            session = self._sessions.open_session(
                self._new_token(), program, warnings, self._clock.monotonic()
            )
        at = self._clock.now().timestamp()
        return self._sessions.process_log(session, request, self._clock.monotonic(), at)

    async def try_unsaved_ruleset(
        self, program: Program, requests: Sequence[Process]
    ) -> list[dict[str, Any]]:
        """Analyze log lines with a ruleset that is not saved, and return the replies.

        Other tasks may run between two lines.
        """
        analyze = self._sessions.make_private_analyzer(program)
        replies = []
        for request in requests:
            replies.append(analyze(request, self._clock.now().timestamp()))
            await asyncio.sleep(0)
        return replies

    def _new_token(self) -> str:
        while True:
            token = self._entropy.bytes(logtest.TOKEN_CHARACTERS // 2).hex()
            if self._sessions.find_session(token) is None:
                return token

    async def _load_compiled_ruleset(self) -> Program:
        async with self._loading:
            source = await asyncio.to_thread(self._read_ruleset)
            if self._compiled is None or self._compiled[0] != source:
                self._compiled = (source, await asyncio.to_thread(compile_program, source))
            return self._compiled[1]
