"""The cluster engine of a simulated world: the double of `tests/support/memory_coordination.py` behind a network that fails.

Every operation is a request that travels to the engine, is carried out there or not, and an answer that travels back or
not; the node waits OPERATION_TIMEOUT_S for it and then raises `ClusterUnavailable`, whatever became of the request. So a write
may be carried out long after its writer gave up. Requests of one node arrive in their order.

    network.split({"m1"}, {"m2", "m3"})    m1 has no majority: its operations fail, its reads may be stale
    network.loss = 0.2                     the share of lost requests and of lost answers
    network.max_delay_s = 1.5             the longest delay in each direction

Watches deliver late and in order. After a split they deliver all entries again, as the real link does.
Each start of a member is a new process, whose mark a node adds to a bucket before it uses that (see `timeline`).
"""

from __future__ import annotations

import asyncio
import hashlib
import random
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from copy import deepcopy
from typing import Any, TypeVar

from garrison.coordination import timeline
from garrison.coordination.link import (
    MAX_FILE_BYTES,
    MAX_KEY_BYTES,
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
from garrison.coordination.session import OPERATION_TIMEOUT_S
from garrison.coordination.transfer import Transfers
from garrison.core.errors import (
    ClusterUnavailable,
    CoordinationError,
    KeyTaken,
    NodeUnavailable,
    Refused,
    WrongRevision,
)
from garrison.core.tasks import Stop
from tests.simulation.clocks import SimClock
from tests.simulation.loop import Owner, SimLoop
from tests.support.memory_coordination import (
    _check_size,
    _listed,
    _matches,
    _remove,
    _Table,
    _watched,
    check_together,
)

T = TypeVar("T")
EngineData = tuple[dict[str, _Table], dict[str, bytes]]
STALE_READS_FOR_S = 8.0
"""Time for which a disconnected leader still answers reads with old data."""


class Network:
    """The connections between hosts, and their quality."""

    def __init__(self, random_: random.Random) -> None:
        self._random = random_
        self._side: dict[str, int] = {}
        self.loss = 0.0
        self.loses_next = False
        self.max_delay_s = 0.004

    def split(self, *sides: Iterable[str]) -> None:
        """Hosts of one side reach each other only; those that are not named stay on the first side."""
        self._side = {host: number for number, side in enumerate(sides) for host in side}

    def heal(self) -> None:
        """End the network split."""
        self._side = {}

    def reaches(self, one: str, other: str) -> bool:
        return self._side.get(one, 0) == self._side.get(other, 0)

    def is_lost(self) -> bool:
        if self.loses_next:
            self.loses_next = False
            return True
        return bool(self.loss) and self._random.random() < self.loss

    def delay_s(self) -> float:
        return self._random.random() * self.max_delay_s


class SimHub:
    """The engine that all links share. `members` are hosts whose engines run; a majority of them takes writes."""

    def __init__(
        self, loop: SimLoop, network: Network, members: Iterable[str], random_: random.Random
    ) -> None:
        self.loop = loop
        self.network = network
        self.members = tuple(members)
        self.up = set(self.members)
        self.tables: dict[str, _Table] = {}
        self.contents: dict[str, bytes] = {}
        self.links: dict[str, SimLink] = {}
        self.owner = Owner("engine")
        self.random = random_
        self.leader = self.stale_leader = self.members[0]
        self.stale: dict[str, dict[str, BucketEntry]] = {}
        self.stale_until = -1.0
        self.on_write: Callable[[str, str, str, bytes | None], None] = lambda node, table, key, value: None
        self.starts = dict.fromkeys(self.members, 0)
        self._were_up = set(self.up)
        self.rollbacks = 0

    # -- reachability ---------------------------------------------------------------------------------------------

    def members_of(self, node: str) -> list[str]:
        return [member for member in self.members if member in self.up and self.network.reaches(node, member)]

    def has_majority(self, node: str) -> bool:
        return len(self.members_of(node)) * 2 > len(self.members)

    def changed(self) -> None:
        """Apply a change of the network or the members. A node restarts its watches when it regains the majority."""
        for member in self.up - self._were_up:
            self.starts[member] += 1
        self._were_up = set(self.up)
        leader_alone = self.leader not in self.up or not self.has_majority(self.leader)
        if leader_alone:
            if self.leader in self.up:
                self.stale = {name: dict(table.entries) for name, table in self.tables.items()}
                self.stale_until = self.loop.time() + STALE_READS_FOR_S
                self.stale_leader = self.leader
            fit = [member for member in self.members if member in self.up and self.has_majority(member)]
            if fit:
                self.leader = self.random.choice(fit)
        for link in self.links.values():
            link.look()

    def find_process(self, node: str) -> str:
        """Return the id of the engine process that the node uses; empty without one."""
        members = self.members_of(node)
        member = node if node in members else next(iter(members), "")
        return member and f"{member}-{self.starts[member]}"

    # -- tables ---------------------------------------------------------------------------------------------------

    def table(self, name: str, ttl_s: float | None) -> _Table:
        return self.tables.setdefault(name, _Table(ttl_s))

    def copy_data(self) -> EngineData:
        """Return all that the members have on their disks."""
        return deepcopy(self.tables), dict(self.contents)

    def go_back(self, data: EngineData) -> None:
        """Replace the data by an earlier copy. All members must be down, so no request and no watch goes on."""
        assert not self.up
        self.rollbacks += 1
        tables, self.contents = data
        self.stale_until = -1.0
        for name, table in self.tables.items():
            vars(table).update(vars(tables.get(name) or _Table(table.ttl_s)))
            for key, deadline in table.deadlines.items():
                self.loop.call_at(deadline, self._expire, name, key, context=self.owner.context)
        for link in self.links.values():
            for watch in link._watches:
                watch.is_new = True

    def written(self, name: str, key: str, deadline: float | None = None) -> None:
        if deadline is not None:
            self.loop.call_at(deadline, self._expire, name, key, context=self.owner.context)
        for link in self.links.values():
            link.told(name)

    def _expire(self, name: str, key: str) -> None:
        table = self.tables[name]
        if table.deadlines.get(key, float("inf")) <= self.loop.time():
            _remove(table, key)
            self.written(name, key)

    def stale_entry(self, node: str, name: str, key: str) -> tuple[bool, BucketEntry | None]:
        """Return (True, the old entry) for a node that still reads from a disconnected leader."""
        if (
            self.loop.time() < self.stale_until
            and self.stale_leader in self.up
            and self.network.reaches(node, self.stale_leader)
            and not self.has_majority(node)
        ):
            return True, self.stale.get(name, {}).get(key)
        return False, None


class SimLink:
    """The link of one node process; see `garrison.coordination.link.ClusterLink`."""

    def __init__(self, hub: SimHub, node_name: str, owner: Owner) -> None:
        self.transfers = Transfers(SimClock(hub.loop))
        self.node_name = node_name
        self.hub = hub
        self.owner = owner
        self._buckets: dict[str, SimBucket] = {}
        self._answers: dict[str, Answer] = {}
        self._watches: list[_Watch] = []
        self._inboxes: list[tuple[str, deque[tuple[str, bytes]], asyncio.Event]] = []
        self._last_arrival = 0.0
        self._had_majority = hub.has_majority(node_name)
        hub.links[node_name] = self

    def is_connected(self) -> bool:
        return bool(self.hub.members_of(self.node_name))

    def is_writable(self) -> bool:
        return self.hub.has_majority(self.node_name)

    # -- requests -------------------------------------------------------------------------------------------------

    async def submit(self, work: Callable[[], T], stale: Callable[[], tuple[bool, Any]] | None = None) -> T:
        """The result of `work`, which the engine carries out when the request arrives, if it does."""
        hub = self.hub
        if not self.is_connected():
            await asyncio.sleep(0.001)
            raise ClusterUnavailable(f"{self.node_name} reaches no member of the cluster engine")
        answer: asyncio.Future[T] = hub.loop.create_future()
        if not hub.network.is_lost():
            self._last_arrival = max(self._last_arrival, hub.loop.time() + hub.network.delay_s())
            request = (work, stale, answer, hub.rollbacks)
            hub.loop.call_at(self._last_arrival, self._arrive, *request, context=hub.owner.context)
        timer = hub.loop.call_later(OPERATION_TIMEOUT_S, _give_up, answer)
        try:
            return await answer
        finally:
            timer.cancel()

    def _arrive(
        self,
        work: Callable[[], T],
        stale: Callable[[], tuple[bool, Any]] | None,
        answer: asyncio.Future[T],
        rollbacks: int,
    ) -> None:
        hub = self.hub
        if rollbacks != hub.rollbacks:
            return
        result: Any = None
        error: CoordinationError | None = None
        if hub.has_majority(self.node_name):
            try:
                result = work()
            except CoordinationError as raised:
                error = raised
        else:
            is_stale, result = stale() if stale is not None else (False, None)
            if not is_stale:
                return
        if not hub.network.is_lost():
            hub.loop.call_later(
                hub.network.delay_s(), self._deliver, answer, result, error, context=self.owner.context
            )

    def _deliver(self, answer: asyncio.Future[Any], result: Any, error: CoordinationError | None) -> None:
        if answer.done() or not self.is_connected():
            return
        if error is not None:
            answer.set_exception(error)
        else:
            answer.set_result(result)

    # -- buckets and files ----------------------------------------------------------------------------------------

    async def open_bucket(self, name: str, *, ttl_s: float | None = None) -> Bucket:
        if name not in self._buckets:
            await self.submit(lambda: self.hub.table(name, ttl_s))
            self._buckets[name] = SimBucket(self, name, ttl_s)
        return self._buckets[name]

    async def open_file_store(self, name: str) -> FileStore:
        return SimFiles(self)

    def look(self) -> None:
        """The network changed."""
        has = self.hub.has_majority(self.node_name)
        if has and not self._had_majority:
            for watch in self._watches:
                self.hub.loop.call_later(
                    self.hub.random.random() * 3.0, watch.begin_anew, context=self.owner.context
                )
        self._had_majority = has

    def told(self, name: str) -> None:
        """Notify this node's watches of a changed table, after a delay."""
        if not self._had_majority:
            return
        for watch in self._watches:
            if watch.name == name:
                watch.expect(len(watch.table.log))

    # -- subjects and calls ---------------------------------------------------------------------------------------

    async def publish(self, subject: str, data: bytes) -> None:
        if not self.is_connected():
            raise ClusterUnavailable(f"{self.node_name} reaches no member of the cluster engine")
        await asyncio.sleep(0)
        for link in self.hub.links.values():
            if self.hub.network.reaches(self.node_name, link.node_name) and not self.hub.network.is_lost():
                self.hub.loop.call_later(
                    self.hub.network.delay_s(), link.hear, subject, data, context=link.owner.context
                )

    def hear(self, subject: str, data: bytes) -> None:
        for pattern, queue, event in self._inboxes:
            if _matches(pattern, subject):
                queue.append((subject, data))
                event.set()

    async def subscribe(self, subject: str, stop: Stop) -> AsyncIterator[tuple[str, bytes]]:
        inbox: tuple[str, deque[tuple[str, bytes]], asyncio.Event] = (
            subject,
            deque(maxlen=1024),
            asyncio.Event(),
        )
        self._inboxes.append(inbox)
        try:
            while not stop.is_set():
                if inbox[1]:
                    yield inbox[1].popleft()
                else:
                    inbox[2].clear()
                    await _first(inbox[2], stop)
        finally:
            self._inboxes.remove(inbox)

    async def call(self, node: str, command: str, data: bytes, timeout_s: float) -> bytes:
        hub = self.hub
        if not self.is_connected():
            await asyncio.sleep(0.001)
            raise ClusterUnavailable(f"{self.node_name} reaches no member of the cluster engine")
        answer: asyncio.Future[bytes] = hub.loop.create_future()
        there = hub.links.get(node)
        if there is None or there.owner.is_dead:
            await asyncio.sleep(hub.network.delay_s())
            raise NodeUnavailable(f"node {node} does not answer")
        if hub.network.reaches(self.node_name, node) and not hub.network.is_lost():
            hub.loop.call_later(
                hub.network.delay_s(), there._asked, self, command, data, answer, context=there.owner.context
            )
        timer = hub.loop.call_later(timeout_s, _give_up_call, answer, node, command)
        try:
            return await answer
        finally:
            timer.cancel()

    def _asked(self, asker: SimLink, command: str, data: bytes, answer: asyncio.Future[bytes]) -> None:
        self.hub.loop.spawn(self.owner, self._reply(asker, command, data, answer), name=f"call {command}")

    async def _reply(self, asker: SimLink, command: str, data: bytes, answer: asyncio.Future[bytes]) -> None:
        result: bytes = b""
        error: Exception | None = None
        try:
            if command not in self._answers:
                raise Refused(f"Unknown command: {command}")
            result = await self._answers[command](data)
        except Refused as refusal:
            error = refusal
        except Exception as failure:  # noqa: BLE001  as the real link: the caller hears of it, this node goes on
            error = CoordinationError(f"the other node failed to answer: {failure!r}")
        network = self.hub.network
        if network.reaches(self.node_name, asker.node_name) and not network.is_lost():
            self.hub.loop.call_later(
                network.delay_s(), _answer, answer, result, error, context=asker.owner.context
            )

    async def list_streams(self) -> tuple[()]:
        """Return no streams, because the simulated engine has no replicas that could lag."""
        return await self.submit(tuple)

    async def transfer_leadership(self, bucket: str) -> None:
        await asyncio.sleep(0)

    def register_handler(self, command: str, handler: Answer) -> None:
        self._answers[command] = handler


class SimBucket:
    """See `garrison.coordination.link.Bucket`."""

    def __init__(self, link: SimLink, name: str, ttl_s: float | None, *, is_marked: bool = True) -> None:
        self._link = link
        self._name = name
        self._table = link.hub.table(name, ttl_s)
        # No simulated node keeps a copy of these buckets.
        self._needs_marks = is_marked and name in timeline.BUCKETS - {
            "drains",
            "journal",
            "histories",
            "versions",
        }
        self._marked_process, self._marking = "", asyncio.Lock()

    async def _mark_process(self) -> None:
        link = self._link
        while self._needs_marks and link.hub.find_process(link.node_name) not in ("", self._marked_process):
            async with self._marking:
                if (process := link.hub.find_process(link.node_name)) not in ("", self._marked_process):
                    await timeline.mark_start(SimBucket(link, self._name, None, is_marked=False), process)
                    self._marked_process = process

    async def _submit(self, work: Callable[[], T], stale: Callable[[], tuple[bool, Any]] | None = None) -> T:
        await self._mark_process()
        return await self._link.submit(work, stale)

    def _check(self, key: str, value: bytes = b"") -> None:
        if not 0 < len(key.encode()) <= MAX_KEY_BYTES:
            raise CoordinationError("the key is empty or too long")
        _check_size(value)

    def _write(self, key: str, value: bytes) -> int:
        table, hub = self._table, self._link.hub
        table.revision += 1
        table.entries[key] = BucketEntry(key=key, value=bytes(value), revision=table.revision)
        if not key.startswith(UNWATCHED_PREFIX):
            table.log.append(table.entries[key])
        deadline = None
        if table.ttl_s is not None:
            deadline = table.deadlines[key] = hub.loop.time() + table.ttl_s
        hub.written(self._name, key, deadline)
        hub.on_write(self._link.node_name, self._name, key, value)
        return table.revision

    def _delete(self, key: str) -> int:
        if key in self._table.entries:
            _remove(self._table, key)
            self._link.hub.written(self._name, key)
            self._link.hub.on_write(self._link.node_name, self._name, key, None)
        return self._table.revision

    async def get(self, key: str) -> BucketEntry | None:
        return await self._submit(
            lambda: self._table.entries.get(key),
            lambda: self._link.hub.stale_entry(self._link.node_name, self._name, key),
        )

    async def create(self, key: str, value: bytes) -> int:
        self._check(key, value)

        def work() -> int:
            if key in self._table.entries:
                raise KeyTaken(key)
            return self._write(key, value)

        return await self._submit(work)

    async def put(self, key: str, value: bytes) -> int:
        self._check(key, value)
        return await self._submit(lambda: self._write(key, value))

    async def update(self, key: str, value: bytes, revision: int) -> int:
        self._check(key, value)

        def work() -> int:
            self._demand(key, revision)
            return self._write(key, value)

        return await self._submit(work)

    def _demand(self, key: str, revision: int) -> None:
        present = self._table.entries.get(key)
        if present is None or present.revision != revision:
            raise WrongRevision(key)

    async def delete(self, key: str, revision: int | None = None) -> None:
        def work() -> None:
            if revision is not None:
                self._demand(key, revision)
            self._delete(key)

        await self._submit(work)

    async def write(self, writes: Sequence[BucketWrite]) -> list[int]:
        for write in writes:
            self._check(write.key, write.value or b"")

        def work() -> list[int]:
            check_together(writes, self._table.entries)
            return [
                self._delete(write.key) if write.value is None else self._write(write.key, write.value)
                for write in writes
            ]

        return await self._submit(work)

    async def list_entries(self) -> list[BucketEntry]:
        return await self._submit(lambda: _listed(self._table))

    async def read_end(self) -> BucketEnd:
        return await self._submit(lambda: BucketEnd(self._table.revision, self._table.revision))

    async def watch(
        self, stop: Stop, after: int = 0, known_keys: Iterable[str] = (), on_connect: Begins | None = None
    ) -> AsyncIterator[Change]:
        watch = _Watch(self._link, self._name, self._table)
        self._link._watches.append(watch)
        delivered = set(known_keys)
        try:
            while not stop.is_set():
                if watch.is_new:
                    if not self._link.is_writable():
                        watch.news.clear()
                        await _first(watch.news, stop)
                        continue
                    rollbacks = self._link.hub.rollbacks
                    try:
                        await self._mark_process()
                        if on_connect is not None and not await on_connect():
                            return
                    except ClusterUnavailable:
                        continue
                    watch.is_new = False
                    await asyncio.sleep(self._link.hub.network.delay_s())
                    if rollbacks != self._link.hub.rollbacks:
                        watch.is_new = True
                        continue
                    present = sorted(_watched(self._table), key=lambda entry: entry.revision)
                    position = watch.visible = len(self._table.log)
                    gone = delivered - {entry.key for entry in present}
                    delivered = {entry.key for entry in present}
                    since, after = after, 0
                    for entry in present:
                        if entry.revision > since:
                            yield entry
                    for key in sorted(gone):
                        yield Removed(key=key, revision=self._table.tombstones.get(key, 0))
                    yield CaughtUp()
                elif position < watch.visible:
                    change = self._table.log[position]
                    position += 1
                    delivered.add(change.key) if isinstance(change, BucketEntry) else delivered.discard(
                        change.key
                    )
                    yield change
                else:
                    watch.news.clear()
                    await _first(watch.news, stop)
        finally:
            self._link._watches.remove(watch)


class _Watch:
    """The position of one watch in its table's log."""

    def __init__(self, link: SimLink, name: str, table: _Table) -> None:
        self._link = link
        self.name = name
        self.table = table
        self.visible = 0
        self.is_new = True
        self.news = asyncio.Event()

    def begin_anew(self) -> None:
        self.is_new = True
        self.news.set()

    def expect(self, position: int) -> None:
        hub = self._link.hub
        hub.loop.call_later(
            hub.network.delay_s(), self._see, position, hub.rollbacks, context=self._link.owner.context
        )

    def _see(self, position: int, rollbacks: int) -> None:
        if position > self.visible and self._link.is_writable() and rollbacks == self._link.hub.rollbacks:
            self.visible = position
            self.news.set()


class SimFiles:
    """See `garrison.coordination.link.FileStore`."""

    def __init__(self, link: SimLink) -> None:
        self._link = link

    async def put(self, content: bytes) -> str:
        if len(content) > MAX_FILE_BYTES:
            raise CoordinationError("the file is too long")
        digest = hashlib.sha256(content).hexdigest()
        await self._link.submit(lambda: self._link.hub.contents.__setitem__(digest, bytes(content)))
        return digest

    async def get(self, digest: str) -> bytes:
        content = await self._link.submit(lambda: self._link.hub.contents.get(digest))
        if content is None:
            raise CoordinationError("no file with that digest")
        return content

    async def delete(self, digest: str) -> None:
        await self._link.submit(lambda: self._link.hub.contents.pop(digest, None))


async def _first(event: asyncio.Event, stop: Stop) -> None:
    """Returns at the event or at `stop`."""
    loop = asyncio.get_running_loop()
    waiter = loop.create_future()
    both = (event._waiters, stop._event._waiters)  # type: ignore[attr-defined]
    for waiters in both:
        waiters.append(waiter)
    try:
        if not event.is_set() and not stop.is_set():
            await waiter
    finally:
        for waiters in both:
            waiters.remove(waiter)


def _give_up(answer: asyncio.Future[Any]) -> None:
    if not answer.done():
        answer.set_exception(ClusterUnavailable("no answer in time"))


def _give_up_call(answer: asyncio.Future[Any], node: str, command: str) -> None:
    if not answer.done():
        answer.set_exception(NodeUnavailable(f"node {node} did not answer {command} in time"))


def _answer(answer: asyncio.Future[bytes], result: bytes, error: Exception | None) -> None:
    if answer.done():
        return
    if error is not None:
        answer.set_exception(error)
    else:
        answer.set_result(result)
