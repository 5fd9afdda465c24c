"""Connects the `AgentServer` of an acceptor with the hub: agents, bundles, status reports, claims and events."""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import NamedTuple

from garrison.core.clock import Clock
from garrison.core.errors import PeerError
from garrison.core.tasks import Stop, pause, start
from garrison.ingest.ports import AgentEvent
from garrison.ingest.server import AgentServer
from garrison.pipeline.event_batch import to_event
from garrison.processes.acceptor.held_agents import HeldAgents
from garrison.processes.control_link import ControlLink, ProcessUnavailable
from garrison.processes.event_link import EventSender
from garrison.processes.messages import (
    MAX_UNCHANGED,
    AgentKeepalive,
    AgentLeft,
    AgentLost,
    AgentSentAway,
    AgentStarted,
    AgentStopped,
    AskProbeAnswer,
    AssignDefaultGroup,
    Claim,
    Claimed,
    HelloRefused,
    LookedUpAgent,
    LookUpAgent,
    MayTake,
    PingHub,
    ReadBundle,
    Report,
    UnchangedAgents,
)
from garrison.registry.model import Agent
from garrison.wire.counters import Counters
from garrison.wire.keepalive import Keepalive

REPORT_WITHIN_S = 0.05
"""Reports are collected for this time."""

MAX_KEPT_BUNDLE_BYTES = 64 << 20
"""Bundles in memory."""
HUB_AWAY = "the node is restarting"

MAX_HUB_SILENCE_S = 7
"""An acceptor whose hub does not answer for this time hands its agents over, and the log says so."""

HUB_SILENT = "the node's main process does not answer"


# Status reports that an acceptor has not sent to the hub yet.
#
# Only the latest report of each kind is kept for an agent, so that there are at most six for each agent while the hub
# is slow.


class PendingReports:
    """The unsent reports, oldest first."""

    def __init__(self) -> None:
        self._waiting: dict[tuple[type[Report], str], Report] = {}
        self._seen: dict[str, str] = {}

    def __len__(self) -> int:
        return len(self._waiting) + len(self._seen)

    def add(self, report: Report) -> None:
        """Adds a report, and replaces an older one of the same kind."""
        key = type(report), report.identity
        self._waiting.pop(key, None)
        self._waiting[key] = report

    def add_seen(self, seen: Iterable[tuple[str, str]]) -> None:
        """Adds agents, each with its session, that repeated their last keepalive."""
        self._seen.update(seen)

    def take_seen(self) -> list[UnchangedAgents]:
        """Removes and returns the repeated keepalives. They are sent after the reports of `take`."""
        rows = list(self._seen.items())
        self._seen.clear()
        return [
            UnchangedAgents(tuple(rows[first : first + MAX_UNCHANGED]))
            for first in range(0, len(rows), MAX_UNCHANGED)
        ]

    def take(self) -> list[Report]:
        """Removes and returns the reports, oldest first."""
        taken = list(self._waiting.values())
        self._waiting.clear()
        return taken


async def watch_hub(link: ControlLink, server: AgentServer, clock: Clock, stop: Stop) -> None:
    """Sends the agents to other nodes while the hub is frozen, because this process would still answer their pings."""
    while not stop.is_set():
        ping, silent_s = start(link.ask(PingHub()), name="ping"), 0
        try:
            # Counting pauses keeps a stall of this process itself out of the measure.
            while await pause(clock, 1.0, stop) and not ping.done():
                silent_s += 1
                if silent_s == MAX_HUB_SILENCE_S:
                    server.hand_over(HUB_SILENT)
        finally:
            ping.cancel()
            await asyncio.gather(ping, return_exceptions=True)  # a hub that has ended also ends this process
        if not stop.is_set():
            server.take_agents(HUB_SILENT)


class HubBundle(NamedTuple):
    """A bundle whose content is read from the hub. It is a named tuple because each keepalive makes one."""

    groups: tuple[str, ...]
    md5: str
    reader: Callable[[tuple[str, ...], str], Awaitable[bytes]]

    async def read(self) -> bytes:
        """The content; `ProcessUnavailable` when the bundle has changed."""
        return await self.reader(self.groups, self.md5)


class BundleReader:
    """Reads bundles in parts, each once for all agents, and keeps the last ones."""

    def __init__(self, link: ControlLink) -> None:
        self._link = link
        self._kept: OrderedDict[str, bytes] = OrderedDict()
        self._kept_bytes = 0
        self._reading: dict[str, asyncio.Task[bytes]] = {}

    async def read(self, groups: tuple[str, ...], md5: str) -> bytes:
        """The content with this checksum."""
        if md5 in self._kept:
            self._kept.move_to_end(md5)
            return self._kept[md5]
        task = self._reading.get(md5)
        if task is None:
            task = self._reading[md5] = start(self._fetch_bundle(groups, md5), name="bundle")
            task.add_done_callback(lambda done: self._reading.pop(md5, None))
        return await asyncio.shield(task)

    async def _fetch_bundle(self, groups: tuple[str, ...], md5: str) -> bytes:
        parts: list[bytes] = []
        size = 0
        while True:
            part = await self._link.ask(ReadBundle(groups, md5, size))
            if not isinstance(part, bytes):
                raise ProcessUnavailable("the bundle has changed")
            if not part:
                break
            parts.append(part)
            size += len(part)
        data = b"".join(parts)
        self._cache_bundle(md5, data)
        return data

    def _cache_bundle(self, md5: str, data: bytes) -> None:
        self._kept[md5] = data
        self._kept_bytes += len(data)
        while self._kept_bytes > MAX_KEPT_BUNDLE_BYTES:
            _, oldest = self._kept.popitem(last=False)
            self._kept_bytes -= len(oldest)


class HubPorts:
    """Implements the interfaces of `ingest.ports`. `server` is set after it is created."""

    def __init__(self, link: ControlLink, outlet: EventSender) -> None:
        self._link = link
        self._outlet = outlet
        self._reports = PendingReports()
        self._wanted_keepalives: set[str] = set()
        self._timer: asyncio.TimerHandle | None = None
        self._reader = BundleReader(link)
        self.held = HeldAgents()
        self.server: AgentServer | None = None

    # -- keys and bundles

    def agent(self, identity: str) -> Agent | None:
        """See `AgentKeys`."""
        return self.held.get(identity)

    def by_address(self, ip: str) -> Agent | None:
        """None, because the registry may have another agent with this address by now."""
        return None

    async def find(self, identity: str) -> Agent | None:
        """See `AgentKeys`."""
        return self._handle_lookup_response(await self._link.ask(LookUpAgent(identity, None)))

    async def find_address(self, ip: str) -> Agent | None:
        """See `AgentKeys`."""
        return self._handle_lookup_response(await self._link.ask(LookUpAgent(None, ip)))

    def _handle_lookup_response(self, answer: object) -> Agent | None:
        if not isinstance(answer, LookedUpAgent):
            raise PeerError("the hub's answer has the wrong type")
        if answer.agent is not None:
            self.held.learn(answer.agent, answer.bundle_md5)
            if answer.pair is not None and self.server is not None:
                self.server.driver.counters.record_counters(answer.agent.id, answer.pair)
        return answer.agent

    def bundle(self, groups: tuple[str, ...]) -> HubBundle | None:
        """See `Bundles`."""
        md5 = self.held.bundle_checksum(groups)
        return HubBundle(groups, md5, self._reader.read) if md5 is not None else None

    # -- statuses

    def record_startup(self, identity: str, session: str, version: str | None) -> None:
        self._report(AgentStarted(identity, session, version))

    def record_refusal(self, identity: str, code: int) -> None:
        self._report(HelloRefused(identity, code))

    def record_keepalive(self, identity: str, session: str, keepalive: Keepalive, *, synced: bool) -> None:
        self._report(AgentKeepalive(identity, session, keepalive, synced))

    def record_seen(self, seen: Sequence[tuple[str, str]]) -> Sequence[str]:
        self._reports.add_seen(seen)
        self._schedule_reports()
        if not self._wanted_keepalives:
            return ()
        wanted = [identity for identity, _ in seen if identity in self._wanted_keepalives]
        self._wanted_keepalives.difference_update(wanted)
        return wanted

    def request_keepalive(self, identity: str) -> None:
        """Reports the agent's next keepalive as a whole."""
        if self.held.get(identity) is not None:
            self._wanted_keepalives.add(identity)

    def record_shutdown(self, identity: str, session: str) -> None:
        self._report(AgentStopped(identity, session))

    def record_sent_away(self, identity: str, session: str) -> None:
        self._report(AgentSentAway(identity, session))

    def record_lost(self, identity: str, session: str) -> None:
        self._report(AgentLost(identity, session))

    def _report(self, report: Report) -> None:
        self._reports.add(report)
        self._schedule_reports()

    def _schedule_reports(self) -> None:
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(REPORT_WITHIN_S, self.send_reports)

    def send_reports(self) -> None:
        """Sends the collected reports, or tries again later when the hub is slow."""
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if not self._link.has_room:
            self._timer = asyncio.get_running_loop().call_later(REPORT_WITHIN_S, self.send_reports)
            return
        for message in (*self._reports.take(), *self._reports.take_seen()):
            self._link.send(message)

    # -- cluster and claims

    async def may_take(self, identity: str) -> bool:
        return await self._link.ask(MayTake(identity)) is not False

    async def assign_default_group(self, identity: str) -> None:
        await self._link.ask(AssignDefaultGroup(identity))

    async def answer_probe(self, probe: bytes) -> bytes:
        answer = await self._link.ask(AskProbeAnswer(probe))
        if not isinstance(answer, bytes):
            raise PeerError("the hub's answer has the wrong type")
        return answer

    async def claim(self, identity: str) -> str | None:
        try:
            answer = await self._link.ask(Claim(identity))
        except ProcessUnavailable:
            return HUB_AWAY
        if not isinstance(answer, Claimed):
            return HUB_AWAY
        agent = self.held.get(identity)
        if answer.why_not is None and agent is not None:
            self.held.hold(agent)
        return answer.why_not

    def left(self, identity: str, pair: Counters | None) -> None:
        self.held.leave(identity)
        self._wanted_keepalives.discard(identity)
        departing = self.server.departing() if self.server is not None else 0
        self._link.send(AgentLeft(identity, pair, self._outlet.offered, departing))

    # -- events

    def offer(self, batch: Sequence[AgentEvent]) -> bool:
        for event in batch:
            self._outlet.add(to_event(event))
        return self._outlet.has_room and self._link.has_room

    async def wait_for_room(self) -> None:
        while not (self._outlet.has_room and self._link.has_room):
            await self._outlet.wait_for_room()
            await self._link.wait_for_room()
