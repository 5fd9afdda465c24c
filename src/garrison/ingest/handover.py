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
from garrison.ingest.agent_requests import AgentRequests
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

NODE_STOPPING_REASON = "this node ends"

LINGER_S = 5.0
"""Time for a peer to receive the last message before its connection is aborted."""

SHUTDOWN_DRAIN_TIMEOUT_S = 10.0
"""Maximum time for which the server reads the agents' remaining data during shutdown."""

SHUTDOWN_POLL_S = 0.01
MAX_QUIET_CHECKS = 100
"""Number of consecutive polls without data after which the agents count as having sent everything.

An agent closes within one round trip after our half-close.
"""

log = ProgramAdapter(__name__, "wazuh-remoted")


def _has_key_of(peer: Peer, agent: Agent | None) -> bool:
    known = peer.session.agent
    return known is not None and agent is not None and not agent.removed and known.entry == agent.entry


class AgentHandover:
    """Closes agent connections without losing data, and moves agents to other nodes.

    It also tracks the reasons why this node accepts no agents.
    """

    def __init__(
        self,
        host: PeerHost,
        deps: AgentServerDependencies,
        port: AgentPort,
        connections: ConnectionTable[Peer],
        counters: AgentCounters,
        reports: StatusReporter,
        intake: EventIntake,
        requests: AgentRequests,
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
        """Connections of agents that were asked to connect elsewhere.

        These agents count as disconnected as soon as their connection ends.
        """
        self._lingering: OrderedDict[TcpPeer, float] = OrderedDict()
        self.checks = ConnectionChecks(requests, deps.clock, intake.read_ahead, self._close_dead_connection)
        self.redirected = RedirectedAgents()
        self.refusal_reasons: set[str] = set()
        """The reasons why this node accepts no agents now."""
        self.peers: set[TcpPeer] = set()
        """All open TCP connections."""

    # -- all agents ---------------------------------------------------------------------------------------------

    def hand_over_all_agents(self, reason: str) -> None:
        """Send all agents to other nodes, and accept none until `resume_accepting` is called with the same reason."""
        if reason in self.refusal_reasons:
            return
        self.refusal_reasons.add(reason)
        log.warning("Agents are handed over to other nodes, and none are taken: %s.", reason)
        self.disconnect_all()

    def disconnect_all(self) -> None:
        """Ask every agent to reconnect, close the listening sockets, and drain and close all connections."""
        for _, holder in self._connections.list_connections():
            if not holder.session.messages.has_receipts:
                holder.send(self._choose_disconnect_message(holder))
        self._port.close()
        by_datagram = [holder for _, holder in self._connections.list_connections() if holder.is_udp]
        for peer in (*self.peers, *by_datagram):
            self.drain_and_close(peer)

    def refuse_new_agents(self, reason: str) -> None:
        """Accept no new agents until `resume_accepting` is called with the same reason. Connected agents stay."""
        if reason in self.refusal_reasons:
            return
        self.refusal_reasons.add(reason)
        log.warning("No more agents are taken: %s.", reason)
        self._port.stop_accepting()

    def resume_accepting(self, reason: str) -> None:
        """Remove one reason for refusing agents. When no reason is left, this node accepts agents again."""
        if reason in self.refusal_reasons:
            self.refusal_reasons.discard(reason)
            if not self.refusal_reasons:
                log.info("Agents are taken again.")

    async def wait_until_drained(self) -> None:
        """Wait until every agent has closed its connection or has stopped sending data.

        Give up after SHUTDOWN_DRAIN_TIMEOUT_S.
        """
        ends_at = asyncio.get_running_loop().time() + SHUTDOWN_DRAIN_TIMEOUT_S
        intake = self._intake
        reads, quiet_checks = intake.reads, 0
        while any(peer.session.is_greeted for peer in self.peers) and quiet_checks < MAX_QUIET_CHECKS:
            await asyncio.sleep(SHUTDOWN_POLL_S)
            is_quiet = intake.reads == reads and not any(
                intake.is_throttled(peer) or intake.has_pending_messages(peer) for peer in self.peers
            )
            reads, quiet_checks = intake.reads, quiet_checks + 1 if is_quiet else 0
            if asyncio.get_running_loop().time() >= ends_at:
                log.warning("Some agents still had data when this node ended: their last lines may be lost.")
                return

    async def close_all(self) -> None:
        """Close every agent connection, and abort those that stay open."""
        for peer in list(self.peers):
            peer.close()
        for _ in range(100):
            if not self.peers:
                break
            await asyncio.sleep(0.005)
        for peer in list(self.peers):
            peer.abort()

    # -- one agent ----------------------------------------------------------------------------------------------

    def move_agent(self, agent_id: str, refused_for_s: float) -> bool:
        """Ask an agent to connect to another node, and refuse it here for `refused_for_s`.

        Return True if the agent was connected to this node.
        """
        now = self._host.now()
        if refused_for_s > 0:
            self.redirected.refuse_agent(agent_id, now + refused_for_s)
        peer = self._connections.get_connection(agent_id)
        if peer is None:
            return False
        self._moved.add(peer)
        if self._draining.start_draining(peer, now) and peer.session.is_greeted:
            peer.send(control.FORCE_RECONNECT)
        return True

    def count_draining_connections(self) -> int:
        """Return the number of connections whose agents were asked to leave or have left, and which are still read."""
        waiting = self._intake.read_ahead.list_unprocessed_connections()
        return len(self._draining) + sum(not peer.is_open and peer not in self._draining for peer in waiting)

    def try_release_agent(self, agent_id: str) -> bool:
        """Release an agent so that another node may serve it, and return True.

        Return False while the agent has a recently active connection here.

        That connection then gets a liveness check. If it is dead, a call some seconds later returns True.
        """
        self.unregister_if_draining(agent_id)
        peer = self._connections.get_connection(agent_id)
        if peer is None:
            return True
        if not self._connections.can_replace_connection(agent_id, self._host.now()):
            if peer.session.is_greeted:  # the first message of a handshake must be the response to the hello
                self.checks.start_liveness_check(agent_id, peer)
            return False
        self._unregister_connection(agent_id, peer)
        self.drain_and_close(peer)
        return True

    def close_superseded_connection(self, agent_id: str, node: str) -> None:
        """Close the agent's connection here, because `node` has a newer connection of the same agent.

        Two nodes can both accept an agent while they cannot reach each other. Then either one host has two connections,
        or two hosts share a key.
        """
        self.unregister_if_draining(agent_id)
        peer = self._connections.get_connection(agent_id)
        if peer is None or not peer.session.is_greeted:
            return
        log.warning("Agent '%s' is connected to %s as well: its connection here is ended.", agent_id, node)
        self._unregister_connection(agent_id, peer)
        self.drain_and_close(peer)

    def disconnect_if_removed_or_rekeyed(self, agent: Agent) -> None:
        """Disconnect an agent if it was removed from the registry or its key entry has changed.

        For a removed agent, also delete its message counters.
        """
        peer = self._connections.get_connection(agent.id)
        connected_agent = peer.session.agent if peer is not None else None
        if peer is not None and connected_agent is not None and not _has_key_of(peer, agent):
            log.info(
                "Agent '%s' (%s) is disconnected: its entry was removed or changed.",
                connected_agent.name,
                connected_agent.id,
            )
            self.remove_peer(peer)
            peer.close()
        for earlier in self._intake.read_ahead.list_connections(agent.id):
            if not _has_key_of(earlier, agent):
                earlier.abort()
        if agent.removed:
            self._counters.delete_counters(agent.id)

    def prepare_new_connection(self, agent_id: str, peer: Peer) -> bool:
        """Put a new connection behind the agent's earlier ones. Return False if it must come again later."""
        self.unregister_if_draining(agent_id)
        return self._intake.read_ahead.queue_connection(agent_id, peer)

    def unregister_if_draining(self, agent_id: str) -> None:
        """Let the agent connect again, if its connection is draining, or has ended and only its backlog is left."""
        if (holder := self._connections.get_connection(agent_id)) is not None:
            self._intake.read_ahead.read_connection(holder)
            if holder in self._draining or not holder.is_open:
                self._unregister_connection(agent_id, holder)

    # -- one connection -----------------------------------------------------------------------------------------

    def drain_and_close(self, peer: Peer) -> None:
        """Close a connection. The TCP connection of an admitted agent is drained first, so that its data is not lost."""
        if peer.is_udp or not peer.session.is_greeted:
            peer.close()
            if peer.is_udp:
                self.remove_peer(peer)
            return
        self._draining.start_draining(peer, self._host.now())
        if peer.session.messages.has_receipts:
            peer.send(self._choose_disconnect_message(peer))  # the agent closes after its last receipt
        else:
            peer.half_close()

    def _choose_disconnect_message(self, peer: Peer) -> bytes:
        is_restart = self.refusal_reasons == {NODE_STOPPING_REASON} and peer.session.messages.has_heartbeats
        return receipts.NODE_STOPS if is_restart else control.FORCE_RECONNECT

    def schedule_abort(self, peer: TcpPeer) -> None:
        """Schedule the abort of a closing connection in `LINGER_S`, in case the peer never accepts the remaining data."""
        self._lingering.setdefault(peer, self._host.now() + LINGER_S)

    def process_timeouts(self, now: float) -> None:
        """Apply the timeouts of connections that are being closed.

        Abort those that have lingered too long, and half-close or close the draining connections that are due.
        """
        while self._lingering and next(iter(self._lingering.values())) <= now:
            lingering, _ = self._lingering.popitem(last=False)
            lingering.abort()
        if self._port.datagrams is not None:
            self._port.datagrams.expire_idle_peers(now)
            if self.refusal_reasons and not len(self._port.datagrams):
                self._port.close()  # no agent needs the socket, and only a closed port tells a balancer to pass it
        self.redirected.remove_expired_refusals(now)
        for peer, step in self._draining.pop_due_close_actions(
            now,
            self._intake.has_pending_messages,
            lambda peer: self._intake.is_throttled(peer) or self._intake.read_ahead.has_chunks(peer),
        ):
            if step is DepartureStep.HALF_CLOSE:
                peer.half_close()
                continue
            peer.close()
            if peer.is_udp:
                self.remove_peer(peer)

    def clean_up_closed_connection(self, peer: Peer) -> None:
        """Remove all state of a closed connection."""
        if isinstance(peer, TcpPeer):
            self.peers.discard(peer)
            self._lingering.pop(peer, None)
            self._refuse_agent_over_rate_limit(peer)
            agent = peer.session.agent
            if agent and peer.session.is_greeted and _has_key_of(peer, self._deps.keys.agent(agent.id)):
                self._counters.record_counters_of_connection(peer)  # it may have left the table long ago
        self.remove_peer(peer)

    def _refuse_agent_over_rate_limit(self, peer: TcpPeer) -> None:
        """Refuse an agent that is over its rate limit until it is within the limit again.

        Otherwise it could bypass the limit by reconnecting, because a closed connection's data is processed at once.
        """
        agent, now = peer.session.agent, self._host.now()
        if (
            agent is not None
            and (debt_s := self._intake.budgets.seconds_until_within_budget(agent.id, now)) > BURST_S
        ):
            self.redirected.refuse_agent(agent.id, now + debt_s - BURST_S)

    def remove_peer(self, peer: Peer) -> None:
        """Drop a connection's state, and remove it from the connection table."""
        self._intake.remove_peer(peer)
        self._draining.remove(peer)
        if peer.session.agent is not None:
            self._unregister_connection(peer.session.agent.id, peer)
        self._moved.discard(peer)

    def _unregister_connection(self, agent_id: str, peer: Peer) -> None:
        """If `peer` is the agent's current connection, remove it from the connection table and report the disconnect."""
        if not self._connections.unregister(agent_id, peer):
            return
        self._counters.record_counters_of_connection(peer)
        if peer.session.is_greeted:
            statuses = self._deps.statuses
            record = statuses.record_sent_away if peer in self._moved else statuses.record_lost
            record(agent_id, self._reports.session_name(peer))

    def _close_dead_connection(self, agent_id: str, peer: Peer) -> None:
        """Close a connection that failed its liveness check, so that the agent can reconnect."""
        if self._connections.get_connection(agent_id) is peer:
            text = f"The connection of agent '{agent_id}' from {peer.source} was cut: it may connect anew."
            self._host.log_rate_limited(peer.source, logging.INFO, text)
            self._unregister_connection(agent_id, peer)
            self.drain_and_close(peer)
