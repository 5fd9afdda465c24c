"""The process of an acceptor. The hub starts it as `python -m garrison.processes.acceptor.process CONTROL EVENTS`.

It runs an `AgentServer` that gets its agents, bundles and claims from the hub.
"""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from pathlib import Path

import uvloop

from garrison.config.home import Home
from garrison.core.entropy import SystemEntropy
from garrison.core.errors import ConfigError, PeerError
from garrison.core.garbage import ConnectionWaves, freeze
from garrison.core.tasks import TaskSet, pause
from garrison.ingest.ports import AgentServerDependencies
from garrison.ingest.sender_budgets import node_budget
from garrison.ingest.server import AgentServer
from garrison.ingest.wal import WriteAheadLog
from garrison.pipeline.event_counts_store import FIRST_ACCEPTOR, EventCounts
from garrison.pipeline.progress import WrittenEvents
from garrison.processes import messages
from garrison.processes.acceptor.hub_client import HubPorts, watch_hub
from garrison.processes.child import HubChild, init_child_logs, init_child_process
from garrison.processes.control_link import ControlLink
from garrison.processes.event_link import EventSender
from garrison.processes.messages import (
    AcceptorFigures,
    BeginAcceptor,
    ChildFailed,
    ChildReady,
    LastCounters,
    Message,
    ReadLastCounters,
    Release,
    Request,
    RequestFromAgent,
    SendControl,
    Value,
)

FIGURES_EVERY_S = 0.5

FLUSH_WITHIN_S = 8.0
"""Time to send the remaining events to the hub at the end."""

log = logging.getLogger(__name__)


class AcceptorProcess(HubChild[BeginAcceptor]):
    """One acceptor."""

    def __init__(self) -> None:
        super().__init__()
        self._was_open = False
        self._written = WrittenEvents()
        self.link = ControlLink(messages.ToAcceptor, self._receive, self._answer, self._lost)
        self.outlet = EventSender()
        self._ports = HubPorts(self.link, self.outlet)
        self._server: AgentServer | None = None

    async def run(self) -> None:
        """Runs from the hub's first message to its last one."""
        begin = await self._begin
        home = Home(Path(begin.home))
        init_child_logs(home)
        journal = WriteAheadLog(
            home, begin.options.garrison_event_journal, f"acceptor{begin.number}", self._clock
        )
        deps = AgentServerDependencies(
            keys=self._ports,
            bundles=self._ports,
            statuses=self._ports,
            cluster=self._ports,
            events=self._ports,
            clock=self._clock,
            entropy=SystemEntropy(),
            counter_file=home.sender_counter,
            claims=self._ports,
            count=partial(EventCounts(home.root).note, FIRST_ACCEPTOR + begin.number),
            journal=journal,
            answer_probe=self._ports.answer_probe,
            node_budget=node_budget(begin.eps, begin.acceptors),
            after_written=lambda callback: self._written.after(self.outlet.offered, callback),
        )
        server = AgentServer(begin.remote, begin.options, deps, reuse_port=True)
        self._server = self._ports.server = server
        for reason in begin.handed_over:
            server.hand_over(reason)
        for reason in begin.shut:
            server.refuse_new_agents(reason)
        task_set = TaskSet("acceptor")
        task_set.start(self._send_metrics_periodically(server), name="figures")
        task_set.start(self._send_once_open(server), name="opened")
        task_set.start(watch_hub(self.link, server, self._clock, self._stop), name="hub")
        freeze()
        try:
            await server.run(self._stop)
        except ConfigError as error:
            self.link.send(ChildFailed(error.faults[0].found))
        finally:
            await task_set.end()
            await self._flush()
            journal.close()

    async def _flush(self) -> None:
        """Sends the remaining reports and events to the hub."""
        self._ports.send_reports()
        self.outlet.close()
        self.link.close()
        try:
            async with asyncio.timeout(FLUSH_WITHIN_S):
                await self.outlet.closed.wait()
                await self.link.closed.wait()
        except TimeoutError:
            log.error(
                "This acceptor ended before it could send all its events to the node. The rest is lost."
            )

    async def _send_metrics_periodically(self, server: AgentServer) -> None:
        waves, turn = ConnectionWaves(), 0
        while await pause(self._clock, FIGURES_EVERY_S, self._stop):
            self._send_state(server)
            turn += 1
            if turn % 2 == 0 and waves.is_over(server.connected()):
                freeze()

    async def _send_once_open(self, server: AgentServer) -> None:
        await server.listening.wait()
        self._send_state(server)

    def _send_state(self, server: AgentServer) -> None:
        is_open = server.listening.is_set()
        if is_open != self._was_open:
            self._was_open = is_open
            self.link.send(ChildReady(is_open))
        self.link.send(
            AcceptorFigures(
                max_agents=server.max_agents(),
                waiting=server.waiting(),
                delayed=server.delayed(),
                departing=server.departing(),
                offered=self.outlet.offered,
                dropped=server.dropped_events(),
                report=server.report(),
            )
        )

    # -- messages of the hub

    def _receive(self, message: Message) -> None:
        if isinstance(message, BeginAcceptor):
            if not self._begin.done():
                self._begin.set_result(message)
            return
        if isinstance(message, messages.EndChild):
            self._stop.set()
            return
        if isinstance(message, messages.EventsWritten):
            self._written.advance(message.count)
            return
        if self._server is None:
            raise PeerError("an order before the beginning")
        self._execute_command(self._server, message)

    def _execute_command(self, server: AgentServer, message: Message) -> None:
        match message:
            case messages.HandOver(reason=reason):
                server.hand_over(reason)
            case messages.RefuseNewAgents(reason=reason):
                server.refuse_new_agents(reason)
            case messages.TakeAgents(reason=reason):
                server.take_agents(reason)
            case messages.MoveAgents(identity=identity, refused_for_s=refused_for_s):
                server.move(identity, refused_for_s)
            case messages.AgentChanged(agent=agent):
                self._ports.held.change(agent)
                server.agent_changed(agent)
            case messages.RepeatKeepalive(identity=identity):
                self._ports.request_keepalive(identity)
            case messages.ServedElsewhere(identity=identity, node=node):
                server.served_elsewhere(identity, node)
            case messages.BundleChanged(groups=groups, md5=md5):
                self._ports.held.record_bundle_checksum(groups, md5)
            case _:
                raise PeerError("an order that acceptors do not know")

    async def _answer(self, request: Request) -> Value:
        server = self._server
        if server is None:
            raise PeerError("a question before the beginning")
        match request:
            case Release(identity=identity):
                return await server.release_agent(identity)
            case SendControl(identity=identity, message=message):
                return await server.order(identity, message)
            case RequestFromAgent(identity=identity, target=target, payload=payload):
                return await server.send_request(identity, target, payload)
            case messages.ReadTraffic(identity=identity):
                return messages.CountedTraffic(await server.traffic(identity))
            case ReadLastCounters(identity=identity):
                return LastCounters(server.last_pair(identity))
        raise PeerError("a question that acceptors do not know")


async def _serve() -> None:
    acceptor = AcceptorProcess()
    await acceptor.serve(acceptor.outlet)


if __name__ == "__main__":
    init_child_process()
    uvloop.run(_serve())
