"""Persists the message counters of the agent protocol across restarts.

It stores the counters of this node's sent messages and, if replay checks are enabled, those of the agents.

Wazuh writes its counter file after every message that it sends. This node reserves a block of counters at a time: the
file holds the last pair of the block, so that a node that crashes continues after it. Counters may skip but never repeat.
The agents' counters are written once per second.
Source: docs/protocol/agent-channel.md 3.6.
"""

from __future__ import annotations

import logging
import os
from itertools import islice
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.ingest.connection_table import ConnectionTable
from garrison.ingest.tcp_peer import Peer
from garrison.wire.counters import LOCAL_END, START, WRAP, Counters, decode_counters, encode_counters

COUNTER_BLOCK_SIZE = 2000
"""Number of message counters that one write of the counter file reserves."""

MAX_FILES_PER_FLUSH = 200
"""Maximum number of counter files that are written each second, which takes about 10 ms."""

log = logging.getLogger(__name__)


class CounterStore:
    """Issues and persists the counters for the messages that this node sends to agents."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._pair = _read_counters(path) or START
        self._left = 0

    def next_counters(self) -> Counters:
        """Return the (global, local) counter pair for the next sent message.

        Reserve a new block on disk when the last one is used up.
        """
        if self._left == 0:
            self._reserve_counter_block()
        self._left -= 1
        self._pair = self._pair.next()
        return self._pair

    def _reserve_counter_block(self) -> None:
        self._left = COUNTER_BLOCK_SIZE
        _write_counters(self._path, _counters_after_block(self._pair))


def _counters_after_block(pair: Counters) -> Counters:
    """Return the counter pair that is COUNTER_BLOCK_SIZE messages after `pair`."""
    steps = pair.local + COUNTER_BLOCK_SIZE - 1
    return Counters((pair.global_ + steps // LOCAL_END) % WRAP, steps % LOCAL_END + 1)


class ReceivedCounterStore:
    """Stores the last message counters of each agent, so that `remoted.verify_msg_id` detects replayed messages on any
    connection.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._pairs: dict[str, Counters] = {}
        self._unwritten: set[str] = set()

    def last_counters(self, agent_id: str) -> Counters | None:
        """Return the counters of the agent's last message, or None before its first message."""
        if agent_id not in self._pairs and (pair := _read_counters(self._folder / agent_id)) is not None:
            self._pairs[agent_id] = pair
        return self._pairs.get(agent_id)

    def record_counters(self, agent_id: str, counters: Counters) -> None:
        """Record the counters of an agent's message, for the next `flush`."""
        if self._pairs.get(agent_id) != counters:
            self._pairs[agent_id] = counters
            self._unwritten.add(agent_id)

    def record_counters_if_higher(self, agent_id: str, counters: Counters) -> None:
        """Record an agent's message counters, unless higher ones are known."""
        self.record_counters(agent_id, max(counters, self._pairs.get(agent_id, counters)))

    def delete_counters(self, agent_id: str) -> None:
        """Delete the counters of a removed agent, because its id may be used again with a new key."""
        self._pairs.pop(agent_id, None)
        self._unwritten.discard(agent_id)
        path = self._folder / agent_id
        try:
            path.unlink(missing_ok=True)
        except OSError as error:  # the caller follows the registry, which must go on
            log.error("%s cannot be deleted: %s", path, error.strerror)

    def flush(self, max_agents: int | None = None) -> None:
        """Write the changed counters of at most `max_agents` agents to disk."""
        written = list(islice(self._unwritten, max_agents))
        self._unwritten.difference_update(written)
        for identity in written:
            if (pair := self._pairs.get(identity)) is not None:
                _write_counters(self._folder / identity, pair)


class AgentCounters:
    """Tracks the last message counters of each agent, from its live connection or from disk.

    `store` is None if counters are not checked.
    """

    def __init__(
        self, store: ReceivedCounterStore | None, connections: ConnectionTable[Peer], *, is_each_checked: bool
    ) -> None:
        self._store = store
        self._connections = connections
        self._is_each_checked = is_each_checked

    def last_counters(self, agent_id: str) -> Counters | None:
        """Return the counters of the agent's last message, or None if they are unknown or counters are not checked."""
        if self._store is None:
            return None
        if (peer := self._connections.get_connection(agent_id)) is not None:
            self.record_counters_of_connection(peer)
        return self._store.last_counters(agent_id)

    def record_counters_of_connection(self, peer: Peer) -> None:
        """Record the counters of the last message that arrived on this connection."""
        session = peer.session
        if self._store is not None and session.agent is not None and session.counters is not None:
            self._store.record_counters_if_higher(session.agent.id, session.counters)

    def delete_counters(self, agent_id: str) -> None:
        """Delete the stored message counters of a removed agent."""
        if self._store is not None:
            self._store.delete_counters(agent_id)

    def flush(self) -> None:
        """Write the agents' changed message counters to disk.

        The counters of live connections are included only if every message is checked for replay.
        """
        if self._store is None:
            return
        if self._is_each_checked:
            for _, peer in self._connections.list_connections():
                self.record_counters_of_connection(peer)
            self._store.flush()
        else:
            self._store.flush(MAX_FILES_PER_FLUSH)

    def flush_all(self) -> None:
        """Write all changed message counters to disk."""
        if self._store is not None:
            self._store.flush()


def _read_counters(path: Path) -> Counters | None:
    try:
        return decode_counters(path.read_text("ascii", "replace"))
    except FileNotFoundError:
        return None
    except OSError as error:
        raise StoreError(str(path), error.strerror or str(error)) from error


def _write_counters(path: Path, pair: Counters) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW, 0o640)
        try:
            os.pwrite(descriptor, encode_counters(pair).encode(), 0)
        finally:
            os.close(descriptor)
    except OSError as error:
        log.error("(1103): Could not open file '%s' due to [(%s)-(%s)].", path, error.errno, error.strerror)
