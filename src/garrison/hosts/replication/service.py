"""The host states as a part of a node.

    agents ─▶ intake ─▶ sender ═▶ the cluster's log ═▶ replica ─▶ writer process ─▶ states.db
       ▲                                                  │
       └──────────────────── replies ◀────────────────────┘

A restricted node has only intake and sender. The master also ends the rows of removed agents, and deletes old history.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from garrison.coordination.client import EngineLink
from garrison.coordination.gateway.client import GatewayLink
from garrison.coordination.gateway.message import PassHostStates
from garrison.coordination.nats.log_store import EngineLog
from garrison.core.batches import batched
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import CoordinationError, PeerError, Refused, StoreError
from garrison.core.tasks import Stop, Wakeup, first_of, pause
from garrison.hosts.reader import RunningSync, TableFacts, read_hosts
from garrison.hosts.replication.replica_sync import APPENDED, HostReplica
from garrison.hosts.replication.replies_client import STALLED_S, HostReplies
from garrison.hosts.replication.sender_client import BatchSender
from garrison.hosts.schema import (
    SECOND,
    agent_number,
    format_agent_id,
    from_timestamp_us,
    store_path,
    to_timestamp_us,
)
from garrison.hosts.store.batch import HostBatch, decode_host_batch
from garrison.hosts.store.upkeep_store import PRUNE_STEPS
from garrison.hosts.tables import FIM_TABLES, INVENTORY_TABLES, TABLES, HostTable

log = logging.getLogger(__name__)

MAX_LEAD = 200
"""Entries by which the log may lead this node's store before the sender waits."""
APPLIED_WITHIN_S = 8.0
"""Time for a change to reach this node's store. It is shorter than the timeout of an API request."""
FINISH_WITHIN_S = 1.0
"""Time for the last changes to reach the engine when the node stops."""
STATUS_WITHIN_S = 1.5
"""Time for the status of a restricted node's new agent."""
ROUND_S, UPKEEP_EVERY_S = 60.0, 3600.0
ELECTION_S, ELECTION_POLL_S = 120.0, 1.0
"""A node remembers a removal this long, because it may become the master."""
MAX_ORDERED = 100
"""Agents in one order."""
MAX_RETIRED = 10
"""Removed agents whose rows one order moves into the history. The others follow in the next orders."""
RESUME_EVERY_S = 5.0
"""Interval of the search for stalled synchronizations."""
_DAY = 86400


@dataclass(frozen=True, slots=True, kw_only=True)
class HostDependencies:
    """The other parts of the node. Agents are named by their ids."""

    link: EngineLink
    clock: Clock
    entropy: Entropy
    peers: Callable[[], Sequence[str]]
    """The other live, trusted nodes."""
    send: Callable[[str, bytes], Awaitable[object]]
    node_of: Callable[[str], str]
    is_registered: Callable[[str], bool]
    is_reserved: Callable[[str], bool]
    """True for a removed agent whose id no other agent can get."""
    session_of: Callable[[str], str]
    """The agent's session; empty while it has none."""
    may_delete: Callable[[], bool]
    """True on the master, while its registry is complete."""


class HostStates:
    """The host states of the node at `root`. Former rows are kept for `max_age_s`."""

    def __init__(self, root: Path, max_age_s: int, deps: HostDependencies) -> None:
        link, clock = deps.link, deps.clock
        self.path = store_path(root)
        self._max_age_s = max_age_s
        self._deps = deps
        self._log = EngineLog(link, "hosts", deps.entropy)
        self._replies = HostReplies(link.node_name, deps.send, clock)
        self._sender = BatchSender(link.node_name, self._append_entry, clock, deps.entropy)
        self._removed: list[int] = []
        self._unordered: dict[str, float] = {}
        """Removals that this node saw while it was not the master, each with the time to forget it."""
        self._wakeup = Wakeup()
        self._overload = ""
        self._overflowed = 0
        self.replica = HostReplica(link, self._log, self.path, clock, deps.peers, self._replies.take)

    @property
    def moment(self) -> int:
        """The moment of the last message in this node's store; 0 without any."""
        return self.replica.position.moment

    def problems(self) -> list[str]:
        """Return the texts for the node's status."""
        damage = "the host states on this node are damaged and being repaired: ask another node meanwhile"
        texts = self.replica.problem, self._sender.problem, self._overload, self._replies.problem()
        found = [text for text in (damage if self.replica.is_damaged else "", *texts) if text]
        if self.moment > to_timestamp_us(self._deps.clock.now()) + _DAY * SECOND:
            found.append(
                f"the host states are dated {from_timestamp_us(self.moment):%Y-%m-%d}: check the clocks of all nodes"
            )
        return found

    def dropped(self) -> dict[str, int]:
        """Return the numbers of dropped messages and answers since the start, by reason."""
        return {"queue_full": self._overflowed + self._sender.intake.dropped, **self._replies.dropped}

    def take(self, agent: str, queue: str, text: bytes, at: float) -> None:
        """Take a message of one of `batch.QUEUES`, which arrived at `at`, in Unix seconds."""
        try:
            self._sender.intake.add((agent_number(agent), queue, text), at, self._deps.clock.monotonic())
        except PeerError as error:
            self._replies.report(agent, f"a message of queue {queue} is ignored, because {error.reason}")
        self._sender.wakeup.set()

    async def append_from_restricted_node(self, node: str, entry: bytes) -> None:
        """Append the messages of a restricted node's own agents. Its orders and its time are ignored."""
        deps = self._deps
        messages = [
            (format_agent_id(agent), queue, text) for agent, queue, text in decode_host_batch(entry).messages
        ]
        if any(deps.node_of(agent) != node for agent, _, _ in messages):
            await deps.clock.sleep(STATUS_WITHIN_S)
        await self._sender.flush()  # fails during an outage, so that repeated requests do not pile up here
        at = deps.clock.now().timestamp()
        for agent, queue, text in messages:
            if deps.node_of(agent) == node and deps.is_registered(agent):
                self.take(agent, queue, text, at)
        await self._sender.flush()  # the next batch may go to another gateway

    async def clear(self, agents: Iterable[int], tables: Iterable[HostTable]) -> None:
        """Move the present rows into the history, and return when this node shows that. `CoordinationError` otherwise."""
        if isinstance(self._deps.link, GatewayLink):
            raise Refused("A restricted node has no host states: ask a node that holds the key", 4000)
        names = [table.name for table in tables]
        for some in batched(agents, MAX_ORDERED):
            if not await self._apply_changes(
                HostBatch(cleared=[(agent, name) for agent in some for name in names])
            ):
                raise CoordinationError(
                    "the cluster has taken the change, but this node has not applied it yet"
                )

    def remove(self, agent: str) -> None:
        """End the rows of a removed agent soon, if this node is the master or becomes it within ELECTION_S."""
        if not self.moment:
            return
        if self._deps.may_delete():
            self._removed.append(agent_number(agent))
        else:
            self._unordered[agent] = self._deps.clock.monotonic() + ELECTION_S
        self._wakeup.set()

    async def run(self, stop: Stop) -> None:
        """Run until `stop`."""
        duties = [self._sender.run(stop), self._replies.run(stop), self._run_periodic_work(stop)]
        if not isinstance(self._deps.link, GatewayLink):
            duties += [self.replica.run(stop), self._resume_syncs(stop)]
        (await first_of(stop.wait(), *duties)).result()
        await self._sender.finish(FINISH_WITHIN_S)

    async def _append_entry(self, entry: bytes) -> int:
        link = self._deps.link
        if isinstance(link, GatewayLink):
            await link.ask(PassHostStates(entry))
            return 0
        sequence = await self._log.append(entry)
        with suppress(CoordinationError):  # the nodes also poll
            await link.publish(APPENDED, b"")
        if sequence > MAX_LEAD:
            await self.replica.reach(sequence - MAX_LEAD, APPLIED_WITHIN_S)
        return sequence

    async def _apply_changes(self, changes: HostBatch) -> bool:
        sequence = await self._sender.order(changes)
        self.replica.wakeup.set()
        return await self.replica.reach(sequence, APPLIED_WITHIN_S)

    async def _run_periodic_work(self, stop: Stop) -> None:
        clock, intake = self._deps.clock, self._sender.intake
        upkeep_at = clock.monotonic() + UPKEEP_EVERY_S
        while not stop.is_set():
            await first_of(self._wakeup.wait(stop), clock.sleep(ROUND_S), self._take_over_removals())
            self._replies.request_results()
            dropped, intake.dropped, self._overload = intake.dropped, 0, ""
            self._overflowed += dropped
            if dropped:
                self._overload = (
                    f"{dropped} messages about host states found the queue full: agents send them again"
                )
                log.warning("%s", self._overload)
            try:
                await self._retire_removed_agents()
                if clock.monotonic() >= upkeep_at and self.moment and self._deps.may_delete():
                    upkeep_at = clock.monotonic() + UPKEEP_EVERY_S
                    await self.upkeep()
            except (CoordinationError, StoreError) as error:
                log.warning("Old host states are deleted later: %s", error)

    async def _resume_syncs(self, stop: Stop) -> None:
        """Ask agents for the rest of synchronizations that stalled, for example with a killed node."""
        deps, idle_at = self._deps, 0
        while await pause(deps.clock, RESUME_EVERY_S, stop):
            if self.replica.is_damaged:
                self.replica.wakeup.set()
            if (moment := self.moment) == idle_at or not self.replica.is_current or self._sender.problem:
                continue
            try:
                syncs, stalled = await asyncio.to_thread(self._find_stalled_syncs)
            except StoreError as error:
                log.debug("Stalled synchronizations are resumed later: %s", error)
                continue
            idle_at = 0 if syncs else moment
            trusted, is_master = set(deps.peers()), deps.may_delete()
            own = []
            for sync in stalled:
                node, session = deps.node_of(agent := format_agent_id(sync.agent)), deps.session_of(agent)
                if session and (node == deps.link.node_name or (is_master and node not in trusted)):
                    own.append((sync.agent, sync.request, session))
            self._replies.resume(own)

    def _find_stalled_syncs(self) -> tuple[int, list[RunningSync]]:
        """Return the number of running synchronizations, and those whose module has sent nothing for STALLED_S."""
        since = to_timestamp_us(self._deps.clock.now()) - int(STALLED_S * SECOND)
        with read_hosts(self.path) as hosts:
            syncs = [sync for sync in hosts.running_syncs() if sync.request]
            recent = hosts.changed_tables((*INVENTORY_TABLES, *FIM_TABLES), since)
        active: list[TableFacts | RunningSync] = [*recent, *(sync for sync in syncs if sync.active > since)]
        busy = {(activity.agent, activity.table in FIM_TABLES) for activity in active}
        return len(syncs), [sync for sync in syncs if (sync.agent, sync.table in FIM_TABLES) not in busy]

    async def _take_over_removals(self) -> None:
        """Return when this node has become the master, and has queued the removals that may have had none."""
        deps = self._deps
        while not (self._unordered and deps.may_delete()):
            await deps.clock.sleep(ELECTION_POLL_S if self._unordered else ROUND_S)
            now = deps.clock.monotonic()
            self._unordered = {agent: end for agent, end in self._unordered.items() if end > now}
        self._removed += [
            agent_number(identity) for identity in self._unordered if not deps.is_registered(identity)
        ]
        self._unordered.clear()

    async def _retire_removed_agents(self) -> None:
        """Move the rows of removed agents into the history. Erase them where another agent can get the id."""
        while some := self._removed[:MAX_RETIRED]:
            kept = [agent for agent in some if self._deps.is_reserved(format_agent_id(agent))]
            erased = [agent for agent in some if agent not in kept]
            await self._apply_changes(
                HostBatch(cleared=[(agent, name) for agent in kept for name in TABLES], erased=erased)
            )
            del self._removed[: len(some)]

    async def upkeep(self) -> None:
        """End the agents whose removal was missed, and delete old history once a day."""
        deps = self._deps
        agents, pruned_until = await asyncio.to_thread(self._read_store_summary)
        retired = {}
        for agent, (rows, changed) in agents.items():
            if deps.is_registered(identity := format_agent_id(agent)):
                continue
            if rows or not deps.is_reserved(identity):
                self.remove(identity)
            else:
                retired[agent] = changed
        await self._retire_removed_agents()
        kept_since = min(self.moment, to_timestamp_us(deps.clock.now())) - self._max_age_s * SECOND
        expired = [agent for agent, changed in retired.items() if changed <= kept_since]
        for some in batched(expired, MAX_ORDERED):
            await self._apply_changes(HostBatch(erased=list(some)))
        if kept_since - pruned_until >= _DAY * SECOND:
            for step in PRUNE_STEPS:
                await self._apply_changes(HostBatch(pruned=step, kept_since=kept_since))

    def _read_store_summary(self) -> tuple[dict[int, tuple[int, int]], int]:
        with read_hosts(self.path) as hosts:
            return hosts.sizes(), hosts.kept_since
