"""The server of port 1514: it opens the port, and answers the questions and orders of its node about agents.

    admission_server    lets agents in
    intake_server       takes what they send
    status_server       reports their status, and pushes shared files
    handover_server     ends their connections, and hands them over to other nodes
    session_server      carries out the effects of their sessions

Source: docs/protocol/agent-channel.md 3, 4, 6.5, 7.1, 9, 10.
"""

from __future__ import annotations

import asyncio

from garrison.config.model import InternalOptions, RemoteConfig
from garrison.core.errors import ConfigError
from garrison.core.log import ProgramAdapter
from garrison.core.tasks import Stop, pause
from garrison.ingest.agent_requests import CANNOT_SEND
from garrison.ingest.handover import ENDING
from garrison.ingest.listener import AgentPort
from garrison.ingest.ports import AgentServerDependencies, AgentTraffic, IntakeReport
from garrison.ingest.session_driver import SessionDriver
from garrison.registry.model import Agent
from garrison.wire.counters import Counters

log = ProgramAdapter(__name__, "wazuh-remoted")


class AgentServer:
    """Serves the agents of one secure `<remote>` block. With `reuse_port` several processes share its port."""

    def __init__(
        self,
        config: RemoteConfig,
        options: InternalOptions,
        deps: AgentServerDependencies,
        *,
        reuse_port: bool = False,
    ) -> None:
        self._config = config
        self._deps = deps
        self._port = AgentPort(config, options, reuse_port=reuse_port)
        self.driver = SessionDriver(config, options, deps, self._port)
        self._handover = self.driver.handover
        self.listening = self._port.is_open

    # -- life ---------------------------------------------------------------------------------------------------

    async def run(self, stop: Stop) -> None:
        """Serves until `stop`. Then agents are told to leave, and everything that they sent before is read."""
        if not self._handover.reasons:
            await self._listen()
        try:
            while await pause(self._deps.clock, 1.0, stop):
                await self._tick()
        finally:
            self._handover.reasons.add(ENDING)
            self.driver.intake.disable_budgets()
            self._handover.end_all()
            await self._handover.read_to_the_end()
            await self._end()

    async def _listen(self) -> None:
        await self._port.open(self.driver)
        protocols = ",".join(protocol.upper() for protocol in sorted(self._config.protocols))
        if protocols:  # only one acceptor takes datagrams
            text = "Listening on port %d/%s (secure). Up to %d agents."
            log.info(text, self._config.port, protocols, self.max_agents())
        self.listening.set()

    async def _tick(self) -> None:
        now = self.driver.now()
        self.driver.admission.expire(now)
        self._handover.expire(now)
        self.driver.intake.budgets.forget_idle(now)
        self.driver.intake.send_heartbeats(now)
        self.driver.counters.flush()
        self.driver.log_summaries()
        if self.driver.intake.receipts is not None:
            self.driver.intake.receipts.send_receipts()
        if not self._handover.reasons and not self.listening.is_set():
            try:
                await self._listen()
            except ConfigError as error:
                log.error("%s", error)

    async def _end(self) -> None:
        await self._handover.close_all()
        self.driver.intake.checkpoint()
        await asyncio.to_thread(self.driver.counters.flush_all)
        await self._handover.checks.end()
        await self.driver.task_set.end()

    # -- figures ------------------------------------------------------------------------------------------------

    def max_agents(self) -> int:
        """Number of agents that may be connected here at a time."""
        return self.driver.admission.max_agents()

    def waiting(self) -> int:
        """Number of connections in the admission queue."""
        return len(self.driver.admission.queue)

    def delayed(self) -> int:
        """Number of connections that had to wait in the admission queue since the start."""
        return self.driver.admission.queue.delayed

    def connected(self) -> int:
        """Number of agents that are connected here."""
        return len(self.driver.connections)

    def connected_ids(self) -> list[str]:
        """Ids of the agents that are connected here."""
        return [identity for identity, _ in self.driver.connections.holders()]

    def departing(self) -> int:
        """As `AgentHandover.departing`."""
        return self._handover.departing()

    def dropped_events(self) -> int:
        """Number of events that came over UDP and found no room."""
        return self.driver.intake.dropped_events

    def report(self) -> IntakeReport:
        """The losses, waits and problems of this server."""
        budgets, journal = self.driver.intake.budgets, self._deps.journal
        problems = budgets.problems(self.driver.now()) + self.driver.reports.pushes.problems(
            self.driver.now()
        )
        if journal is not None:
            problems += filter(None, (journal.problem, journal.held().problem))
        return IntakeReport(
            {**self.driver.dropped, "agent_events_over_udp": self.dropped_events()},
            budgets.waits,
            tuple(problems),
        )

    # -- orders -------------------------------------------------------------------------------------------------

    def hand_over(self, reason: str) -> None:
        """As `AgentHandover.hand_over`."""
        self._handover.hand_over(reason)

    def refuse_new_agents(self, reason: str) -> None:
        """As `AgentHandover.refuse_new_agents`."""
        self._handover.refuse_new_agents(reason)

    def take_agents(self, reason: str) -> None:
        """As `AgentHandover.take_agents`."""
        self._handover.take_agents(reason)

    def move(self, identity: str, refused_for_s: float) -> bool:
        """As `AgentHandover.move`."""
        return self._handover.move(identity, refused_for_s)

    def agent_changed(self, agent: Agent) -> None:
        """As `AgentHandover.agent_changed`."""
        self._handover.agent_changed(agent)

    def served_elsewhere(self, identity: str, node: str) -> None:
        """As `AgentHandover.served_elsewhere`."""
        self._handover.served_elsewhere(identity, node)

    async def release_agent(self, identity: str) -> bool:
        """As `AgentHandover.release`."""
        return self._handover.release(identity)

    async def order(self, identity: str, message: bytes) -> bool:
        """True when the message was sent to the agent."""
        peer = self.driver.connections.holder(identity)
        return peer is not None and peer.session.is_greeted and peer.send(message)

    async def send_request(self, identity: str, target: str, payload: bytes | None) -> bytes:
        """The agent's answer to a question, or an `err ...` text."""
        peer = self.driver.connections.holder(identity)
        if peer is None or not peer.session.is_greeted:
            return CANNOT_SEND
        return await self.driver.requests.ask(identity, peer.send, target, payload, is_udp=peer.is_udp)

    async def traffic(self, identity: str) -> AgentTraffic | None:
        """The numbers of messages on the agent's connection; None without one."""
        peer = self.driver.connections.holder(identity)
        return None if peer is None else peer.session.messages.traffic()

    def last_pair(self, identity: str) -> Counters | None:
        """The agent's last pair of counters, where they are checked."""
        return self.driver.counters.last(identity) if self._deps.keys.agent(identity) is not None else None
