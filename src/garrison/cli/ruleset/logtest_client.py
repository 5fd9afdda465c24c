"""Clients of the log test: a running node through its socket, or the same sessions in this process.

Source: docs/protocol/alerts.md 8.1, 8.2.
"""

from __future__ import annotations

import json
import secrets
import socket
import time
from pathlib import Path
from typing import Any, Protocol

from garrison.alerts.attack import mitre_object
from garrison.alerts.json_text import encode_json
from garrison.alerts.record import Context
from garrison.analysis.program import Program
from garrison.config.model import RuleTestConfig
from garrison.core.errors import GarrisonError, format_error
from garrison.core.unix_path import short_socket_path
from garrison.pipeline import logtest

SOCKET = "queue/sockets/logtest"
REPLY_TIMEOUT_S = 60.0
MAX_REPLY_BYTES = 64 * 1024 * 1024
LOCAL = Context(manager_name="manager", cluster_name="wazuh", node_name="node01", mitre=mitre_object)


class NodeUnavailable(GarrisonError):
    """No node answers at the socket."""


class LogTestClient(Protocol):
    """Answers requests of the log test."""

    def ask(self, command: str, parameters: dict[str, Any]) -> dict[str, Any]:
        """Return the reply; raises `NodeUnavailable` without one."""
        ...


class NodeLogTest:
    """The log test of the node that runs in a home folder."""

    def __init__(self, home: Path) -> None:
        self._path = home / SOCKET

    def is_running(self) -> bool:
        """Return True when a node accepts connections."""
        try:
            self._connect().close()
        except OSError:
            return False
        return True

    def _connect(self) -> socket.socket:
        link = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        link.settimeout(REPLY_TIMEOUT_S)
        try:
            with short_socket_path(self._path) as name:
                link.connect(name)
        except OSError:
            link.close()
            raise
        return link

    def ask(self, command: str, parameters: dict[str, Any]) -> dict[str, Any]:
        """Return the node's reply."""
        request = {
            "version": 1,
            "origin": {"name": "wazuh-logtest", "module": "wazuh-logtest"},
            "command": command,
            "parameters": parameters,
        }
        text = encode_json(request)
        try:
            with self._connect() as link:
                link.sendall(len(text).to_bytes(4, "little") + text)
                reply: dict[str, Any] = json.loads(
                    _read_exactly(link, int.from_bytes(_read_exactly(link, 4), "little")).decode(
                        "utf-8", "surrogateescape"
                    )
                )
                return reply
        except (OSError, ValueError) as error:
            raise NodeUnavailable(f"no answer at {self._path}: {format_error(error)}") from error


def _read_exactly(link: socket.socket, size: int) -> bytes:
    if size > MAX_REPLY_BYTES:
        raise ValueError(f"a reply of {size} bytes")
    parts: list[bytes] = []
    while size:
        part = link.recv(min(size, 1 << 16))
        if not part:
            raise ValueError("the reply is incomplete")
        parts.append(part)
        size -= len(part)
    return b"".join(parts)


class LocalLogTest:
    """The log test of a ruleset in this process, with the single session that one prompt needs."""

    def __init__(self, program: Program) -> None:
        self._program = program
        self._sessions = logtest.LogTestSessions(RuleTestConfig(), b"manager", LOCAL)

    def ask(self, command: str, parameters: dict[str, Any]) -> dict[str, Any]:
        """Return the reply."""
        try:
            request = logtest.read_request(encode_json({"command": command, "parameters": parameters}))
        except logtest.BadRequest as error:
            return logtest.error_reply(error.code, error.message)
        if isinstance(request, logtest.Remove):
            return self._sessions.remove(request.token)
        now = time.monotonic()
        session = self._sessions.find(request.token)
        if session is None:
            session = self._sessions.open(secrets.token_hex(4), self._program, (), now)
        return self._sessions.process(session, request, now, time.time())
