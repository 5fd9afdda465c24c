"""The interfaces that the channel uses of the rest of a node, and the events that it delivers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated, Protocol

from msgspec import Meta, Struct

from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.limits.budget import Budget
from garrison.core.rpc import Count
from garrison.ingest.wal import WriteAheadLog
from garrison.registry.model import Agent
from garrison.wire.agent_message import PONG
from garrison.wire.counters import Counters
from garrison.wire.keepalive import Keepalive


class AgentEvent(Struct, frozen=True, gc=False):
    """One event of an agent. `location` is unescaped, `received_at` seconds since 1970.

    It is a struct because one is made for every event, and the constructor of a dataclass runs Python code.
    """

    agent: Agent
    queue: str
    location: bytes
    text: bytes
    received_at: float
    id: bytes = b""
    """Only for a numbered event; see `wire.receipts.event_id`."""


AfterWritten = Callable[[Callable[[], None]], None]
"""Calls back when all events that were offered so far are analyzed and written."""


class AgentTraffic(Struct, frozen=True):
    """The numbers of messages that one connection of an agent has sent. `since` is seconds since 1970."""

    since: Annotated[int, Meta(ge=0, lt=1 << 36)] = 0
    event: Count = 0
    keepalive: Count = 0
    request: Count = 0
    shutdown: Count = 0
    startup: Count = 0


class IntakeReport(Struct, frozen=True):
    """The losses of a server since its start by kind, the waits of senders for a budget, and its present problems."""

    dropped: Mapping[str, Count] = {}
    waits: Count = 0
    problems: tuple[str, ...] = ()


def merge_reports(reports: Sequence[IntakeReport]) -> IntakeReport:
    """One report for several servers."""
    dropped: Counter[str] = Counter()
    for report in reports:
        dropped.update(report.dropped)
    problems = dict.fromkeys(problem for report in reports for problem in report.problems)
    return IntakeReport(dict(dropped), sum(report.waits for report in reports), tuple(problems))


class AgentKeys(Protocol):
    """The registered agents. The first two methods search in memory, the others in the cluster.

    None from the cluster means that there is no such agent. `GarrisonError` means that the cluster could not be asked.
    """

    def agent(self, identity: str) -> Agent | None: ...

    def by_address(self, ip: str) -> Agent | None: ...

    async def find(self, identity: str) -> Agent | None: ...

    async def find_address(self, ip: str) -> Agent | None: ...


class GroupBundle(Protocol):
    """The shared files of an agent's groups as one file."""

    @property
    def md5(self) -> str: ...

    async def read(self) -> bytes:
        """The content; `GarrisonError` when it cannot be read now."""
        ...


class Bundles(Protocol):
    """The bundle for agents of these groups; None when there is none yet."""

    def bundle(self, groups: tuple[str, ...]) -> GroupBundle | None: ...


class Statuses(Protocol):
    """Receives reports about the agents of this node."""

    def record_startup(self, identity: str, session: str, version: str | None) -> None: ...

    def record_refusal(self, identity: str, code: int) -> None: ...

    def record_keepalive(
        self, identity: str, session: str, keepalive: Keepalive, *, synced: bool
    ) -> None: ...

    def record_seen(self, seen: Sequence[tuple[str, str]]) -> Sequence[str]:
        """Reports agents, each with its session, that repeated their last keepalive.

        Returns the ids of agents whose whole keepalive must be reported again.
        """
        ...

    def record_shutdown(self, identity: str, session: str) -> None: ...

    def record_sent_away(self, identity: str, session: str) -> None:
        """Reports the end of a connection whose agent was asked to move. It is disconnected until it arrives."""
        ...

    def record_lost(self, identity: str, session: str) -> None:
        """Reports the end of a connection. An agent that returns at once stays connected in the status."""
        ...


class ClusterRequests(Protocol):
    """Questions to other nodes."""

    async def may_take(self, identity: str) -> bool:
        """False while another live node holds a fresh connection of the agent."""
        ...

    async def assign_default_group(self, identity: str) -> None:
        """Puts an agent without a group into `default`."""
        ...


class AgentClaims(Protocol):
    """The process that serves an agent, where several processes share the agents of a node."""

    async def claim(self, identity: str) -> str | None:
        """Claims the agent for this process. Returns None on success.

        An empty text means that another process has a fresh connection of the agent. Any other text is the reason why the
        node does not serve the agent now.
        """
        ...

    def left(self, identity: str, pair: Counters | None) -> None:
        """Gives the agent back. `pair` holds its last counters where they are checked."""
        ...


class EventSink(Protocol):
    """Takes events in order. It accepts every batch, and tells the channel when to stop reading."""

    def offer(self, batch: Sequence[AgentEvent]) -> bool:
        """Takes the batch. False when it is full: stop reading until `wait_for_room` returns."""
        ...

    async def wait_for_room(self) -> None:
        """Returns when there is room again."""
        ...


async def _plain_pong(probe: bytes) -> bytes:
    return PONG


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentServerDependencies:
    """The parts of a node that its `AgentServer` uses."""

    keys: AgentKeys
    bundles: Bundles
    statuses: Statuses
    cluster: ClusterRequests
    events: EventSink
    clock: Clock
    entropy: Entropy
    counter_file: Path
    claims: AgentClaims | None = None
    """Set when several processes share the agents of a node."""

    count: Callable[[int], None] = lambda total: None
    """Gets the number of events taken since the start after each read, so that a killed process leaves a true count."""

    journal: WriteAheadLog | None = None
    """Without it, the server also offers no receipts."""

    after_written: AfterWritten = lambda callback: None

    node_budget: Budget = field(default_factory=Budget)
    """This server's part of `<limits><eps>`."""

    answer_probe: Callable[[bytes], Awaitable[bytes]] = _plain_pong
    """See `wire.node_probe.encode_answer`."""
