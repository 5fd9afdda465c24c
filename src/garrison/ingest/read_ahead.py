"""Keeps the backlog of a slowed stock agent in this node's memory, because it is not safe in the agent's kernel.

A stock agent gets no receipts. It closes its connection after 60 s without a message, and from 4.14.9 on also when a
send has blocked for 30 s. Its kernel then discards all unsent data, if a message of the node is unread or arrives later.

    paused ──▶ read ahead each second, and answered unasked ──▶ at the bound: muted, and read as room appears

Invariants:

* The data of one agent keeps its order. A socket returns to the poller only when its chunks are gone, and a later
  connection waits for the earlier ones.
* Chunks outlive their socket. They enter the write-ahead log when their turn comes, or when the node stops.
* A muted connection gets only active responses, so its agent can close it without a reset.
* A connection that may have lost data is counted when it ends.

Source: docs/decisions/037-at-least-once.md.
"""

from __future__ import annotations

import logging
from collections import OrderedDict, deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from itertools import islice

from garrison.ingest.tcp_peer import Peer, PeerHost, TcpPeer
from garrison.ingest.wal import WriteAheadLog
from garrison.wire import control
from garrison.wire.counters import LOCAL_END, Counters

AGENT_SHARE = 4
"""One agent may fill the node's bound divided by this number."""

MIN_ROOM_BYTES = 16 << 10
"""Each connection may hold this much beyond the bounds, so that a flood of others does not mute a quiet agent."""

MAX_CHUNK_BYTES = 32 << 10

MAX_CONNECTIONS = 8
"""An agent with this many unfinished connections is refused until one of them is processed."""

MAX_VISITS = 4096
"""Connections that are read ahead in one second. The others come first in the next one."""

MIN_FAST_EPS = 1000
"""At this rate, 4 MiB in an agent's kernel move on before either of its timers ends. Such a connection is left alone."""

ANSWER_INTERVAL_S = 5.0

CAUGHT_UP_S = 10.0
"""A connection is answered again after this time below the bound, and forgotten after this time without a pause."""


@dataclass(slots=True, eq=False)
class _Backlog:
    """The state of one paused connection. Times are monotonic."""

    peer: TcpPeer
    agent_id: str
    paused_at: float
    visited_at: float
    answered_at: float
    opened_count: int
    full_at: float = float("-inf")
    chunks: deque[bytes] = field(default_factory=deque)
    size_bytes: int = 0
    next_counters: Counters | None = None
    """The counters with which the agent began its next connection."""

    @property
    def has_data(self) -> bool:
        return bool(self.chunks) or self.peer.session.has_backlog

    def count_missing_messages(self) -> int | None:
        """Return the gap in the agent's counters after this connection; None if it is unknown."""
        last, following = self.peer.session.counters, self.next_counters
        if last is None or following is None or following <= last:
            return None
        return max(0, (following.global_ - last.global_) * LOCAL_END + following.local - last.local - 1)


def _needs_read_ahead(peer: Peer) -> bool:
    session = peer.session
    return session.is_greeted and not (session.closed or session.messages.has_receipts)


class ReadAhead:
    """The unprocessed data of all paused connections without receipts.

    `update_reading` is called for a connection whose reasons to wait may have changed.
    """

    def __init__(self, host: PeerHost, max_bytes: int, update_reading: Callable[[Peer], None]) -> None:
        self._host = host
        self._max_bytes = max_bytes
        self._update_reading = update_reading
        self._backlogs: OrderedDict[Peer, _Backlog] = OrderedDict()
        self._by_agent: dict[str, list[_Backlog]] = {}
        self.size_bytes = 0
        self.has_unsaved_data = False
        """True if the node stops, and its next start cannot replay the whole backlog."""

    def __contains__(self, peer: object) -> bool:
        return peer in self._backlogs

    def has_chunks(self, peer: Peer) -> bool:
        """Return True while data of the connection waits here."""
        return peer in self._backlogs and bool(self._backlogs[peer].chunks)

    def list_unprocessed_connections(self) -> list[Peer]:
        """Return the connections with waiting data. Their sockets may have ended."""
        return [peer for peer, backlog in self._backlogs.items() if backlog.has_data]

    def pop_chunk(self, peer: Peer) -> bytes:
        """Remove and return the oldest data of the connection."""
        backlog = self._backlogs[peer]
        chunk = backlog.chunks.popleft()
        backlog.size_bytes -= len(chunk)
        self.size_bytes -= len(chunk)
        return chunk

    # -- several connections of one agent -----------------------------------------------------------------------

    def list_connections(self, agent_id: str) -> list[TcpPeer]:
        """Return the agent's connections that were paused lately."""
        return [backlog.peer for backlog in self._by_agent.get(agent_id, ())]

    def queue_connection(self, agent_id: str, peer: Peer) -> bool:
        """Put a new connection behind the agent's unfinished ones. Return False if the agent must try again later."""
        earlier = [backlog for backlog in self._by_agent.get(agent_id, ()) if backlog.peer.session.is_greeted]
        for backlog in earlier:
            if backlog.count_missing_messages() is None:
                backlog.next_counters = peer.session.counters
        if len(earlier) >= MAX_CONNECTIONS or any(one.peer.is_muted and one.peer.is_open for one in earlier):
            return False
        if earlier and isinstance(peer, TcpPeer):
            self._track(peer)
        return True

    def waits_for_earlier_connection(self, peer: Peer) -> bool:
        """Return True while an earlier connection of the same agent has unprocessed data."""
        return peer in self._backlogs and any(
            other.peer.number < peer.number and other.has_data
            for other in self._by_agent[self._backlogs[peer].agent_id]
        )

    # -- reading ------------------------------------------------------------------------------------------------

    def visit_connections(self, peers: Iterable[TcpPeer], now: float, *, has_progress: bool) -> None:
        """Read the paused connections, and answer their agents if the node makes progress. Call this every second."""
        for backlog in list(islice(self._backlogs.values(), MAX_VISITS)):
            self._backlogs.move_to_end(backlog.peer)
            self._visit(backlog, now, has_progress)
        for peer in peers:
            if peer.is_paused and _needs_read_ahead(peer):
                self._track(peer)

    def _visit(self, backlog: _Backlog, now: float, has_progress: bool) -> None:
        peer = backlog.peer
        count = peer.session.channel.opened_count
        is_fast = count - backlog.opened_count > MIN_FAST_EPS * (now - backlog.visited_at)
        backlog.opened_count, backlog.visited_at = count, now
        if peer.is_paused:
            backlog.paused_at = now
            if backlog.chunks or peer.is_muted or not is_fast:
                self.read_connection(peer, is_fast=is_fast)
        if peer.is_open and now - backlog.full_at >= CAUGHT_UP_S:
            peer.is_muted = False
        if now - max(backlog.paused_at, backlog.full_at) >= CAUGHT_UP_S:
            self._forget(backlog)
        elif peer.is_paused and peer.session.is_greeted:
            if has_progress and now - backlog.answered_at >= ANSWER_INTERVAL_S and _needs_read_ahead(peer):
                backlog.answered_at = now
                if peer.has_room() and peer.transfer is None:
                    peer.send(control.ACK)
            self._update_reading(peer)

    def read_connection(self, peer: Peer, *, is_fast: bool = False) -> None:
        """Read a paused connection up to the bound, and notice its end."""
        if isinstance(peer, TcpPeer) and peer.is_paused and peer.is_open and _needs_read_ahead(peer):
            backlog = self._track(peer)
            if not self._fill(backlog, self._max_bytes) and (peer.is_muted or not is_fast):
                backlog.full_at, peer.is_muted = self._host.now(), True

    def keep_last_data(self, peer: TcpPeer) -> bool:
        """Take the data of a socket that is about to be closed. Return True if the session must go on without it."""
        if not _needs_read_ahead(peer):
            return False
        backlog = self._track(peer)
        if not self._fill(backlog, 2 * self._max_bytes):  # the kernel frees as much
            peer.is_muted = True
        return backlog.has_data

    def _fill(self, backlog: _Backlog, max_bytes: int) -> bool:
        """Read the socket. Return False if the bound may have left data in it."""
        peer, chunks = backlog.peer, backlog.chunks
        agent_bytes = sum(other.size_bytes for other in self._by_agent[backlog.agent_id])
        room = min(max_bytes - self.size_bytes, max_bytes // AGENT_SHARE - agent_bytes)
        room = max(room, MIN_ROOM_BYTES - backlog.size_bytes)
        while room > 0:
            if not (chunk := peer.read_socket(min(room, MAX_CHUNK_BYTES))):
                return True
            chunks.append(chunk)
            room -= len(chunk)
            backlog.size_bytes += len(chunk)
            self.size_bytes += len(chunk)
        return False

    def _track(self, peer: TcpPeer) -> _Backlog:
        now, session = self._host.now(), peer.session
        if (backlog := self._backlogs.get(peer)) is None:
            assert session.agent is not None
            backlog = _Backlog(peer, session.agent.id, now, now, now, session.channel.opened_count)
            self._backlogs[peer] = backlog
            self._by_agent.setdefault(backlog.agent_id, []).append(backlog)
        backlog.paused_at = now
        return backlog

    # -- the end ------------------------------------------------------------------------------------------------

    def save_chunks(self, peers: Iterable[TcpPeer], journal: WriteAheadLog) -> None:
        """Move the data of the paused connections to `journal`, which the node's next start replays."""
        for peer in sorted(peers, key=lambda peer: peer.number):
            if not (peer.is_paused and self.keep_last_data(peer)):
                continue
            backlog = self._backlogs[peer]
            while backlog.chunks:
                reads = [(backlog.agent_id, peer.session.split_frames(backlog.chunks[0]))]
                if not journal.append(reads, self._host.unix_time(), is_sealed=True):
                    break
                self.pop_chunk(peer)
            self.has_unsaved_data |= bool(backlog.chunks) or peer.is_muted

    def remove_peer(self, peer: Peer) -> None:
        """Forget a closed connection, report its loss, and let the agent's next connection go on."""
        if (backlog := self._backlogs.get(peer)) is None:
            return
        self._forget(backlog)
        session, missing = peer.session, backlog.count_missing_messages()
        is_cut = backlog.chunks or session.channel.incomplete_bytes or (peer.is_muted and missing != 0)
        if is_cut and session.is_greeted and not session.messages.has_receipts:
            self._host.dropped.update(cut_connections=1, cut_messages=missing or 0)
            loss = f"up to {missing} messages are lost" if missing else "its last events may be lost"
            text = f"The connection of agent '{backlog.agent_id}' ended before all its data was read: {loss}."
            self._host.log_rate_limited(peer.source, logging.WARNING, text)
        for later in self.list_connections(backlog.agent_id):
            if later.number > peer.number and later.session.is_bound:
                if self._host.rules.verify_counters and session.counters and later.session.counters:
                    # else a recording of the backlog would pass on the later connection
                    later.session.channel.counters = max(session.counters, later.session.counters)
                self._update_reading(later)

    def _forget(self, backlog: _Backlog) -> None:
        del self._backlogs[backlog.peer]
        self.size_bytes -= backlog.size_bytes
        self._by_agent[backlog.agent_id].remove(backlog)
        if not self._by_agent[backlog.agent_id]:
            del self._by_agent[backlog.agent_id]
