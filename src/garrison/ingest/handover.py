"""Ends the connections of agents, and hands agents over to other nodes.

The data that an agent sent is read before its connection is closed. Closing a socket with unread data resets the
connection: the data is lost, and the agent believes that it was delivered.
Source: docs/protocol/agent-channel.md 3.7, 4.1, 4.4, 9.
"""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict

from garrison.core.log import ProgramAdapter
from garrison.ingest.agent_requests import Requests
from garrison.ingest.connection_checks import ConnectionChecks
from garrison.ingest.connection_table import ConnectionTable
from garrison.ingest.counter_store import AgentCounters
from garrison.ingest.draining_connections import DepartureStep, DrainingConnections, RedirectedAgents
from garrison.ingest.intake import EventIntake
from garrison.ingest.listener import AgentPort
from garrison.ingest.ports import AgentServerDependencies
from garrison.ingest.sender_budgets import BURST_S
from garrison.ingest.status_reporter import StatusReporter
from garrison.ingest.tcp_peer import Peer, PeerHost, TcpPeer
from garrison.registry.model import Agent
from garrison.wire import control, receipts

ENDING = "this node ends"

LINGER_FOR_S = 5.0
"""Time for a peer to receive the last message before its connection is aborted."""

END_WITHIN_S = 10.0
"""Longest time that a server reads while it ends."""

CHECK_AT_END_S = 0.01
MAX_QUIET_CHECKS = 100
"""An agent that sends nothing during so many checks has sent everything: it closes within a round trip of our end of
the connection."""

log = ProgramAdapter(__name__, "wazuh-remoted")


class AgentHandover:
    """The open connections, and the reasons why agents are not served here."""

    def __init__(
        self,
        host: PeerHost,
        deps: AgentServerDependencies,
        port: AgentPort,
        connections: ConnectionTable[Peer],
        counters: AgentCounters,
        reports: StatusReporter,
        intake: EventIntake,
        requests: Requests,
    ) -> None:
        self._host = host
        self._deps = deps
        self._port = port
        self._connections = connections
        self._counters = counters
        self._reports = reports
        self._intake = intake
        self._draining: DrainingConnections[Peer] = DrainingConnections()
        self._moved: set[Peer] = set()
        """Connections of agents that were asked to connect elsewhere: they count as disconnected from their end on."""
        self._lingering: OrderedDict[TcpPeer, float] = OrderedDict()
        self.checks = ConnectionChecks(requests, deps.clock, self._end_dead_connection)
        self.redirected = RedirectedAgents()
        self.reasons: set[str] = set()
        """Reasons why this node takes no agents now."""
        self.peers: set[TcpPeer] = set()
        """All open TCP connections."""

    # -- all agents ---------------------------------------------------------------------------------------------

    def hand_over(self, reason: str) -> None:
        """Sends all agents to other nodes, and takes none until `take_agents` with the same reason."""
        if reason in self.reasons:
            return
        self.reasons.add(reason)
        log.warning("Agents are handed over to other nodes, and none are taken: %s.", reason)
        self.end_all()

    def end_all(self) -> None:
        """Tells every agent to connect anew, and ends all connections as `end` does."""
        for _, holder in self._connections.holders():
            if not holder.session.messages.has_receipts:
                holder.send(self._order_to_leave(holder))
        self._port.close()
        by_datagram = [holder for _, holder in self._connections.holders() if holder.is_udp]
        for peer in (*self.peers, *by_datagram):
            self.end(peer)

    def refuse_new_agents(self, reason: str) -> None:
        """Takes no new agents until `take_agents` with the same reason. Connected agents stay."""
        if reason in self.reasons:
            return
        self.reasons.add(reason)
        log.warning("No more agents are taken: %s.", reason)
        self._port.stop_accepting()

    def take_agents(self, reason: str) -> None:
        """Removes a reason. When none is left, agents are taken again."""
        if reason in self.reasons:
            self.reasons.discard(reason)
            if not self.reasons:
                log.info("Agents are taken again.")

    async def read_to_the_end(self) -> None:
        """Returns once every agent has closed its connection, or the remaining agents send nothing more."""
        ends_at = asyncio.get_running_loop().time() + END_WITHIN_S
        intake = self._intake
        reads, quiet_checks = intake.reads, 0
        while any(peer.session.is_greeted for peer in self.peers) and quiet_checks < MAX_QUIET_CHECKS:
            await asyncio.sleep(CHECK_AT_END_S)
            is_quiet = intake.reads == reads and not any(
                intake.is_unread(peer) or intake.is_busy(peer) for peer in self.peers
            )
            reads, quiet_checks = intake.reads, quiet_checks + 1 if is_quiet else 0
            if asyncio.get_running_loop().time() >= ends_at:
                log.warning("Some agents went on sending until this node ended: their last lines are lost.")
                return

    async def close_all(self) -> None:
        """Closes every connection, and aborts those that stay open."""
        for peer in list(self.peers):
            peer.close()
        for _ in range(100):
            if not self.peers:
                break
            await asyncio.sleep(0.005)
        for peer in list(self.peers):
            peer.abort()

    # -- one agent ----------------------------------------------------------------------------------------------

    def move(self, identity: str, refused_for_s: float) -> bool:
        """Asks the agent to connect elsewhere, and refuses it here for this time. True when it is connected here."""
        now = self._host.now()
        if refused_for_s > 0:
            self.redirected.refuse_agent(identity, now + refused_for_s)
        peer = self._connections.holder(identity)
        if peer is None:
            return False
        self._moved.add(peer)
        if self._draining.ask(peer, now) and peer.session.is_greeted:
            peer.send(control.FORCE_RECONNECT)
        return True

    def departing(self) -> int:
        """Number of connections that are still read although their agents were asked to leave."""
        return len(self._draining)

    def release(self, identity: str) -> bool:
        """True when another node may serve the agent; False while it has a fresh connection here.

        The connection is checked then. When it was cut, the answer is True some seconds later.
        """
        self.free_draining(identity)
        peer = self._connections.holder(identity)
        if peer is None:
            return True
        if not self._connections.is_stale(identity, self._host.now()):
            if peer.session.is_greeted:  # the first message of a handshake must be its answer
                self.checks.check(identity, peer)
            return False
        self._unregister_connection(identity, peer)
        self.end(peer)
        return True

    def served_elsewhere(self, identity: str, node: str) -> None:
        """Ends the agent's connection here, because another node has a later one.

        Two nodes accept one agent when neither could ask the other: its host has two connections, or two hosts have the
        same key.
        """
        self.free_draining(identity)
        peer = self._connections.holder(identity)
        if peer is None or not peer.session.is_greeted:
            return
        log.warning("Agent '%s' is connected to %s as well: its connection here is ended.", identity, node)
        self._unregister_connection(identity, peer)
        self.end(peer)

    def agent_changed(self, agent: Agent) -> None:
        """Disconnects an agent that was removed from the registry or has another key there."""
        peer = self._connections.holder(agent.id)
        known = peer.session.agent if peer is not None else None
        if peer is not None and known is not None and (agent.removed or known.entry != agent.entry):
            log.info(
                "Agent '%s' (%s) is disconnected: its entry was removed or changed.", known.name, known.id
            )
            self.forget(peer)
            peer.close()
        if agent.removed:
            self._counters.forget(agent.id)

    def free_draining(self, identity: str) -> None:
        """Frees the place of an agent that was asked to leave: its old connection is only read to the end."""
        holder = self._connections.holder(identity)
        if holder is not None and holder in self._draining:
            self._unregister_connection(identity, holder)

    # -- one connection -----------------------------------------------------------------------------------------

    def end(self, peer: Peer) -> None:
        """Ends the connection after the data of a greeted agent was read."""
        if peer.is_udp or not peer.session.is_greeted:
            peer.close()
            if peer.is_udp:
                self.forget(peer)
            return
        self._draining.ask(peer, self._host.now())
        if peer.session.messages.has_receipts:
            peer.send(self._order_to_leave(peer))  # the agent closes after its last receipt
        else:
            peer.half_close()

    def _order_to_leave(self, peer: Peer) -> bytes:
        is_restart = self.reasons == {ENDING} and peer.session.messages.has_heartbeats
        return receipts.NODE_STOPS if is_restart else control.FORCE_RECONNECT

    def linger(self, peer: TcpPeer) -> None:
        """Aborts the connection after `LINGER_FOR_S` when the peer has not received everything by then."""
        self._lingering.setdefault(peer, self._host.now() + LINGER_FOR_S)

    def expire(self, now: float) -> None:
        """Aborts the connections whose time is over, and takes the next step of draining the others."""
        while self._lingering and next(iter(self._lingering.values())) <= now:
            lingering, _ = self._lingering.popitem(last=False)
            lingering.abort()
        if self._port.datagrams is not None:
            self._port.datagrams.sweep(now)
            if self.reasons and not len(self._port.datagrams):
                self._port.close()  # no agent needs the socket, and only a closed port tells a balancer to pass it
        self.redirected.forget_old(now)
        for peer, step in self._draining.due(now, self._intake.is_busy, self._intake.is_unread):
            if step is DepartureStep.HALF_CLOSE:
                peer.half_close()
                continue
            peer.close()
            if peer.is_udp:
                self.forget(peer)

    def lost(self, peer: Peer) -> None:
        """Forgets a connection that is closed."""
        if isinstance(peer, TcpPeer):
            self.peers.discard(peer)
            self._lingering.pop(peer, None)
            self._refuse_over_budget_agent(peer)
        self.forget(peer)

    def _refuse_over_budget_agent(self, peer: TcpPeer) -> None:
        """Refuses an agent until its debt is paid, because the end of a connection processes all its data at once."""
        agent, now = peer.session.agent, self._host.now()
        if agent is not None and (debt_s := self._intake.budgets.debt_s(agent.id, now)) > BURST_S:
            self.redirected.refuse_agent(agent.id, now + debt_s - BURST_S)

    def forget(self, peer: Peer) -> None:
        """Drops the connection's state, and frees its agent's place."""
        self._intake.forget(peer)
        self._draining.leave(peer)
        if peer.session.agent is not None:
            self._unregister_connection(peer.session.agent.id, peer)
        self._moved.discard(peer)

    def _unregister_connection(self, identity: str, peer: Peer) -> None:
        """Frees the agent's place, if `peer` has it."""
        if not self._connections.leave(identity, peer):
            return
        self._counters.note(peer)
        if peer.session.is_greeted:
            statuses = self._deps.statuses
            record = statuses.record_sent_away if peer in self._moved else statuses.record_lost
            record(identity, self._reports.session_name(peer))
        if self._deps.claims is not None:
            self._deps.claims.left(identity, self._counters.last(identity))

    def _end_dead_connection(self, identity: str, peer: Peer) -> None:
        """Ends a connection that was cut, so that the agent can connect anew."""
        if self._connections.holder(identity) is peer:
            text = f"The connection of agent '{identity}' from {peer.source} was cut: it may connect anew."
            self._host.log_line(peer.source, logging.INFO, text)
            self._unregister_connection(identity, peer)
            self.end(peer)
