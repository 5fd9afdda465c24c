"""The local queue: a socket on which other programs of this host send events to the agent.

    queue/sockets/queue      one datagram for each event: `1:location:text`, at most 65408 bytes

A full buffer drops these events, because a sender of datagrams cannot wait (docs/protocol/agent-channel.md 5.4, 5.5).
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from pathlib import Path

from garrison.agent.connection.outgoing import QueuedEvent
from garrison.core.errors import StoreError
from garrison.core.unix_path import short_socket_path

MIN_BYTES = 4
MAX_BYTES = 65536
"""One event. A longer one does not fit into a message."""

MAX_BATCH = 256
"""Events that are read at once."""


class LocalQueue:
    """The socket, from `open` to `close`."""

    def __init__(self, path: Path, offer: Callable[[QueuedEvent], bool]) -> None:
        self._path = path
        self._offer = offer
        self._socket: socket.socket | None = None

    def open(self) -> None:
        """Listen on the socket and replace the file of a killed agent. Raises `StoreError`."""
        listening = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        try:
            self._path.unlink(missing_ok=True)
            listening.setblocking(False)
            with short_socket_path(self._path) as name:
                listening.bind(name)
            self._path.chmod(0o660)
        except OSError as error:
            listening.close()
            raise StoreError(str(self._path), error.strerror or str(error)) from error
        self._socket = listening
        asyncio.get_running_loop().add_reader(listening, self._receive_datagrams)

    def close(self) -> None:
        """Close the socket and remove its file."""
        if self._socket is not None:
            asyncio.get_running_loop().remove_reader(self._socket)
            self._socket.close()
            self._socket = None
            self._path.unlink(missing_ok=True)

    def _receive_datagrams(self) -> None:
        assert self._socket is not None
        for _ in range(MAX_BATCH):
            try:
                datagram = self._socket.recv(MAX_BYTES)
            except (BlockingIOError, InterruptedError):
                return
            if len(datagram) >= MIN_BYTES and datagram[1:2] == b":" and datagram.count(b":") >= 2:
                self._offer(QueuedEvent(datagram))
