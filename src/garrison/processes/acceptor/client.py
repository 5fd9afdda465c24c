"""The acceptors of a node. The pool has the same methods as an `AgentServer`, which it replaces.

A message about one agent goes to the acceptor that serves it, other messages go to all. Figures are the sums of the last
reports.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from dataclasses import replace

from msgspec import structs

from garrison.cluster.rpc.nodes import ProcessStatus
from garrison.config.home import Home
from garrison.config.model import EpsLimit, InternalOptions, RemoteConfig
from garrison.core.errors import PeerError
from garrison.core.log import ProgramAdapter
from garrison.core.tasks import Stop, TaskSet, every
from garrison.ingest.agent_requests import CANNOT_SEND
from garrison.ingest.listener import max_agents, max_connections, open_socket
from garrison.ingest.ports import AgentServerDependencies, AgentTraffic, IntakeReport, merge_reports
from garrison.processes import messages
from garrison.processes.acceptor.answers import AcceptorAnswers
from garrison.processes.acceptor.claims import AcceptorClaims
from garrison.processes.acceptor.handle import NO_FIGURES, AcceptorEvents, AcceptorHandle
from garrison.processes.control_link import ProcessUnavailable
from garrison.processes.messages import AcceptorFigures, BeginAcceptor, Message, Request, Value
from garrison.processes.supervisor import Child, ChildRole, run_together
from garrison.registry.model import Agent

MODULE = "garrison.processes.acceptor.process"

MAX_NAMED = 20
"""Agents in the log line about a lost acceptor."""

CHECK_BUNDLES_EVERY_S = 1.0

log = ProgramAdapter(__name__, "wazuh-remoted")


class AcceptorPool:
    """All acceptors of one node. For `take`, `has_room`, `taken` and `recover` see `AcceptorEvents`."""

    def __init__(
        self,
        remote: RemoteConfig,
        options: InternalOptions,
        deps: AgentServerDependencies,
        home: Home,
        count: int,
        take: Callable[[bytes], int],
        has_room: Callable[[], bool],
        taken: Callable[[int], int] = lambda number: 0,
        recover: Callable[[str], int] = lambda writer: 0,
        eps: EpsLimit | None = None,
    ) -> None:
        self._remote = remote
        self._eps = eps or EpsLimit()
        share = -(-options.garrison_admit_per_s // count)
        self._options = options
        self._acceptor_options = replace(options, garrison_admit_per_s=share, garrison_max_agents=0)
        self._deps = deps
        self._home = home
        self._shut: dict[str, bool] = {}
        """Reasons why no agents are taken, in order. True for those that hand over the connected agents too."""
        self._task_set = TaskSet("acceptors")
        self.listening = asyncio.Event()
        self.events = AcceptorEvents(deps, take, has_room, taken, recover)
        self._claims = AcceptorClaims()
        self._acceptors = [AcceptorHandle(number) for number in range(count)]
        self._answers = AcceptorAnswers(
            deps,
            self._acceptors,
            self._claims,
            self.max_agents,
            has_counters=bool(options.remoted_verify_msg_id),
        )
        for acceptor in self._acceptors:
            acceptor.child = self._make_child(acceptor)

    def _make_child(self, acceptor: AcceptorHandle) -> Child:
        # Only the first acceptor takes datagrams, because the kernel would spread those of one agent by their ports.
        without_udp = replace(self._remote, protocols=self._remote.protocols - {"udp"})

        def begin() -> BeginAcceptor:
            return BeginAcceptor(
                number=acceptor.number,
                name=acceptor.name,
                home=str(self._home.root),
                remote=self._remote if acceptor.number == 0 else without_udp,
                options=self._acceptor_options,
                shut=tuple(reason for reason, is_over in self._shut.items() if not is_over),
                handed_over=tuple(reason for reason, is_over in self._shut.items() if is_over),
                eps=self._eps,
                acceptors=len(self._acceptors),
            )

        async def answer(question: Request) -> Value:
            return await self._answers.answer(acceptor, question)

        return Child(
            ChildRole(name=acceptor.name, module=MODULE, message_union=messages.FromAcceptor),
            self._deps.clock,
            self._deps.entropy,
            begin=begin,
            receive=lambda message: self._handle_message(acceptor, message),
            answer=answer,
            events=lambda: self.events.open(acceptor),
            ended=lambda how: self._handle_process_exit(acceptor, how),
        )

    # -- life

    async def run(self, stop: Stop) -> None:
        """Keeps the acceptors running until `stop`. `ConfigError` when a port is taken."""
        for word, kind in (("tcp", socket.SOCK_STREAM), ("udp", socket.SOCK_DGRAM)):
            # acceptors share their port, and would not notice another program there
            if word in self._remote.protocols:
                open_socket(self._remote, self._options, kind).close()
        log.info("Up to %d agents, in %d processes.", self.max_agents(), len(self._acceptors))

        async def send_bundles() -> None:
            self._send_to_all(*self._answers.changed_bundles())

        checking = self._task_set.start(
            every(self._deps.clock, CHECK_BUNDLES_EVERY_S, send_bundles, stop, name="bundles"),
            name="bundles",
        )
        try:
            await run_together([acceptor.child for acceptor in self._acceptors], stop)
        finally:
            checking.cancel()
            self.listening.clear()
            await self.events.end(self._acceptors)
            await self._task_set.end()

    def _send_to_all(self, *sent: Message) -> None:
        for message in sent:
            for acceptor in self._acceptors:
                acceptor.child.send(message)

    def _handle_process_exit(self, acceptor: AcceptorHandle, how: str) -> None:
        """Logs the loss of a process, and frees its agents."""
        agents = sorted({*self._claims.drop(acceptor.number), *acceptor.deserted})
        acceptor.deserted.clear()
        named = ", ".join(agents[:MAX_NAMED])
        more = f" and {len(agents) - MAX_NAMED} more" if len(agents) > MAX_NAMED else ""
        log.error(
            "%s was %s and is started anew. %d agents connect anew: %s%s",
            acceptor.name.capitalize(),
            how,
            len(agents),
            named or "none",
            more,
        )
        self.events.ended(acceptor)
        acceptor.figures = NO_FIGURES
        self._handle_message(acceptor, messages.ChildReady(False))

    def _handle_message(self, acceptor: AcceptorHandle, message: Message) -> None:
        statuses = self._deps.statuses
        match message:
            case messages.AgentKeepalive(
                identity=identity, session=session, keepalive=keepalive, synced=synced
            ):
                statuses.record_keepalive(identity, session, keepalive, synced=synced)
            case messages.UnchangedAgents(rows=rows):
                for identity in statuses.record_seen(rows):
                    acceptor.child.send(messages.RepeatKeepalive(identity))
            case AcceptorFigures():
                acceptor.figures = message
            case messages.AgentLeft(identity=identity, pair=pair, offered=offered, departing=departing):
                self._claims.leave(identity, acceptor.number)
                acceptor.deserted.discard(identity)
                if pair is not None:
                    self._answers.record_counters(identity, pair)
                acceptor.figures = structs.replace(acceptor.figures, departing=departing, offered=offered)
            case messages.AgentStarted(identity=identity, session=session, version=version):
                statuses.record_startup(identity, session, version)
            case messages.AgentStopped(identity=identity, session=session):
                statuses.record_shutdown(identity, session)
            case messages.AgentLost(identity=identity, session=session):
                statuses.record_lost(identity, session)
            case messages.AgentSentAway(identity=identity, session=session):
                statuses.record_sent_away(identity, session)
            case messages.HelloRefused(identity=identity, code=code):
                statuses.record_refusal(identity, code)
            case messages.ChildReady(is_open=is_open):
                acceptor.is_open = is_open
                if all(handle.is_open for handle in self._acceptors):
                    self.listening.set()
                elif not any(handle.is_open for handle in self._acceptors):
                    self.listening.clear()
            case _:
                raise PeerError("a message that acceptors do not send")

    # -- figures; see `AgentServer`

    @property
    def lost_events(self) -> int:
        """As `AcceptorEvents.lost`."""
        return self.events.lost

    def is_handed_on(self) -> bool:
        """As `AcceptorEvents.is_complete`."""
        return self.events.is_complete(self._acceptors)

    def connected(self) -> int:
        return len(self._claims)

    def connected_ids(self) -> list[str]:
        return self._claims.ids()

    def max_agents(self) -> int:
        reported = sum(acceptor.figures.max_agents for acceptor in self._acceptors)
        by_files = reported or len(self._acceptors) * max_agents(max_connections())
        return min(self._options.garrison_max_agents or by_files, by_files)

    def waiting(self) -> int:
        return sum(acceptor.figures.waiting for acceptor in self._acceptors)

    def delayed(self) -> int:
        return sum(acceptor.figures.delayed for acceptor in self._acceptors)

    def departing(self) -> int:
        return sum(acceptor.figures.departing for acceptor in self._acceptors)

    def report(self) -> IntakeReport:
        return merge_reports([acceptor.figures.report for acceptor in self._acceptors])

    # -- orders; see `AgentServer`

    def hand_over(self, reason: str) -> None:
        if reason not in self._shut:
            self._shut[reason] = True
            self._send_to_all(messages.HandOver(reason))

    def refuse_new_agents(self, reason: str) -> None:
        if reason not in self._shut:
            self._shut[reason] = False
            self._send_to_all(messages.RefuseNewAgents(reason))

    def take_agents(self, reason: str) -> None:
        if self._shut.pop(reason, None) is not None:
            self._send_to_all(messages.TakeAgents(reason))

    def move(self, identity: str, refused_for_s: float) -> bool:
        self._send_to_all(messages.MoveAgents(identity, refused_for_s))
        return self._claims.holder(identity) is not None

    def agent_changed(self, agent: Agent) -> None:
        self._send_to_all(*self._answers.agent_changed(agent))

    def served_elsewhere(self, identity: str, node: str) -> None:
        holder = self._claims.holder(identity)
        if holder is not None:
            self._acceptors[holder].child.send(messages.ServedElsewhere(identity, node))

    async def release_agent(self, identity: str) -> bool:
        holder = self._claims.holder(identity)
        return holder is None or await self._acceptors[holder].ask(messages.Release(identity), True) is True

    async def order(self, identity: str, message: bytes) -> bool:
        holder = self._claims.holder(identity)
        return (
            holder is not None
            and await self._acceptors[holder].ask(messages.SendControl(identity, message), False) is True
        )

    async def send_request(self, identity: str, target: str, payload: bytes | None) -> bytes:
        holder = self._claims.holder(identity)
        link = self._acceptors[holder].child.link if holder is not None else None
        if link is None:
            return CANNOT_SEND
        try:
            answer = await link.ask(messages.RequestFromAgent(identity, target, payload))
        except ProcessUnavailable:
            return CANNOT_SEND
        return answer if isinstance(answer, bytes) else CANNOT_SEND

    async def traffic(self, identity: str) -> AgentTraffic | None:
        holder = self._claims.holder(identity)
        answer = holder is not None and await self._acceptors[holder].ask(
            messages.ReadTraffic(identity), None
        )
        return answer.traffic if isinstance(answer, messages.CountedTraffic) else None

    def rows(self) -> list[ProcessStatus]:
        """The state of each acceptor, for operators."""
        return [
            ProcessStatus(
                name=acceptor.name,
                pid=acceptor.child.pid,
                open=acceptor.is_open,
                agents=self._claims.count(acceptor.number),
                starts=acceptor.child.starts,
                events=acceptor.received,
                dropped=acceptor.figures.dropped,
            )
            for acceptor in self._acceptors
        ]
