"""Message counters that survive restarts: those of this node, and those of agents where they are checked.

The reference writes its file after every message that it sends. This node reserves a block of counters at a time: the
file holds the last pair of the block, so that a node that crashes continues after it. Counters may skip but never repeat.
The pairs of agents are written each second. The processes of one node share the files: each reserves its own blocks under
a lock.
Source: docs/protocol/agent-channel.md 3.6.
"""

from __future__ import annotations

import contextlib
import fcntl
import logging
import os
from collections.abc import Iterator
from itertools import islice
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.ingest.connection_table import ConnectionTable
from garrison.ingest.tcp_peer import Peer
from garrison.wire.counters import LOCAL_END, START, WRAP, Counters, decode_counters, encode_counters

BLOCK = 2000
"""Messages between two writes of the file."""

MAX_WRITTEN_AT_ONCE = 200
"""Files written each second, about 10 ms."""

log = logging.getLogger(__name__)


class CounterStore:
    """The counters of sent messages. With `is_shared` other processes reserve blocks in the same file."""

    def __init__(self, path: Path, *, is_shared: bool = False) -> None:
        self._path = path
        self._is_shared = is_shared
        self._pair = self._load_counters()
        self._end = self._pair
        self._left = 0

    def begin_session(self) -> None:
        """Makes the next pair higher than every pair that another process may have sent to the new agent."""
        if self._is_shared and self._left and self._load_counters() != self._end:
            self._left = 0

    def next(self) -> Counters:
        """The next pair. Reserves a new block on disk when the last one is used up."""
        if self._left == 0:
            self._reserve_block()
        self._left -= 1
        self._pair = self._pair.next()
        return self._pair

    def _load_counters(self) -> Counters:
        return _read_counters(self._path) or START

    def _reserve_block(self) -> None:
        self._left = BLOCK
        if not self._is_shared:
            self._end = _counters_after_block(self._pair)
            _write_counters(self._path, self._end)
            return
        with _lock_counter_file(self._path):
            self._pair = max(self._pair, self._load_counters())
            self._end = _counters_after_block(self._pair)
            _write_counters(self._path, self._end)


def _counters_after_block(pair: Counters) -> Counters:
    """The pair after BLOCK calls of `next`."""
    steps = pair.local + BLOCK - 1
    return Counters((pair.global_ + steps // LOCAL_END) % WRAP, steps % LOCAL_END + 1)


@contextlib.contextmanager
def _lock_counter_file(path: Path) -> Iterator[None]:
    """Keeps other processes from reserving a block. An error is logged, and the block is reserved without a lock."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        descriptor = os.open(
            path.with_name(f".{path.name}.lock"), os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o640
        )
    except OSError as error:
        log.error("(1103): Could not open file '%s' due to [(%s)-(%s)].", path, error.errno, error.strerror)
        yield
        return
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


class ReceivedStore:
    """The last pair of each agent, so that `remoted.verify_msg_id` finds repeated messages on any connection.

    With `is_shared` other processes serve the same agents at other times.
    """

    def __init__(self, folder: Path, *, is_shared: bool = False) -> None:
        self._folder = folder
        self._is_shared = is_shared
        self._pairs: dict[str, Counters] = {}
        self._unwritten: set[str] = set()

    def last(self, identity: str) -> Counters | None:
        """The agent's last pair; None before its first message."""
        if self._is_shared and (written := _read_counters(self._folder / identity)) is not None:
            self._pairs[identity] = max(written, self._pairs.get(identity, written))
        elif identity not in self._pairs and (pair := _read_counters(self._folder / identity)) is not None:
            self._pairs[identity] = pair
        return self._pairs.get(identity)

    def note(self, identity: str, pair: Counters) -> None:
        """Remembers the pair of a message."""
        if self._pairs.get(identity) != pair:
            self._pairs[identity] = pair
            self._unwritten.add(identity)

    def record_highest(self, identity: str, pair: Counters) -> None:
        """Remembers the pair unless a higher one is known, for example from another process."""
        self.note(identity, max(pair, self._pairs.get(identity, pair)))

    def forget(self, identity: str) -> None:
        """Deletes the pair of a removed agent, because its id may be used again with a new key."""
        self._pairs.pop(identity, None)
        self._unwritten.discard(identity)
        path = self._folder / identity
        try:
            path.unlink(missing_ok=True)
        except OSError as error:  # the caller follows the registry, which must go on
            log.error("%s cannot be deleted: %s", path, error.strerror)

    def flush(self, maximum: int | None = None) -> None:
        """Writes at most `maximum` of the pairs that changed."""
        written = list(islice(self._unwritten, maximum))
        self._unwritten.difference_update(written)
        for identity in written:
            if (pair := self._pairs.get(identity)) is not None:
                _write_counters(self._folder / identity, pair)


class AgentCounters:
    """The last pair of each agent: from its connection here, else from disk. `store` is None where none are checked."""

    def __init__(
        self, store: ReceivedStore | None, connections: ConnectionTable[Peer], *, is_each_checked: bool
    ) -> None:
        self._store = store
        self._connections = connections
        self._is_each_checked = is_each_checked

    def last(self, identity: str) -> Counters | None:
        """The agent's last pair; None where counters are not checked."""
        if self._store is None:
            return None
        if (peer := self._connections.holder(identity)) is not None:
            self.note(peer)
        return self._store.last(identity)

    def note(self, peer: Peer) -> None:
        """Remembers the last pair that came on this connection."""
        session = peer.session
        if session.agent is not None and session.counters is not None:
            self.record_counters(session.agent.id, session.counters)

    def record_counters(self, identity: str, pair: Counters) -> None:
        """Remembers a pair that the agent sent here or to another process of this node."""
        if self._store is not None:
            self._store.record_highest(identity, pair)

    def forget(self, identity: str) -> None:
        """Deletes the pair of an agent that was removed."""
        if self._store is not None:
            self._store.forget(identity)

    def flush(self) -> None:
        """Writes the pairs of agents that left, and of all agents where each message is checked."""
        if self._store is None:
            return
        if self._is_each_checked:
            for _, peer in self._connections.holders():
                self.note(peer)
            self._store.flush()
        else:
            self._store.flush(MAX_WRITTEN_AT_ONCE)

    def flush_all(self) -> None:
        """Writes every pair that changed."""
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
