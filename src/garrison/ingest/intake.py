"""Takes the data that agents send, and passes their events to the node.

    receive ──▶ process_received ──▶ the session ──▶ deliver ──▶ pass_on ──▶ EventSink

Reads are collected for some milliseconds and processed together. When the node has no room for more events, the
connections that sent them are not read until there is room again. While the event journal is full, no connection is
read. An agent over its budget waits alone.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from functools import partial

from garrison.core.clock import finish_alarm
from garrison.core.limits.scheduler import FairScheduler
from garrison.core.log import ProgramAdapter
from garrison.core.tasks import TaskSet, first_of
from garrison.ingest.ports import AgentEvent, AgentServerDependencies
from garrison.ingest.receipts import EventReceipts
from garrison.ingest.sender_budgets import SenderBudgets
from garrison.ingest.status_reporter import StatusReporter
from garrison.ingest.tcp_peer import Peer, PeerHost, TcpPeer
from garrison.ingest.wal import MAX_DATAGRAM_BYTES, WriteAheadLog
from garrison.registry.model import Agent
from garrison.wire.agent_message import PONG

MAX_FULL_S = 10.0
"""Time without room for events until agents are handed over."""

GATHER_FOR_S = 0.025
"""Reads are collected for this time."""

MAX_GATHERED = 512
"""Peers or events that are processed together."""

MAX_RECEIVED_BYTES = 1 << 20
"""Data that waits to be processed."""

MAX_UDP_OVERFLOW_BYTES = 16 << 20
"""Events over UDP that are still taken without room, because their agents cannot be slowed down. It covers MAX_FULL_S
at 2,500 events a second."""

EVENT_OVERHEAD_BYTES = 512
"""Memory of an event beside its text."""

HEARTBEAT_EVERY_S = 1.5
"""The shortest time between two heartbeats to an agent that waits. Such an agent leaves after six seconds without one."""

log = ProgramAdapter(__name__, "wazuh-remoted")


class EventIntake:
    """Everything between the sockets of agents and the node's event sink.

    `on_overload` is called when there was no room for `MAX_FULL_S`, `on_recovery` each time there is room again.
    `peers` returns all TCP connections.
    """

    def __init__(
        self,
        host: PeerHost,
        deps: AgentServerDependencies,
        queue_size: int,
        reports: StatusReporter,
        task_set: TaskSet,
        *,
        budgets: SenderBudgets,
        peers: Callable[[], Iterable[TcpPeer]],
        on_overload: Callable[[], None],
        on_recovery: Callable[[], None],
    ) -> None:
        self._host = host
        self._deps = deps
        self._queue_size = queue_size
        self._reports = reports
        self._task_set = task_set
        self.budgets = budgets
        self._peers = peers
        self._on_overload = on_overload
        self._on_recovery = on_recovery
        self._scheduler: FairScheduler[Peer] = FairScheduler()
        self._is_round_scheduled = False
        self._turns_since_checkpoint = 0
        self._received: dict[TcpPeer, list[bytes]] = {}
        self._received_at = 0.0
        self.receipts = (
            EventReceipts(deps.journal, deps.after_written, self._schedule_round) if deps.journal else None
        )
        self._received_bytes = 0
        self._received_frames = 0
        self._events: list[AgentEvent] = []
        self._senders: set[Peer] = set()
        """Peers that sent the events in `_events`."""
        self._passed_on = 0
        self._is_full = False
        self._overflow_bytes = 0
        self.paused: set[Peer] = set()
        """Peers that are not read because their events found no room."""
        self._slowed: dict[Peer, asyncio.Future[None]] = {}
        """Peers that are over a budget, each with the alarm that ends its wait."""
        self._has_budgets = True
        self._is_journal_full = False
        self._heartbeats_at = 0.0
        self.reads = 0
        self.dropped_events = 0

    # -- data ---------------------------------------------------------------------------------------------------

    def receive(self, peer: TcpPeer, data: bytes) -> None:
        """Keeps the data of a bound agent; `TcpPeer.process` gets it within `GATHER_FOR_S`."""
        if not self._received:
            asyncio.get_running_loop().call_later(GATHER_FOR_S, self.process_received)
            self._received_at = self._host.at()
        envelopes = peer.session.split(data)
        if envelopes and self.receipts is not None:
            self.receipts.keep(peer, envelopes, self._received_at, is_gathered=peer in self._received)
            self._pause_if_wal_full()
        self._received.setdefault(peer, []).extend(envelopes)
        self.reads += 1
        self._received_frames += len(envelopes)
        self._report_event_total()
        self._received_bytes += len(data)
        if len(self._received) >= MAX_GATHERED or self._received_bytes >= MAX_RECEIVED_BYTES:
            self.process_received()

    def keep_early(self, peer: Peer) -> None:
        """Stores the messages that came before the connection was bound to its agent. Call this just before `bound`."""
        if self.receipts is not None and (envelopes := peer.session.early_envelopes()):
            self.receipts.keep(peer, envelopes, self._host.at())
            self._pause_if_wal_full()
            self._schedule_round()

    def keep_datagram(self, peer: Peer, envelope: bytes, at: float) -> None:
        """Stores a datagram with an event in the journal."""
        if self.receipts is not None and not self._should_drop_datagrams(peer):
            self.receipts.keep(peer, [envelope], at)
            self._pause_if_wal_full()

    def _should_drop_datagrams(self, peer: Peer) -> bool:
        """True while neither the journal nor the budgets allow another event of this peer over UDP."""
        journal, agent = self._deps.journal, peer.session.agent
        if self._is_journal_full and journal is not None and journal.unreleased_bytes >= MAX_DATAGRAM_BYTES:
            return True
        return self._has_budgets and agent is not None and self.budgets.is_over(agent.id, self._host.now())

    def _pause_if_wal_full(self) -> None:
        """Stops reading from all agents when the journal has no room. Their data that was read is still processed."""
        journal = self._deps.journal
        if journal is not None and not self._is_journal_full and not journal.has_room():
            self._is_journal_full = True
            for peer in self._peers():
                if peer.session.is_bound:
                    self.resume_reading_if_idle(peer)
            self._task_set.start(self._resume_when_journal_has_room(journal), name="journal room")

    async def _resume_when_journal_has_room(self, journal: WriteAheadLog) -> None:
        """A node that still writes events is only busy. Without any progress, it hands its agents over."""
        assert self.receipts is not None
        waits = TaskSet("journal room")
        try:
            room, confirmed = waits.start(journal.wait_for_room(), name="room"), self.receipts.confirmed
            while await first_of(room, self._deps.clock.sleep(MAX_FULL_S)) is not room:
                if confirmed == self.receipts.confirmed:
                    self._on_overload()
                confirmed = self.receipts.confirmed
        finally:
            await waits.end()
        self._is_journal_full = False
        for peer in sorted(self._peers(), key=lambda peer: peer.last_valid_at):  # the longest wait ends first
            if peer.session.is_bound:
                self.resume_reading_if_idle(peer)
        if not self._is_full:
            self._on_recovery()

    def process_received(self) -> None:
        """Processes all data that was kept."""
        if self._reports.is_batching or not self._received:
            return
        received, self._received = self._received, {}
        self._received_bytes = self._received_frames = 0
        self._reports.is_batching = True
        now, at = self._host.now(), self._host.at()
        try:
            for peer, envelopes in received.items():
                try:
                    peer.process(envelopes, now, at)
                except Exception:
                    # A bug of ours ends this connection and keeps the data of the others.
                    log.exception("The data of the agent at %s could not be processed.", peer.source)
                    peer.abort()
        finally:
            self._reports.is_batching = False
        self._reports.flush()
        self.pass_on()
        self._schedule_round()

    # -- turns --------------------------------------------------------------------------------------------------

    def is_spent(self) -> bool:
        """True when this turn of the event loop has processed its share of events: new data waits for a later turn."""
        return self._scheduler.is_spent

    def continue_later(self, peer: Peer) -> None:
        """Processes the rest of the peer's messages in a later turn."""
        if peer not in self.paused and peer not in self._slowed:
            self._scheduler.wait(peer)
            self._schedule_round()

    def _schedule_round(self) -> None:
        if not self._is_round_scheduled:
            self._is_round_scheduled = True
            asyncio.get_running_loop().call_soon(self._run_round)

    def _run_round(self) -> None:
        self._is_round_scheduled = False
        self._scheduler.begin()
        now, at = self._host.now(), self._host.at()
        while (peer := self._scheduler.next()) is not None:
            self._turns_since_checkpoint += 1
            if peer not in self.paused and peer not in self._slowed:
                effects = peer.session.process_backlog(now, at)
                self._scheduler.spend_messages(peer.session.step_messages, peer.session.step_bytes)
                self._host.perform(peer, effects)
        # A checkpoint visits every waiting peer. One in each round would take the time that an overloaded node lacks.
        if self._turns_since_checkpoint >= len(self._scheduler):
            self.checkpoint()
        else:
            self.pass_on()
        if len(self._scheduler):
            self._schedule_round()

    def resume_reading_if_idle(self, peer: Peer) -> None:
        """Reads from the peer, unless its earlier messages are still waiting."""
        is_held_up = self.is_busy(peer) or self.is_unread(peer)
        if is_held_up and not peer.session.awaits_challenge_reply:
            peer.pause()
        else:
            peer.resume()

    def is_unread(self, peer: Peer) -> bool:
        """True while the peer waits for this node: for room, for the journal, or for a budget."""
        return (
            peer in self.paused or peer in self._slowed or (self._is_journal_full and peer.session.is_bound)
        )

    def is_busy(self, peer: Peer) -> bool:
        """True while messages of the peer wait to be processed."""
        return peer.session.is_waiting or peer.session.has_backlog

    def send_heartbeats(self, now: float) -> None:
        """Tells the agents whose pings cannot be read now that this node lives. Call this every second.

        A ping waits behind the agent's other data: under backpressure, and behind a large message on a slow link.
        """
        if now < self._heartbeats_at:
            return
        self._heartbeats_at = now + HEARTBEAT_EVERY_S
        for peer in self._peers():
            session = peer.session
            if session.messages.has_heartbeats and session.is_greeted:
                if (self.is_unread(peer) or self.is_busy(peer) or session.held_bytes) and peer.has_room():
                    peer.send_clear(PONG)

    def forget(self, peer: Peer) -> None:
        """Drops the state of a connection that ended."""
        self.paused.discard(peer)
        self._senders.discard(peer)
        self._scheduler.leave(peer)
        if (alarm := self._slowed.pop(peer, None)) is not None:
            alarm.cancel()

    # -- budgets ------------------------------------------------------------------------------------------------

    def _charge_budget(self, peer: Peer, events: tuple[AgentEvent, ...]) -> None:
        """Counts the events, and stops processing the peer's data while it is over a budget."""
        agent, size_bytes = events[0].agent, 0
        for event in events:
            size_bytes += len(event.text) + len(event.location)
        if not (wait_s := self.budgets.spend(agent.id, len(events), size_bytes, self._host.now())):
            return
        self._report_budget_excess(agent)
        if not (peer.is_udp or peer in self._slowed or peer.session.closed):
            alarm = self._slowed[peer] = self._deps.clock.alarm(wait_s)
            alarm.add_done_callback(partial(self._end_budget_wait, peer))
            peer.pause()

    def _report_budget_excess(self, agent: Agent) -> None:
        def alert(text: str) -> None:
            log.warning("Agent '%s' (%s) sends more than its budget allows.", agent.name, agent.id)
            self._events.append(AgentEvent(agent, "1", b"wazuh-remoted", text.encode(), self._host.at()))
            self._schedule_round()

        self.budgets.record_excess(agent.id, f"agent {agent.id} ({agent.name})", self._host.now(), alert)

    def _end_budget_wait(self, peer: Peer, alarm: asyncio.Future[None]) -> None:
        if self._slowed.get(peer) is alarm:
            del self._slowed[peer]
            self._resume_peer(peer)

    def _resume_peer(self, peer: Peer) -> None:
        if peer.session.has_backlog:
            self.continue_later(peer)
        else:
            self.resume_reading_if_idle(peer)

    def disable_budgets(self) -> None:
        """Reads all peers at full speed from now on, because the node ends and their data would be lost."""
        self._has_budgets = False
        for alarm in self._slowed.values():
            finish_alarm(alarm)

    # -- events -------------------------------------------------------------------------------------------------

    def deliver(self, peer: Peer, events: tuple[AgentEvent, ...]) -> None:
        """Takes events. Events that came over UDP are dropped beyond MAX_UDP_OVERFLOW_BYTES without room, and as in
        `_should_drop_datagrams`."""
        if peer.is_udp and self._should_drop_datagrams(peer):
            self.dropped_events += len(events)
            return
        if peer.is_udp and self._is_full:
            if self._overflow_bytes >= MAX_UDP_OVERFLOW_BYTES:
                self.dropped_events += len(events)
                return
            self._overflow_bytes += sum(
                len(event.location) + len(event.text) + EVENT_OVERHEAD_BYTES for event in events
            )
            if self._overflow_bytes >= MAX_UDP_OVERFLOW_BYTES:
                log.warning("Message queue is full (%d). Events may be lost.", self._queue_size)
        self._scheduler.spend(len(events))
        self._schedule_round()
        self._events += events
        self._senders.add(peer)
        if self._has_budgets:
            self._charge_budget(peer, events)
        if len(self._events) >= MAX_GATHERED:
            self.pass_on()

    def pass_on(self) -> None:
        """Passes all events to the node. Their senders are not read while the node has no room for more."""
        events, self._events = self._events, []
        senders, self._senders = self._senders, set()
        self._passed_on += len(events)
        self._report_event_total()
        if not events or self._deps.events.offer(events):
            return
        self.paused |= senders
        for peer in senders:
            peer.pause()
        if not self._is_full:
            self._is_full = True
            self._task_set.start(self._resume_when_there_is_room(), name="room")

    def checkpoint(self) -> None:
        """Passes all events to the node, and confirms them once they are written. No session may be in a step."""
        self.pass_on()
        self._turns_since_checkpoint = 0
        if self.receipts is not None:
            self.receipts.checkpoint(self._received, self._slowed, self._host.at())

    def _report_event_total(self) -> None:
        """Reports the total. A frame that waits counts as one event, because nearly all frames are events."""
        self._deps.count(self._passed_on + len(self._events) + self._received_frames)

    async def _resume_when_there_is_room(self) -> None:
        waits, dropped_before = TaskSet("room"), self.dropped_events
        try:
            room = waits.start(self._deps.events.wait_for_room(), name="room")
            if await first_of(room, self._deps.clock.sleep(MAX_FULL_S)) is not room:
                self._on_overload()
            await room
        finally:
            if dropped := self.dropped_events - dropped_before:
                log.warning("%d events of agents over UDP were lost while the queue was full.", dropped)
            await waits.end()
        self._is_full, self._overflow_bytes = False, 0
        paused, self.paused = self.paused, set()
        for peer in paused:
            self._resume_peer(peer)
        if not self._is_journal_full:
            self._on_recovery()
