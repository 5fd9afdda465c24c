"""The cluster engine in memory: several nodes on one hub, for tests without a nats-server.

    hub = Hub(clock)
    link = hub.link("master")        # a garrison.coordination.link.ClusterLink
    hub.cut("master")                # its operations raise ClusterUnavailable; is_connected() is False
    hub.heal("master")               # its watches deliver everything again, then CaughtUp
    hub.lose_answers("master", 1)    # the next write is carried out, and raises ClusterUnavailable all the same
    hub.cut_all() / hub.heal_all()   # the engine is down / back
    hub.lose_data()                  # it was down, and is back without its data

Buckets with a time to live follow the clock handed in. It passes the same contract tests as the real
link (tests/coordination/test_contract.py).
"""

from __future__ import annotations

import asyncio
import hashlib
from collections import deque
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from garrison.coordination.link import (
    MAX_BATCH_KEYS,
    MAX_FILE_BYTES,
    MAX_KEY_BYTES,
    MAX_VALUE_BYTES,
    TIMELINE_KEY,
    UNWATCHED_PREFIX,
    Answer,
    Begins,
    Bucket,
    BucketEnd,
    BucketEntry,
    BucketWrite,
    CaughtUp,
    Change,
    FileStore,
    Removed,
)
from garrison.coordination.transfer import Transfers
from garrison.core.clock import Clock, SystemClock
from garrison.core.errors import (
    ClusterUnavailable,
    Conflict,
    CoordinationError,
    KeyTaken,
    NodeUnavailable,
    Refused,
    WrongRevision,
)
from garrison.core.tasks import Stop, start_task


class _Wakeup:
    """Wakes all tasks that wait for a change."""

    def __init__(self) -> None:
        self._event = asyncio.Event()

    def ring(self) -> None:
        self._event.set()
        self._event = asyncio.Event()

    def next(self) -> asyncio.Event:
        return self._event


@dataclass
class _Table:
    """The entries of one bucket. `log` keeps all changes, so that a watcher can follow by position."""

    ttl_s: float | None
    entries: dict[str, BucketEntry] = field(default_factory=dict)
    deadlines: dict[str, float] = field(default_factory=dict)
    log: list[BucketEntry | Removed] = field(default_factory=list)
    revision: int = 0
    tombstones: dict[str, int] = field(default_factory=dict)


@dataclass
class _Node:
    is_cut: bool = False
    cuts: int = 0
    answers_to_lose: int = 0
    answers: dict[str, Answer] = field(default_factory=dict)
    refused_calls: int = 0


@dataclass(eq=False)
class _Inbox:
    node: str
    subject: str
    queue: deque[tuple[str, bytes]]


class Hub:
    """The engine that all links of one test share."""

    def __init__(self, clock: Clock | None = None) -> None:
        self.clock: Clock = clock or SystemClock()
        self.bell = _Wakeup()
        self.tables: dict[str, _Table] = {}
        self.file_stores: dict[str, dict[str, bytes]] = {}
        self.inboxes: list[_Inbox] = []
        self.dropped = 0
        self._nodes: dict[str, _Node] = {}

    def link(self, node_name: str) -> MemoryLink:
        """A connected link of `node_name`; calling it again gives a second link of the same node."""
        self._nodes.setdefault(node_name, _Node())
        return MemoryLink(self, node_name)

    def cut(self, node_name: str) -> None:
        """`node_name` reaches no member from now on."""
        node = self._nodes[node_name]
        if not node.is_cut:
            node.is_cut = True
            node.cuts += 1
        self.bell.ring()

    def heal(self, node_name: str) -> None:
        """`node_name` reaches the engine again."""
        self._nodes[node_name].is_cut = False
        self.bell.ring()

    def cut_all(self) -> None:
        """The engine is down."""
        for name in self._nodes:
            self.cut(name)

    def heal_all(self) -> None:
        """The engine is back."""
        for name in self._nodes:
            self.heal(name)

    def lose_data(self) -> None:
        """The engine comes back without anything that it had: its disks were replaced."""
        self.cut_all()
        for table in self.tables.values():
            for part in (table.entries, table.deadlines, table.log, table.tombstones):
                part.clear()
            table.revision = 0
        for store in self.file_stores.values():
            store.clear()
        self.heal_all()

    def go_back(self, copy: dict[str, _Table]) -> None:
        """The engine comes back from an older `copy` of its tables, as a restored virtual machine does."""
        self.cut_all()
        for name, table in copy.items():
            vars(self.tables[name]).update(vars(table))
        self.heal_all()

    def lose_answers(self, node_name: str, count: int) -> None:
        """The next `count` writes of `node_name` are carried out but raise `ClusterUnavailable`."""
        self._nodes[node_name].answers_to_lose = count

    def node(self, node_name: str) -> _Node | None:
        return self._nodes.get(node_name)

    def expire(self) -> None:
        """Remove the expired entries."""
        now = self.clock.monotonic()
        rang = False
        for table in self.tables.values():
            for key in [key for key, at in table.deadlines.items() if at <= now]:
                _remove(table, key)
                rang = True
        if rang:
            self.bell.ring()

    def next_deadline(self) -> float | None:
        """When the next entry of any bucket runs out of time."""
        deadlines = [at for table in self.tables.values() for at in table.deadlines.values()]
        return min(deadlines, default=None)


def _set(table: _Table, key: str, value: bytes, clock: Clock) -> int:
    table.revision += 1
    table.tombstones.pop(key, None)
    table.entries[key] = BucketEntry(key=key, value=bytes(value), revision=table.revision)
    if not key.startswith(UNWATCHED_PREFIX):
        table.log.append(table.entries[key])
    if table.ttl_s is not None:
        table.deadlines[key] = clock.monotonic() + table.ttl_s
    return table.revision


def _remove(table: _Table, key: str) -> None:
    table.deadlines.pop(key, None)
    if table.entries.pop(key, None) is not None:
        table.revision += 1
        table.tombstones[key] = table.revision
        if not key.startswith(UNWATCHED_PREFIX):
            table.log.append(Removed(key=key, revision=table.revision))


def _watched(table: _Table) -> list[BucketEntry]:
    present = (entry for entry in table.entries.values() if not entry.key.startswith(UNWATCHED_PREFIX))
    return sorted(present, key=lambda entry: entry.key)


def _listed(table: _Table) -> list[BucketEntry]:
    return [entry for entry in _watched(table) if entry.key != TIMELINE_KEY]


def check_together(writes: Sequence[BucketWrite], entries: Mapping[str, BucketEntry]) -> None:
    """Raise `Conflict` for a failed precondition, and `CoordinationError` for writes that a real engine refuses."""
    keys = {write.key for write in writes}
    if len(keys) < len(writes) or not 0 < len(writes) <= MAX_BATCH_KEYS:
        raise CoordinationError(f"{len(writes)} keys cannot be written together")
    wrong = {write.key for write in writes if _revision(entries.get(write.key)) != write.revision}
    if wrong:
        raise Conflict(frozenset(wrong))


def _revision(entry: BucketEntry | None) -> int:
    return 0 if entry is None else entry.revision


class MemoryLink:
    """One node's link; see `garrison.coordination.link.ClusterLink`."""

    def __init__(self, hub: Hub, node_name: str) -> None:
        self.node_name = node_name
        self.hub = hub
        self.transfers = Transfers(hub.clock)

    @property
    def _node(self) -> _Node:
        node = self.hub.node(self.node_name)
        assert node is not None
        return node

    def is_connected(self) -> bool:
        return not self._node.is_cut

    async def reach(self) -> None:
        """Yields once, as a real operation would, and raises while the node is cut off."""
        await asyncio.sleep(0)
        if self._node.is_cut:
            raise ClusterUnavailable(f"{self.node_name} reaches no member of the cluster engine")
        self.hub.expire()

    def written(self) -> None:
        """Ends a write: wakes the watchers, and loses the answer when the test asked for that."""
        self.hub.bell.ring()
        if self._node.answers_to_lose:
            self._node.answers_to_lose -= 1
            raise ClusterUnavailable("the answer was lost")

    @property
    def refused_calls(self) -> int:
        return self._node.refused_calls

    async def open_bucket(self, name: str, *, ttl_s: float | None = None) -> Bucket:
        await self.reach()
        return MemoryBucket(self, self.hub.tables.setdefault(name, _Table(ttl_s)))

    async def open_file_store(self, name: str) -> FileStore:
        await self.reach()
        return MemoryFiles(self, self.hub.file_stores.setdefault(name, {}))

    async def publish(self, subject: str, data: bytes) -> None:
        _check_size(data)
        await self.reach()
        for inbox in self.hub.inboxes:
            node = self.hub.node(inbox.node)
            if node is not None and not node.is_cut and _matches(inbox.subject, subject):
                if len(inbox.queue) == inbox.queue.maxlen:
                    self.hub.dropped += 1
                inbox.queue.append((subject, data))
        self.hub.bell.ring()

    async def subscribe(self, subject: str, stop: Stop) -> AsyncIterator[tuple[str, bytes]]:
        inbox = _Inbox(self.node_name, subject, deque(maxlen=1024))
        self.hub.inboxes.append(inbox)
        try:
            while not stop.is_set():
                if inbox.queue:
                    yield inbox.queue.popleft()
                else:
                    await self.wait(stop)
        finally:
            self.hub.inboxes.remove(inbox)

    async def wait(self, stop: Stop) -> None:
        """Returns after the next change of anything on the hub, an expiry included, or at `stop`."""
        waiting = [
            start_task(self.hub.bell.next().wait(), name="memory_coordination.bell"),
            start_task(stop.wait(), name="memory_coordination.stop"),
        ]
        if (deadline := self.hub.next_deadline()) is not None:
            pause_s = max(0.0, deadline - self.hub.clock.monotonic())
            waiting.append(start_task(self.hub.clock.sleep(pause_s), name="memory_coordination.deadline"))
        try:
            await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for task in waiting:
                task.cancel()
            await asyncio.gather(*waiting, return_exceptions=True)
        self.hub.expire()

    async def call(self, node: str, command: str, data: bytes, timeout_s: float) -> bytes:
        _check_size(data)
        await self.reach()
        there = self.hub.node(node)
        if there is None or there.is_cut:
            raise NodeUnavailable(f"node {node} does not answer")
        if command not in there.answers:
            there.refused_calls += 1
            raise Refused(f"Unknown command: {command}")
        asking = start_task(_ask(there.answers[command], data), name=f"memory_coordination.call.{command}")
        timing = start_task(self.hub.clock.sleep(timeout_s), name="memory_coordination.timeout")
        try:
            await asyncio.wait({asking, timing}, return_when=asyncio.FIRST_COMPLETED)
            if not asking.done():
                raise NodeUnavailable(f"node {node} did not answer {command} within {timeout_s} s")
            answer: bytes = asking.result()
            return answer
        finally:
            for task in (asking, timing):
                task.cancel()
            await asyncio.gather(asking, timing, return_exceptions=True)

    async def transfer_leadership(self, bucket: str) -> None:
        await self.reach()

    def register_handler(self, command: str, handler: Answer) -> None:
        self._node.answers[command] = handler


async def _ask(answer: Answer, data: bytes) -> bytes:
    try:
        return await answer(data)
    except (asyncio.CancelledError, Refused):
        raise
    except Exception as error:
        raise CoordinationError("the other node failed to answer") from error


class MemoryBucket:
    """See `garrison.coordination.link.Bucket`."""

    def __init__(self, link: MemoryLink, table: _Table) -> None:
        self._link = link
        self._table = table

    def _write(self, key: str, value: bytes) -> int:
        revision = _set(self._table, key, value, self._link.hub.clock)
        self._link.written()
        return revision

    async def _reach(self, key: str, value: bytes = b"") -> None:
        if not 0 < len(key.encode()) <= MAX_KEY_BYTES:
            raise CoordinationError("the key is empty or too long")
        _check_size(value)
        await self._link.reach()

    async def get(self, key: str) -> BucketEntry | None:
        await self._reach(key)
        return self._table.entries.get(key)

    async def create(self, key: str, value: bytes) -> int:
        await self._reach(key, value)
        if key in self._table.entries:
            raise KeyTaken(key)
        return self._write(key, value)

    async def put(self, key: str, value: bytes) -> int:
        await self._reach(key, value)
        return self._write(key, value)

    async def update(self, key: str, value: bytes, revision: int) -> int:
        await self._reach(key, value)
        present = self._table.entries.get(key)
        if present is None or present.revision != revision:
            raise WrongRevision(key)
        return self._write(key, value)

    async def delete(self, key: str, revision: int | None = None) -> None:
        await self._reach(key)
        present = self._table.entries.get(key)
        if revision is not None and (present is None or present.revision != revision):
            raise WrongRevision(key)
        if present is not None:
            _remove(self._table, key)
        self._link.written()

    async def write(self, writes: Sequence[BucketWrite]) -> list[int]:
        for write in writes:
            await self._reach(write.key, write.value or b"")
        check_together(writes, self._table.entries)
        table, revisions = self._table, []
        for write in writes:
            if write.value is None:
                _remove(table, write.key)
            else:
                _set(table, write.key, write.value, self._link.hub.clock)
            revisions.append(table.revision)
        self._link.written()
        return revisions

    async def list_entries(self) -> list[BucketEntry]:
        await self._link.reach()
        return _listed(self._table)

    async def read_end(self) -> BucketEnd:
        await self._link.reach()
        return BucketEnd(self._table.revision, self._table.revision)

    async def watch(
        self, stop: Stop, after: int = 0, known_keys: Iterable[str] = (), on_connect: Begins | None = None
    ) -> AsyncIterator[Change]:
        table, node = self._table, self._link._node
        delivered = set(known_keys)
        position, cuts = -1, -1
        while not stop.is_set():
            if node.is_cut:
                await self._link.wait(stop)
            elif cuts != node.cuts:
                if on_connect is not None:
                    try:
                        if not await on_connect():
                            return
                    except ClusterUnavailable:
                        continue
                cuts, position = node.cuts, len(table.log)
                present = sorted(_watched(table), key=lambda entry: entry.revision)
                gone = delivered - {entry.key for entry in present}
                delivered = {entry.key for entry in present}
                since, after = after, 0
                for entry in present:
                    if entry.revision > since:
                        yield entry
                for key in sorted(gone):
                    yield Removed(key=key, revision=table.tombstones.get(key, 0))
                yield CaughtUp()
            elif position < len(table.log):
                change = table.log[position]
                position += 1
                delivered.add(change.key) if isinstance(change, BucketEntry) else delivered.discard(
                    change.key
                )
                yield change
            else:
                await self._link.wait(stop)


class MemoryFiles:
    """See `garrison.coordination.link.FileStore`."""

    def __init__(self, link: MemoryLink, contents: dict[str, bytes]) -> None:
        self._link = link
        self._contents = contents

    async def put(self, content: bytes) -> str:
        if len(content) > MAX_FILE_BYTES:
            raise CoordinationError("the file is too long")
        await self._link.reach()
        digest = hashlib.sha256(content).hexdigest()
        self._contents[digest] = bytes(content)
        self._link.written()
        return digest

    async def get(self, digest: str) -> bytes:
        await self._link.reach()
        if digest not in self._contents:
            raise CoordinationError(f"no file with digest {digest[:64]}")
        return self._contents[digest]

    async def delete(self, digest: str) -> None:
        await self._link.reach()
        self._contents.pop(digest, None)
        self._link.written()


def _check_size(data: bytes) -> None:
    if len(data) > MAX_VALUE_BYTES:
        raise CoordinationError(f"{len(data)} bytes are more than {MAX_VALUE_BYTES}")


def _matches(pattern: str, subject: str) -> bool:
    wanted, found = pattern.split("."), subject.split(".")
    for place, token in enumerate(wanted):
        if token == ">":
            return len(found) > place
        if place >= len(found) or token not in ("*", found[place]):
            return False
    return len(wanted) == len(found)
