"""Takes the data that agents send, and passes their events to the node.

    receive ──▶ process_received ──▶ the session ──▶ deliver ──▶ pass_on ──▶ EventSink

Reads are collected for some milliseconds and processed together. When the node has no room for more events, the
connections that sent them are not read until there is room again.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from garrison.channel.peer_server import Peer, PeerHost, TcpPeer
from garrison.channel.ports import AgentEvent, AgentServerDependencies
from garrison.channel.receipt_server import EventReceipts
from garrison.channel.status_server import StatusReporter
from garrison.ground.limits.scheduler import FairScheduler
from garrison.ground.log import ProgramAdapter
from garrison.ground.tasks import TaskSet, first_of

MAX_FULL_S = 10.0
"""Time without room for events until agents are handed over. Halving it moves agents after a short peak of load;
doubling it leaves them longer on a node that cannot serve them."""

GATHER_FOR_S = 0.025
"""Reads are collected for this time. Halving it costs more processor time for each event, because each step finds the
processor's caches full of the others; doubling it delays every alert and answer."""

MAX_GATHERED = 512
"""Peers or events that are processed together. Halving it loses part of that saving; doubling it blocks the loop
longer."""

MAX_RECEIVED_BYTES = 1 << 20
"""Data that waits to be processed. Halving it ends the collecting sooner under load; doubling it needs more memory."""

MAX_UDP_OVERFLOW_BYTES = 16 << 20
"""Events over UDP that are still taken without room, because their agents cannot be slowed down. It covers MAX_FULL_S
at 2,500 events a second. Halving it loses events of smaller fleets; doubling it needs more memory while a disk
fails."""

EVENT_OVERHEAD_BYTES = 512
"""Memory of an event beside its text."""

log = ProgramAdapter(__name__, "wazuh-remoted")


class EventIntake:
    """Everything between the sockets of agents and the node's event sink.

    `on_overload` is called when there was no room for `MAX_FULL_S`, `on_recovery` each time there is room again.
    """

    def __init__(
        self,
        host: PeerHost,
        deps: AgentServerDependencies,
        queue_size: int,
        reports: StatusReporter,
        task_set: TaskSet,
        *,
        on_overload: Callable[[], None],
        on_recovery: Callable[[], None],
    ) -> None:
        self._host = host
        self._deps = deps
        self._queue_size = queue_size
        self._reports = reports
        self._task_set = task_set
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
        self.reads = 0
        self.dropped_events = 0

    # -- data ---------------------------------------------------------------------------------------------------

    def receive(self, peer: TcpPeer, data: bytes) -> None:
        """Keeps the data of a greeted agent; `TcpPeer.process` gets it within `GATHER_FOR_S`."""
        if not self._received:
            asyncio.get_running_loop().call_later(GATHER_FOR_S, self.process_received)
            self._received_at = self._host.at()
        envelopes = peer.session.split(data)
        if envelopes and self.receipts is not None:
            self.receipts.keep(peer, envelopes, self._received_at)
        self._received.setdefault(peer, []).extend(envelopes)
        self.reads += 1
        self._received_frames += len(envelopes)
        self._count()
        self._received_bytes += len(data)
        if len(self._received) >= MAX_GATHERED or self._received_bytes >= MAX_RECEIVED_BYTES:
            self.process_received()

    def keep_datagram(self, peer: Peer, envelope: bytes, at: float) -> None:
        """Stores a datagram with an event in the journal."""
        if self.receipts is not None:
            self.receipts.keep(peer, [envelope], at)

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
        if peer not in self.paused:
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
            if peer not in self.paused:
                effects = peer.session.go_on(now, at)
                self._scheduler.spend_step(peer.session.step_messages, peer.session.step_bytes)
                self._host.perform(peer, effects)
        # A checkpoint visits every waiting peer. One in each round would take the time that an overloaded node lacks.
        if self._turns_since_checkpoint >= len(self._scheduler):
            self.checkpoint()
        else:
            self.pass_on()
        if len(self._scheduler):
            self._schedule_round()

    def read_on(self, peer: Peer) -> None:
        """Reads from the peer, unless its earlier messages are still waiting."""
        is_held_up = self.is_busy(peer) or peer in self.paused
        if is_held_up and not peer.session.is_questioned:
            peer.pause()
        else:
            peer.resume()

    def is_busy(self, peer: Peer) -> bool:
        """True while messages of the peer wait to be processed."""
        return peer.session.is_waiting or peer.session.has_backlog

    def forget(self, peer: Peer) -> None:
        """Drops the state of a connection that ended."""
        self.paused.discard(peer)
        self._senders.discard(peer)
        self._scheduler.leave(peer)

    # -- events -------------------------------------------------------------------------------------------------

    def deliver(self, peer: Peer, events: tuple[AgentEvent, ...]) -> None:
        """Takes events. Events that came over UDP are dropped beyond MAX_UDP_OVERFLOW_BYTES without room."""
        if peer.is_udp and self._is_full:
            if self._overflow_bytes >= MAX_UDP_OVERFLOW_BYTES:
                self.dropped_events += len(events)
                return
            self._overflow_bytes += sum(
                len(each.location) + len(each.text) + EVENT_OVERHEAD_BYTES for each in events
            )
            if self._overflow_bytes >= MAX_UDP_OVERFLOW_BYTES:
                log.warning("Message queue is full (%d). Events may be lost.", self._queue_size)
        self._scheduler.spend(len(events))
        self._schedule_round()
        self._events += events
        self._senders.add(peer)
        if len(self._events) >= MAX_GATHERED:
            self.pass_on()

    def pass_on(self) -> None:
        """Passes all events to the node. Their senders are not read while the node has no room for more."""
        events, self._events = self._events, []
        senders, self._senders = self._senders, set()
        self._passed_on += len(events)
        self._count()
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
            self.receipts.checkpoint(self._received)

    def _count(self) -> None:
        """Reports the total. A frame that waits counts as one event, because nearly all frames are events."""
        self._deps.count(self._passed_on + len(self._events) + self._received_frames)

    async def _resume_when_there_is_room(self) -> None:
        waits, dropped_before = TaskSet("room"), self.dropped_events
        try:
            room = waits.start(self._deps.events.room(), name="room")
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
            if peer.session.has_backlog:
                self.continue_later(peer)
            else:
                self.read_on(peer)
        self._on_recovery()
