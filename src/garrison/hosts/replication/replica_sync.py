"""Keeps this node's file equal to the cluster's log, and copies another node's file when the log does not suffice."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from garrison.coordination.dispatcher import call_node, gather_answers, handler
from garrison.coordination.link import ClusterLink
from garrison.coordination.nats.log_store import EngineLog, LogSpan
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, Refused, StoreError
from garrison.core.log import printable
from garrison.core.request_process import RequestProcess
from garrison.core.rpc import Request, Via, rpc
from garrison.core.tasks import Stop, Wakeup, first_of, pause, run_all
from garrison.hosts.replication.snapshots import HostSnapshots
from garrison.hosts.replication.writer_commands import (
    ApplyEntries,
    CheckStore,
    OpenStore,
    WriterCommand,
    WriterReply,
)
from garrison.hosts.schema import REPAIRING, RESTORED, SUSPECT
from garrison.hosts.store.batch import BatchOutcome, LogPosition

log = logging.getLogger(__name__)


APPENDED = "hosts.appended"
"""The subject on which a node announces a new entry."""
POLL_S = 15.0
"""Time between two looks at the log, for entries whose announcement was lost."""
RETRY_S = 2.0
COMPARE_EVERY_S = 300.0
"""Time between two comparisons of this store with those of other nodes."""
MAX_ENTRIES = 16
"""Entries of one transaction."""


# Decides where a store continues in the log, and whether it needs the copy of another node.
#
# Each store counts the batches that it has ever applied. With the entries that the log still has for it, all healthy
# stores reach the same count. A store that cannot reach another's count has missed something, and copies that store. This
# one rule covers a new node, a long absence, a damaged file, a restored backup, and an engine that lost its data.


def can_continue_from(position: LogPosition, span: LogSpan) -> bool:
    """Return True when the log has all entries after the position."""
    return position.log == span.id and position.sequence >= span.first - 1


def next_sequence(position: LogPosition, span: LogSpan) -> int:
    """Return the next entry that a store can apply."""
    return position.sequence + 1 if can_continue_from(position, span) else span.first


def rank_snapshot_sources(own: LogPosition, others: Mapping[str, LogPosition], span: LogSpan) -> list[str]:
    """Return the nodes whose stores will be more complete than this one, the best first."""

    def reach(position: LogPosition) -> int:
        return position.batches - next_sequence(position, span)

    better = [name for name, position in others.items() if reach(position) > reach(own)]
    return sorted(better, key=lambda name: (-reach(others[name]), -others[name].moment))


# The node's side of the writer process, which starts with the first order.

MAX_ORDER_S = 1800.0
"""Time for one command, such as installing a large copy. The writer process is replaced afterwards."""


class WriterProcess(RequestProcess):
    """The process that writes the store at `path`. It takes one order at a time."""

    def __init__(self, path: Path) -> None:
        super().__init__("garrison.hosts.replication.writer_process", str(path))
        self._path = path

    async def ask(self, order: WriterCommand) -> WriterReply:
        """Return the reply. After a `StoreError`, the order was carried out completely or not at all."""
        try:
            answer = await self.exchange(msgspec.msgpack.encode(order), MAX_ORDER_S)
        except ChildProcessError as error:
            raise StoreError(str(self._path), f"its writer process {error}") from error
        reply = msgspec.msgpack.decode(answer, type=WriterReply)
        if reply.fault:
            await self.end()
            raise StoreError(str(self._path), reply.fault)
        return reply


@rpc("hosts_position", Via.CALL)
class ShowHostPosition(Request[LogPosition], frozen=True):
    """Return the place of a node's store in the log."""


class HostReplica:
    """This node's copy. `peers` names the other trusted nodes, and `applied` gets the outcome of each batch."""

    def __init__(
        self,
        link: ClusterLink,
        entries: EngineLog,
        path: Path,
        clock: Clock,
        peers: Callable[[], Sequence[str]],
        applied: Callable[[BatchOutcome], None],
    ) -> None:
        self._link = link
        self._entries = entries
        self._path = path
        self._clock = clock
        self._peers = peers
        self._applied = applied
        self._writer = WriterProcess(path)
        self._compare_at = clock.monotonic() + COMPARE_EVERY_S
        self._ahead_since: float | None = None
        self._advanced = asyncio.Event()
        self._span = LogSpan()
        self.snapshots = HostSnapshots(link, path, clock)
        self.wakeup = Wakeup()
        self.position = LogPosition()
        self.problem = ""

    @handler
    async def _get_position(self, request: ShowHostPosition) -> LogPosition:
        return self.position

    async def reach(self, sequence: int, within_s: float) -> bool:
        """Return True once the entry is applied; False after `within_s`, or when the store has a problem."""
        with suppress(TimeoutError):
            async with asyncio.timeout(within_s):
                while not self.problem:
                    if self.position.log == self._span.id and self.position.sequence >= sequence:
                        return True
                    await self._advanced.wait()
        return False

    async def run(self, stop: Stop) -> None:
        """Follow the log until `stop`."""
        try:
            (await first_of(stop.wait(), self._listen_for_appends(stop), self._follow_log(stop))).result()
        finally:
            self.snapshots.expire(is_ending=True)
            await self._writer.end()

    async def _listen_for_appends(self, stop: Stop) -> None:
        async for _ in self._link.subscribe(APPENDED, stop):
            self.wakeup.set()

    async def _follow_log(self, stop: Stop) -> None:
        while not stop.is_set():
            self.snapshots.expire()
            try:
                has_more = await self.step()
            except CoordinationError as error:
                log.debug("The log of host states is not readable: %s", error)
                await pause(self._clock, RETRY_S, stop)
            except StoreError as error:
                problem = f"the host states on this node are not up to date: {printable(str(error), 400)}"
                is_lasting, self.problem = problem == self.problem, problem
                if not is_lasting:
                    log.error("%s", problem)
                await pause(self._clock, POLL_S if is_lasting else RETRY_S, stop)
            else:
                self.problem = ""
                if not has_more:
                    await first_of(self.wakeup.wait(stop), self._clock.sleep(POLL_S))

    async def step(self) -> bool:
        """Apply some entries; return True when there are more. Raises `CoordinationError` or `StoreError`."""
        await self._open_store()
        span = self._span = await self._entries.span()
        is_adrift = bool(span.id) and not can_continue_from(self.position, span)
        if is_adrift or self._clock.monotonic() >= self._compare_at:
            if await self._copy_better_store(span):
                return True
            # a node with a better store may still be starting
            wait_s = POLL_S if is_adrift else COMPARE_EVERY_S
            self._compare_at = self._clock.monotonic() + wait_s
        if is_adrift and span.first > 1:
            log.warning(
                "No live node has the host states before entry %d: agents send them again.", span.first
            )
        first = next_sequence(self.position, span)
        last = min(span.last, first + MAX_ENTRIES - 1)
        if self._is_rewound(span) or is_adrift or first <= last:
            entries = await run_all(*map(self._entries.read, range(first, last + 1)), name="hosts.read")
            if None in entries and await self._entries.span() != span:
                return True  # otherwise the engine has lost the entry for good
            await self._send_writer_command(
                ApplyEntries(span.id, last, [entry for entry in entries if entry is not None])
            )
        if last >= span.last:
            self._path.with_name(REPAIRING).unlink(missing_ok=True)
        return last < span.last

    @property
    def is_current(self) -> bool:
        """True when the store has all entries that this node knows of."""
        return not self.problem and self.position.sequence >= self._span.last

    @property
    def is_damaged(self) -> bool:
        """True from a reader's report of damage until the store is checked or rebuilt."""
        return any(self._path.with_name(mark).exists() for mark in (SUSPECT, REPAIRING))

    async def _open_store(self) -> None:
        if (suspect := self._path.with_name(SUSPECT)).exists():
            try:
                if self._path.exists():
                    await self._send_writer_command(CheckStore())
            finally:
                suspect.unlink(missing_ok=True)
        if (restored := self._path.with_name(RESTORED)).exists():
            await self._send_writer_command(OpenStore(str(restored)))
        elif not self._path.exists():
            await self._writer.end()
            self.position = LogPosition()
        elif not self._writer.is_started:
            await self._send_writer_command(OpenStore())

    def _is_rewound(self, span: LogSpan) -> bool:
        """Return True when the log stays behind the store, because the engine was reset to an older state."""
        now = self._clock.monotonic()
        if self.position.log != span.id or self.position.sequence <= span.last:
            self._ahead_since = None
        elif self._ahead_since is None:
            self._ahead_since = now
        return self._ahead_since is not None and now - self._ahead_since > POLL_S

    async def _copy_better_store(self, span: LogSpan) -> bool:
        """Return True after the store was replaced; False when no node has a better one."""
        asked = {node: call_node(self._link, node, ShowHostPosition()) for node in self._peers()}
        positions, faults = (await gather_answers(asked)).answers, []
        if (await self._entries.span()).id != span.id:
            raise CoordinationError("the log is new")
        for node in rank_snapshot_sources(self.position, positions, span):
            self.problem = self.problem or f"the host states are being copied from {node}"
            try:
                copy = await self.snapshots.fetch(node)
            except (CoordinationError, Refused, OSError) as error:
                faults.append(f"the copy from {node} failed: {error}")
                continue
            await self._send_writer_command(OpenStore(str(copy)))
            log.info("The host states were copied from %s.", node)
            return True
        if faults:
            raise StoreError(str(self._path), faults[0])
        return False

    async def _send_writer_command(self, order: WriterCommand) -> None:
        reply = await self._writer.ask(order)
        self.position = reply.position
        self._advanced.set()
        self._advanced = asyncio.Event()
        for warning in reply.warnings:
            log.warning("Host states: %s", printable(warning, 200))
        for outcome in reply.outcomes:
            self._applied(outcome)
