"""Lets agents in: bounds connections that are not identified, finds their agents, and gives each agent one connection.

    opened ──▶ admits ──▶ find ──▶ bind ──▶ greet

Only one connection of an agent is served in the whole cluster. Connections without a known agent are bounded in number,
time and memory.
Source: docs/protocol/agent-channel.md 3, 4.1, 9, 10.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine

from garrison.config.model import InternalOptions
from garrison.core.errors import GarrisonError
from garrison.core.limits.admission_queue import MAX_IN_LINE, AdmissionQueue
from garrison.core.limits.pending_connections import SMALL_BYTES, PendingConnections
from garrison.core.log import ProgramAdapter
from garrison.core.tasks import TaskSet
from garrison.ingest.connection_table import ConnectionTable
from garrison.ingest.counter_store import AgentCounters, CounterStore
from garrison.ingest.handover import AgentHandover
from garrison.ingest.listener import max_agents, max_connections
from garrison.ingest.ports import AgentClaims, AgentServerDependencies
from garrison.ingest.protocol.effects import AdmitAgent, Effect, FindAgent
from garrison.ingest.status_reporter import StatusReporter
from garrison.ingest.tcp_peer import Peer, PeerHost, TcpPeer
from garrison.registry.model import Agent

MAX_UNIDENTIFIED = 8192
"""Connections whose agent is not known yet."""

MAX_UNIDENTIFIED_OF_SOURCE = 4096
"""The same for one source address. It may be a balancer with thousands of agents, which connect within a second."""

MAX_UNIDENTIFIED_BYTES = 8 * 1024 * 1024
"""Data of all those connections together."""

UNIDENTIFIED_FOR_S = 60.0
"""Time for a connection to prove its agent."""

CLAIM_WITHIN_S = 2.0
"""Time for the answer of the agent's last node."""

RELEASED_WITHIN_S = 4.5
"""Time for another node or process to check the agent's former connection."""

RETRY_EVERY_S = 0.5

ADMIT_EVERY_S = 0.02

MOVED = "this agent is moved to another node"
SHUT = "this node takes no agents now"
FULL = "this node serves as many agents as it may"

log = ProgramAdapter(__name__, "wazuh-remoted")


class AgentAdmission:
    """Connections on their way from the first byte to a greeted agent."""

    def __init__(
        self,
        host: PeerHost,
        deps: AgentServerDependencies,
        options: InternalOptions,
        connections: ConnectionTable[Peer],
        sent_counters: CounterStore,
        counters: AgentCounters,
        reports: StatusReporter,
        handover: AgentHandover,
        task_set: TaskSet,
    ) -> None:
        self._host = host
        self._deps = deps
        self._options = options
        self._connections = connections
        self._sent_counters = sent_counters
        self._counters = counters
        self._reports = reports
        self._handover = handover
        self._task_set = task_set
        self.max_connections = max_connections()
        max_unidentified = max(32, self.max_connections // 4)
        self._unidentified: PendingConnections[TcpPeer] = PendingConnections(
            max_count=min(MAX_UNIDENTIFIED, max_unidentified),
            max_of_source=min(MAX_UNIDENTIFIED_OF_SOURCE, max_unidentified),
            max_bytes=MAX_UNIDENTIFIED_BYTES,
            timeout_s=UNIDENTIFIED_FOR_S,
        )
        self.queue: AdmissionQueue[TcpPeer] = AdmissionQueue(
            options.garrison_admit_per_s, max_in_line=min(MAX_IN_LINE, max_unidentified)
        )
        self._unfinished = 0
        """Handshakes that wait for an answer of this or another node."""
        self._is_admitting = False

    def max_agents(self) -> int:
        """Number of agents that may be connected at a time. Some open files are kept for unidentified connections."""
        by_files = max_agents(self.max_connections)
        return min(self._options.garrison_max_agents or by_files, by_files)

    # -- connections without an agent ---------------------------------------------------------------------------

    def opened(self, peer: TcpPeer) -> bool:
        """True when the new connection may stay; otherwise it is aborted."""
        if self._handover.reasons:
            peer.abort()
            return False
        peers = self._handover.peers
        if len(peers) >= self.max_connections:
            text = (
                f"(1242): Couldn't accept TCP connections: this node holds {len(peers)}, as many as its limit of open "
                "files lets it."
            )
            self._host.log_line("full", logging.ERROR, text)
            peer.abort()
            return False
        peers.add(peer)
        self._track_unidentified(peer)
        return True

    def _track_unidentified(self, peer: TcpPeer) -> None:
        is_crowd = self._host.trusts_proxy(peer.source)
        for other in self._unidentified.add(peer, peer.source, self._host.now(), is_shared=is_crowd):
            other.abort()

    def admits(self, peer: TcpPeer, early: bytes) -> bool:
        """True when the first data of a connection may be processed now; otherwise `TcpPeer.admitted` follows."""
        if not self.check_memory_limit(peer, len(early)):
            return False
        if self.queue.enter(peer, peer.source, self._host.now(), self._unfinished):
            return True
        if len(early) <= SMALL_BYTES:
            # a small hello counts in the queue only, which has its own bounds
            self._unidentified.remove(peer)
        if (last := self.queue.excess()) is not None:
            last.abort()
        if not self._is_admitting:
            self._is_admitting = True
            self._task_set.start(self._admit_queued(), name="admit")
        return False

    def check_memory_limit(self, peer: TcpPeer, held_bytes: int) -> bool:
        """False when an unidentified peer keeps too much data in memory: its connection is aborted then."""
        if self._unidentified.may_hold(peer, held_bytes):
            return True
        self._host.log_line(
            peer.source,
            logging.WARNING,
            f"Peer {peer.source} sends too much data before it is admitted.",
        )
        peer.abort()
        return False

    async def _admit_queued(self) -> None:
        """Admits connections from the queue until it is empty."""
        try:
            while len(self.queue):
                await self._deps.clock.sleep(ADMIT_EVERY_S)
                for peer in self.queue.due(self._host.now(), self._unfinished):
                    self._track_unidentified(peer)
                    peer.admitted()
        finally:
            self._is_admitting = False

    def expire(self, now: float) -> None:
        """Aborts connections that waited too long."""
        for peer in (*self._unidentified.expire(now), *self.queue.expire(now)):
            peer.abort()

    def forget(self, peer: TcpPeer) -> None:
        """Drops the state of a connection that is closed."""
        self._unidentified.remove(peer)
        self.queue.remove(peer)

    # -- answers to sessions ------------------------------------------------------------------------------------

    def _respond_in_task(self, peer: Peer, answer: Coroutine[None, None, None], name: str) -> None:
        """Runs `answer` in a task. The connection is closed when it fails, so that the peer does not wait forever."""

        async def run() -> None:
            try:
                await answer
            except BaseException:
                peer.close()
                raise
            finally:
                self._unfinished -= 1

        self._unfinished += 1
        self._task_set.start(run(), name=name)

    def answer_probe(self, peer: Peer, probe: bytes) -> None:
        """Sends the node's answer to a probe."""

        async def answer() -> None:
            peer.send_clear(await self._deps.answer_probe(probe))

        self._respond_in_task(peer, answer(), "probe")

    def find(self, peer: Peer, wanted: FindAgent) -> list[Effect]:
        """Finds the agent in memory, or asks the cluster for it."""
        keys = self._deps.keys
        agent = keys.by_address(wanted.address) if wanted.address else keys.agent(wanted.identity or "")
        if agent is not None:
            return self._complete_lookup(peer, agent)
        self._respond_in_task(peer, self._find_in_cluster(peer, wanted), "find")
        return []

    async def _find_in_cluster(self, peer: Peer, wanted: FindAgent) -> None:
        keys = self._deps.keys
        try:
            if wanted.identity is not None:
                agent = await keys.find(wanted.identity)
            else:
                agent = await keys.find_address(wanted.address or "")
        except GarrisonError as error:
            if not peer.session.closed:
                self._host.perform(
                    peer, peer.session.lookup_failed(str(error), self._host.now(), self._host.at())
                )
            return
        if not peer.session.closed:
            self._host.perform(peer, self._complete_lookup(peer, agent))

    def _complete_lookup(self, peer: Peer, agent: Agent | None) -> list[Effect]:
        pair = self._counters.last(agent.id) if agent is not None else None
        return peer.session.known(agent, self._host.now(), self._host.at(), pair)

    def bind(self, peer: Peer, agent: Agent, *, is_checked: bool = False) -> list[Effect]:
        """Makes `peer` the agent's one connection, unless another one is alive. `is_checked`: that one was checked."""
        if (reason := self._refusal_reason(peer, agent)) is not None:
            return peer.session.refuse_binding(reason)
        self._handover.free_draining(agent.id)
        stays, replaced = self._connections.enter(agent.id, peer, self._host.now())
        if replaced is not None:
            self._handover.end(replaced)
        if stays and isinstance(peer, TcpPeer):
            self._unidentified.remove(peer)
        if stays and self._deps.claims is not None:
            self._respond_in_task(peer, self._claim_agent(peer, agent.id, self._deps.claims), "bind")
            return []
        holder = self._connections.holder(agent.id)
        if not stays and not is_checked and holder is not None and holder.session.is_greeted:
            self._respond_in_task(peer, self._bind_after_check(peer, agent, holder), "check")
            return []
        if stays:
            self._host.intake.keep_early(peer)
        return peer.session.bound(
            stays, self._host.now(), self._host.at(), holder.source if holder is not None else ""
        )

    def _refusal_reason(self, peer: Peer, agent: Agent) -> str | None:
        """The reason why the agent is not let in now. UDP agents come here also while no connection is accepted."""
        if self._handover.redirected.holds(agent.id, self._host.now()):
            return MOVED
        holder = self._connections.holder(agent.id)
        if holder is None and len(self._connections) >= self.max_agents():
            return FULL
        return SHUT if self._handover.reasons and holder is not peer else None

    async def _bind_after_check(self, peer: Peer, agent: Agent, holder: Peer) -> None:
        """Binds the agent if its other connection was cut."""
        self._unfinished -= 1  # an agent that waits here does not delay others
        try:
            await self._handover.checks.check(agent.id, holder)
        finally:
            self._unfinished += 1
        if not peer.session.closed:
            self._host.perform(peer, self.bind(peer, agent, is_checked=True))

    async def _wait_until_released(self, peer: Peer, is_taken: Callable[[], Awaitable[bool]]) -> bool:
        """True once no other node or process has a live connection of the agent. Each checks its own when asked."""
        until = self._host.now() + RELEASED_WITHIN_S
        while await is_taken():
            if peer.session.closed or self._host.now() >= until:
                return False
            self._unfinished -= 1
            try:
                await self._deps.clock.sleep(RETRY_EVERY_S)
            finally:
                self._unfinished += 1
        return True

    async def _claim_agent(self, peer: Peer, identity: str, claims: AgentClaims) -> None:
        """Claims the agent for this process, and answers `Bind`."""
        refusal: str | None = None

        async def is_taken() -> bool:
            nonlocal refusal
            refusal = await claims.claim(identity)
            return refusal == ""

        await self._wait_until_released(peer, is_taken)
        session = peer.session
        if session.closed or self._connections.holder(identity) is not peer:
            if refusal is None and self._connections.holder(identity) is None:
                claims.left(identity, None)
            return
        self._sent_counters.begin_session()
        if refusal:
            self._host.perform(peer, session.refuse_binding(refusal))
        else:
            if refusal is None:
                self._host.intake.keep_early(peer)
            self._host.perform(peer, session.bound(refusal is None, self._host.now(), self._host.at()))

    def greet(self, peer: Peer, hello: AdmitAgent) -> None:
        """Admits the agent once its last node has released it. A node that does not answer in time is ignored."""
        self._respond_in_task(peer, self._admit_when_released(peer, hello), "greet")

    async def _admit_when_released(self, peer: Peer, hello: AdmitAgent) -> None:
        async def is_taken() -> bool:
            try:
                async with asyncio.timeout(CLAIM_WITHIN_S):
                    return not await self._deps.cluster.may_take(hello.agent.id)
            except (TimeoutError, GarrisonError) as error:
                log.debug("Agent %s is taken without an answer of its last node: %s", hello.agent.id, error)
                return False

        may = await self._wait_until_released(peer, is_taken)
        if peer.session.closed:
            return
        if may and hello.is_hello:
            name = self._reports.session_name(peer)
            self._deps.statuses.record_startup(hello.agent.id, name, hello.version)
        self._host.perform(peer, peer.session.greeted(may, self._host.now(), self._host.at()))
