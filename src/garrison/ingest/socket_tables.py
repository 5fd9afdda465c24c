"""Moves the sockets of agents out of the process's own table of descriptors, so that a node can hold more of them than
its limit of open files allows. A node whose limit is high enough has no further table.

    accept, handshake ──▶ offer ──▶ a table of the core (`intake/tables.rs`) ──▶ `TableTransport` replaces the transport

The event loop cannot watch such a socket. The poller reads it like any other, and data that the kernel does not take at
once is offered again by a timer.
"""

from __future__ import annotations

import asyncio
import select
import socket
from collections.abc import Callable
from typing import Protocol

from garrison.analysis.native import MAX_TABLES, Reader
from garrison.core.log import ProgramAdapter

MOVE_DELAY_S = 0.05
"""The time after which the event loop has written the answer to an agent's hello."""

MIN_RETRY_S, MAX_RETRY_S = 0.01, 0.5
"""The pause before data is offered to the kernel again. It doubles while no socket takes any."""

MAX_WRITE_BYTES = 32 << 10
"""The data of one socket in one write. Each try copies it, also for an agent that has stopped reading."""

DEFAULT_HIGH_BYTES = 64 << 10

log = ProgramAdapter(__name__, "wazuh-remoted")


class MovablePeer(Protocol):
    """A connection whose socket can go to a table."""

    def move_socket(self, move: Callable[[int, asyncio.Protocol], TableTransport | None]) -> bool: ...


def count_tables(max_agents: int, agents_per_table: int) -> int:
    """Return the further tables that `max_agents` need. With any, the process's own one holds only handshakes."""
    return 0 if max_agents <= agents_per_table else min(MAX_TABLES, -(-max_agents // agents_per_table))


class SocketTables:
    """The further tables of one server. `problem` says why they could not be made."""

    def __init__(self, reader: Reader) -> None:
        self.reader = reader
        self._links: list[socket.socket] = []
        self._counts: list[int] = []
        self._offered: list[MovablePeer] = []
        self._unsent: dict[TableTransport, None] = {}
        self._is_write_scheduled = False
        self._retry: asyncio.TimerHandle | None = None
        self._retry_s = MIN_RETRY_S
        self.problem = ""

    def __len__(self) -> int:
        return len(self._links)

    def count_sockets(self) -> int:
        """Return the number of sockets in all tables."""
        return sum(self._counts)

    def start(self, count: int, epoll: select.epoll) -> None:
        """Start `count` tables, whose sockets are read through `epoll`."""
        for _ in range(count):
            own_end, other_end = socket.socketpair(type=socket.SOCK_DGRAM)
            try:
                with other_end:
                    self.reader.add_table(other_end.fileno(), epoll.fileno())
            except OSError as error:
                own_end.close()
                self.problem = (
                    f"it holds fewer agents than garrison.max_agents, because its threads get no open files of their "
                    f"own ({error}): raise the limit of open files (LimitNOFILE, ulimit -n), and restart the node"
                )
                log.warning("This node has a problem: %s.", self.problem)
                return
            self._links.append(own_end)
            self._counts.append(0)

    def offer(self, peer: MovablePeer) -> None:
        """Move the socket of a bound agent soon, if there are tables."""
        if self._links:
            if not self._offered:
                asyncio.get_running_loop().call_later(MOVE_DELAY_S, self._move_offered)
            self._offered.append(peer)

    def _move_offered(self) -> None:
        offered, self._offered = self._offered, []
        for peer in offered:
            if self._links and not peer.move_socket(self._move):
                self.offer(peer)

    def _move(self, descriptor: int, protocol: asyncio.Protocol) -> TableTransport | None:
        """Return the transport of a socket's copy in the emptiest table; None if that is full."""
        number = self._counts.index(min(self._counts))
        try:
            socket.send_fds(self._links[number], [b"\0"], [descriptor])
            token = self.reader.adopt(number)
        except OSError:  # the socket stays where it is, and counts against the process's own limit
            return None
        self._counts[number] += 1
        return TableTransport(self, number, token, protocol)

    def schedule_write(self, transport: TableTransport) -> None:
        """Write a transport's data soon, together with that of the others."""
        self._unsent[transport] = None
        if not self._is_write_scheduled:
            self._is_write_scheduled = True
            asyncio.get_running_loop().call_soon(self._write, True)

    def _write(self, is_new: bool) -> None:
        if is_new:
            self._is_write_scheduled = False
        else:
            self._retry = None
        due = [transport for transport in self._unsent if not (is_new and transport.is_stuck)]
        sizes = self.reader.write(
            [(transport.token, bytes(transport.unsent[:MAX_WRITE_BYTES])) for transport in due]
        )
        for transport, size in zip(due, sizes, strict=True):
            if transport.note_written(size):
                self._unsent.pop(transport, None)
        if not is_new:
            self._retry_s = MIN_RETRY_S if any(sizes) or not due else min(2 * self._retry_s, MAX_RETRY_S)
        if self._unsent and self._retry is None:
            self._retry = asyncio.get_running_loop().call_later(self._retry_s, self._write, False)

    def forget_unsent(self, transport: TableTransport) -> None:
        """Write no more data of an aborted transport."""
        self._unsent.pop(transport, None)

    def close_socket(self, number: int, token: int) -> None:
        """Close a socket of the table `number`."""
        self._counts[number] -= 1
        self.reader.close_socket(token)

    def close(self) -> None:
        """Move no more sockets. The tables end with the reader."""
        for link in self._links:
            link.close()
        self._links = []


class TableTransport(asyncio.Transport):
    """The sending side and the end of a connection in a table, as a transport of the event loop has them."""

    __slots__ = (
        "_has_ended",
        "_high_bytes",
        "_is_closing",
        "_is_writing_paused",
        "_number",
        "_protocol",
        "_tables",
        "_wants_eof",
        "is_stuck",
        "token",
        "unsent",
    )

    def __init__(self, tables: SocketTables, number: int, token: int, protocol: asyncio.Protocol) -> None:
        self._tables, self._number, self.token, self._protocol = tables, number, token, protocol
        self._high_bytes = DEFAULT_HIGH_BYTES
        self._is_closing = self._has_ended = self._wants_eof = self._is_writing_paused = False
        self.unsent = bytearray()
        self.is_stuck = False
        """True while a part of the data waits for the timer."""

    def is_closing(self) -> bool:
        return self._is_closing

    def pause_reading(self) -> None:
        """Do nothing, because only the poller reads. A closing connection calls this after it has left the poller."""

    def resume_reading(self) -> None:
        """Do nothing, like `pause_reading`."""

    def get_write_buffer_size(self) -> int:
        return len(self.unsent)

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        self._high_bytes = DEFAULT_HIGH_BYTES if high is None else high

    def write(self, data: bytes | bytearray | memoryview) -> None:
        if self._is_closing:
            return
        self.unsent += data
        self._tables.schedule_write(self)
        if len(self.unsent) > self._high_bytes and not self._is_writing_paused:
            self._is_writing_paused = True
            self._protocol.pause_writing()

    def note_written(self, size: int | None) -> bool:
        """Drop the data that the kernel has taken; None means a failed connection. Return True if none is left."""
        if size is None:
            self.abort()
            return True
        del self.unsent[:size]
        self.is_stuck = bool(self.unsent)
        if self.is_stuck:
            return False
        if self._is_writing_paused:
            self._is_writing_paused = False
            self._protocol.resume_writing()
        if self._is_closing:
            self.abort()
        elif self._wants_eof:
            self.write_eof()
        return True

    def write_eof(self) -> None:
        self._wants_eof = True
        if not (self.unsent or self._is_closing):
            self._tables.reader.half_close(self.token)

    def limit_unsent(self, max_bytes: int) -> None:
        """Limit the data that waits in the kernel; 0 removes the limit."""
        self._tables.reader.limit_unsent(self.token, max_bytes)

    def count_unacknowledged(self) -> int:
        """Return the number of sent bytes that the peer's host has not acknowledged."""
        return self._tables.reader.count_unacknowledged(self.token)

    def close(self) -> None:
        self._is_closing = True
        if not self.unsent:
            self.abort()

    def abort(self) -> None:
        if not self._has_ended:
            self._is_closing = self._has_ended = True
            self.unsent.clear()
            self._tables.forget_unsent(self)
            asyncio.get_running_loop().call_soon(self._end)

    def _end(self) -> None:
        try:
            self._protocol.connection_lost(None)
        finally:
            self._tables.close_socket(self._number, self.token)
