"""A simulated cluster that analyzes a scenario under one kind of fault, in virtual time.

Lease, presence, known nodes, statuses, pipeline, session, service and store are the product's. The engine, the alert files
and the senders are doubles. An agent sends its lines again until it has a receipt. Syslog lines go to any running node,
whose write-ahead log keeps them until they are written.
"""

from __future__ import annotations

import asyncio
import random
import shutil
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

from garrison.alerts.record import Records, RuleTest
from garrison.analysis.event import Arrival, Verdict
from garrison.analysis.native import Verdicts
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer
from garrison.cluster.status.known_nodes_store import KnownNodes
from garrison.coordination.dispatcher import Dispatcher
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.lease import Lease
from garrison.coordination.presence import Presence
from garrison.core.tasks import Stop, TaskSet
from garrison.correlation.messages import SHARED
from garrison.correlation.service import CorrelationService
from garrison.correlation.session import DetectionSession
from garrison.correlation.store import CheckpointStore
from garrison.node.cluster_view import DetectionClusterView
from garrison.pipeline.events import EventPipeline
from garrison.registry.statuses.store import AgentStatusTable
from tests.equivalence.scenario import AGENTS, DURATION_S, SYSLOG, Line
from tests.simulation.clocks import SimClock
from tests.simulation.coordination import Network, SimHub, SimLink
from tests.simulation.loop import Owner, SimLoop
from tests.support.clock import SeededEntropy

NODES = ("n1", "n2", "n3")
FAULTS = ("none", "move", "restart", "kill", "lost disk", "partition")
FLUSH_S, SETTLE_S = 0.05, 17.0
RECONNECT_S = 3.0
"""The simulated watches resume within this time after the engine is back."""


class AlertFiles:
    """Stands in for `AlertSink`. Verdicts reach `on_verdict` FLUSH_S later, unless the node dies before."""

    def __init__(self, on_verdict: Callable[[Verdict, bytes], None], history: list[Arrival]) -> None:
        self.written: Callable[[int], None] = lambda count: None
        self._on_verdict = on_verdict
        self._history = history
        self._buffered: list[tuple[Verdict, bytes]] = []
        self._analyzed = 0

    @property
    def pending_bytes(self) -> int:
        return len(self._buffered)

    def has_room(self) -> bool:
        return True

    def is_healthy(self) -> bool:
        return True

    def write(self, verdicts: Verdicts, can_respond: RuleTest | None = None) -> Records:
        if len(verdicts) and not self._buffered:
            asyncio.get_running_loop().call_later(FLUSH_S, self._write_buffered)
        for arrival, verdict in verdicts.to_list():
            self._buffered += [
                (layer, arrival.id if arrival else b"") for layer in (verdict, *verdict.further)
            ]
            self._history += [arrival] if arrival else []
        return Records({}, [], [], [], [], 0)

    def set_analyzed_event_count(self, count: int) -> None:
        self._analyzed = count
        if not self._buffered:
            self.written(count)

    async def flush(self) -> None:
        self._write_buffered()

    def _write_buffered(self) -> None:
        buffered, self._buffered = self._buffered, []
        for verdict, event_id in buffered:
            self._on_verdict(verdict, event_id)
        self.written(self._analyzed)


class Node:
    """One run of a node's process."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.name, self.owner, self._cluster = name, Owner(name), cluster
        self.is_open = False
        self._stop = Stop()
        self.clock = clock = SimClock(cluster.loop)
        clock.skew_s = cluster.skews_s.get(name, 0.0)
        self._entropy = SeededEntropy(cluster.chance.getrandbits(32))
        link, instance = SimLink(cluster.hub, name, self.owner), f"{cluster.chance.getrandbits(32)}"
        is_candidate = name in cluster.hub.members
        self.lease = Lease(link, clock, instance, is_candidate=is_candidate)
        info = NodeInfo(
            name=name,
            address=name,
            type="master" if is_candidate else "worker",
            instance=instance,
            shares_detection=cluster.is_sharing,
        )
        self.presence, self.statuses = Presence(link, clock, info), AgentStatusTable(link, name, clock)
        known_path = cluster.folder / f"{name}.known.json"
        self._known = KnownNodes(link, self.presence, clock, known_path, self.lease.is_held)
        self._identities = RestrictedNodeStore(link, clock, lambda nodes: None)
        identities = SimpleNamespace(is_caught_up=True, is_restricted=cluster.restricted.__contains__)
        data = SimpleNamespace(
            presence=self.presence,
            known_nodes=self._known,
            lease=self.lease,
            status_table=self.statuses,
            restricted_nodes=identities if cluster.restricted else self._identities,
            is_restricted=name in cluster.restricted,
            registry=SimpleNamespace(
                agent=lambda agent_id: SimpleNamespace(name=f"host{agent_id}"),
                get_source_node=lambda agent_id: None,
            ),
        )
        context = SimpleNamespace(
            node_name=name, clock=clock, config=SimpleNamespace(cluster=SimpleNamespace(disabled=False))
        )
        view = DetectionClusterView(cast(Any, context), cast(Any, data))
        self.store = CheckpointStore(cluster.folder / name / "checkpoints.db")
        self.files = AlertFiles(cluster.record_verdict, cluster.histories.setdefault(name, []))
        self.pipeline = self.make_pipeline(self.files)
        self.service = service = CorrelationService(
            link, view, self.pipeline, self.store, clock, self._entropy, cluster.folder / name / "unreported"
        )
        Dispatcher(link, self.lease, clock).add(service, service.memory)
        view.notify_of_changes(service)

    def make_pipeline(self, files: AlertFiles) -> EventPipeline:
        program, session = self._cluster.program, None
        analyzer = Analyzer(program, host_name=b"manager", shares=self._cluster.is_sharing)
        if analyzer.shares:
            session = DetectionSession(
                analyzer, self.name, self.clock, self._entropy, lambda: self.service.wake()
            )
        return EventPipeline(analyzer, cast(Any, files), self.get_time, session=session)

    def get_time(self) -> float:
        return self.clock.now().timestamp()

    def submit(self, arrival: Arrival, journal: deque[Arrival]) -> None:
        """Analyze an event, and remove it from `journal` once it is written."""
        self.pipeline.submit_agentless_events([arrival])
        self.pipeline.call_when_written(lambda: journal.remove(arrival) if arrival in journal else None)

    def replay(self) -> None:
        journal = self._cluster.journals.setdefault(self.name, deque())
        for arrival in list(journal):
            self.submit(arrival, journal)

    async def run(self) -> None:
        tasks, stop = TaskSet("node"), Stop()
        parts: list[Any] = [self.presence, self.lease, self.statuses, self._identities, self._known]
        tasks.start(self._known.run_update_loop(stop), name="known nodes")
        for part in parts + [self.service] * self._cluster.is_sharing:
            tasks.start(part.run(stop), name=type(part).__name__)
        deadline = self.clock.monotonic() + 5.0
        while self.clock.monotonic() < deadline and not (
            self.presence.settled.is_set() and self.lease.get_holder()
        ):
            await self.clock.sleep(0.1)
        self.replay()
        self.is_open = True
        await self._stop.wait()
        if self._cluster.is_sharing:
            await self.service.finish()
        self.pipeline.finish_waiting_events()
        await self.files.flush()
        stop.set()
        await asyncio.sleep(0.3)
        self._cluster.loop.kill(self.owner)

    def stop(self) -> None:
        self.is_open = False
        self._stop.set()


@dataclass
class Agent:
    id: str
    node: Node | None = None
    returns_at: float = 0.0
    unsent: deque[tuple[Line, bytes]] = field(default_factory=deque)
    unconfirmed: deque[Arrival] = field(default_factory=deque)


class Cluster:
    """`run` fills `verdicts`, and `excused` with the keys of the attacks that the fault may hide by our promise."""

    def __init__(
        self, seed: int, program: Program, folder: Path, *, is_classic: bool = False, is_sharing: bool = True
    ) -> None:
        self.chance, self.loop = random.Random(seed), SimLoop(seed)
        self.program, self.folder, self.is_sharing = program, folder, is_sharing
        self.hub = SimHub(self.loop, Network(self.chance), NODES[:1] if is_classic else NODES, self.chance)
        self.skews_s: dict[str, float] = {}
        self.restricted: set[str] = set()
        """The nodes that take the role of a restricted node. No gateway stands between them and the engine."""
        self.nodes: dict[str, Node] = {}
        self.journals: dict[str, deque[Arrival]] = {name: deque() for name in NODES}
        self.agents = {agent_id: Agent(agent_id) for agent_id in AGENTS}
        self.verdicts: list[Verdict] = []
        self.written_verdicts: list[Verdict] = []
        """The same with the repeats, as in the alert files."""
        self.histories: dict[str, list[Arrival]] = {name: [] for name in NODES}
        self.delays_s: list[float] = []
        """The time from the last event of a count across agents to its alert."""
        self.excused: set[str] = set()
        self._written_ids: set[tuple[bytes, int]] = set()
        self._deliveries: list[tuple[float, str, Line]] = []

    def record_verdict(self, verdict: Verdict, event_id: bytes) -> None:
        """Keep a verdict. A line without a receipt comes again, and outputs drop that repeat by the event's id."""
        self.written_verdicts.append(verdict)
        if event_id and verdict.rule is not None:
            if (event_id, verdict.rule.id) in self._written_ids:
                return
            self._written_ids.add((event_id, verdict.rule.id))
        self.verdicts.append(verdict)
        if verdict.correlation_key:
            self.delays_s.append(SimClock(self.loop).now().timestamp() - verdict.event.at)

    def run(self, lines: list[Line], fault: str) -> None:
        try:
            self.loop.run(self._play(lines, fault))
        finally:
            for node in self.nodes.values():
                node.store.close()
        assert not self.loop.failures, self.loop.failures
        for node in self.nodes.values():
            assert not node.pipeline.failed
            assert not [problem for problem in node.service.list_problems() if "damaged" in problem]

    async def _play(self, lines: list[Line], fault: str) -> None:
        for name in NODES:
            self.start_node(name)
        await asyncio.sleep(3.0)
        began, tasks = self.loop.time(), TaskSet("world")
        tasks.start(self._disturb(fault, lines), name="fault")
        pending = deque(lines)
        while self.loop.time() < began + DURATION_S + SETTLE_S:
            while pending and began + pending[0].at <= self.loop.time():
                self._emit(pending.popleft())
            for agent in self.agents.values():
                self._serve(agent)
            await asyncio.sleep(0.05 if pending else 0.5)
        assert not len(tasks) and not any(agent.unsent or agent.unconfirmed for agent in self.agents.values())

    def start_node(self, name: str) -> None:
        node = self.nodes[name] = Node(self, name)
        self.hub.up |= {name} & set(self.hub.members)
        self.hub.changed()
        self.loop.spawn(node.owner, node.run(), name=name)

    def run_on(self, node: Node, work: Callable[..., object], *arguments: object) -> None:
        self.loop.call_soon(work, *arguments, context=node.owner.context)

    def _pick_open_node(self) -> Node:
        return self.chance.choice([node for node in self.nodes.values() if node.is_open])

    def _emit(self, line: Line) -> None:
        if line.sender not in SYSLOG:
            self.agents[line.sender].unsent.append((line, b"%b-%a" % (line.sender.encode(), line.at)))
            return
        node = self._pick_open_node()
        arrival, journal = line.to_arrival(node.get_time()), self.journals[node.name]
        journal.append(arrival)
        self._deliveries.append((self.loop.time(), node.name, line))
        self.run_on(node, node.submit, arrival, journal)

    def _serve(self, agent: Agent) -> None:
        if agent.node is not None and not agent.node.is_open:
            agent.node, agent.returns_at = None, self.loop.time() + self.chance.uniform(0.05, 0.25)
        if agent.node is None and self.loop.time() >= agent.returns_at:
            node = agent.node = self._pick_open_node()
            self.run_on(
                node, node.statuses.record_startup, agent.id, f"{self.chance.getrandbits(32)}", "v4.14.7"
            )
            again = [arrival._replace(at=node.get_time()) for arrival in agent.unconfirmed]
            agent.unconfirmed = deque(again)
            for arrival in again:
                self.run_on(node, node.submit, arrival, agent.unconfirmed)
        elif (
            agent.node is not None
            and (status := agent.node.statuses.get(agent.id))
            and status.node != agent.node.name
        ):
            # Two quick moves gave two sessions one epoch. A real node reclaims the agent that answers there.
            self.run_on(
                agent.node,
                agent.node.statuses.record_startup,
                agent.id,
                f"{self.chance.getrandbits(32)}",
                "v4.14.7",
            )
        while agent.node is not None and agent.unsent:
            line, event_id = agent.unsent.popleft()
            agent.unconfirmed.append(line.to_arrival(agent.node.get_time(), event_id))
            self._deliveries.append((self.loop.time(), agent.node.name, line))
            self.run_on(agent.node, agent.node.submit, agent.unconfirmed[-1], agent.unconfirmed)

    # -- faults

    async def _disturb(self, fault: str, lines: list[Line]) -> None:
        if fault == "move":
            for _ in range(20):
                await asyncio.sleep(self.chance.uniform(0, DURATION_S / 10.5))
                self.agents[self.chance.choice(AGENTS)].node = None
            return
        await asyncio.sleep(self.chance.uniform(2.0, DURATION_S - 4.0))
        node = self._pick_open_node()
        if fault == "restart":
            node.stop()
            while not node.owner.is_dead:
                await node.clock.sleep(0.1)
        elif fault in ("kill", "lost disk"):
            self._excuse_last_two_seconds(node)
            node.is_open = False
            self.loop.kill(node.owner)
        elif fault == "partition":
            await self._cut_off(node, lines)
            return
        else:
            return
        node.store.close()
        self.hub.up.discard(node.name)
        self.hub.changed()
        if fault == "lost disk":
            shutil.rmtree(self.folder / node.name)
            self.journals[node.name].clear()
        left_at = self.loop.time()
        await asyncio.sleep(self.chance.uniform(0.5, 8.0))
        self.start_node(node.name)
        if self.hub.members == (node.name,):  # without the only master, no node reaches another
            await asyncio.sleep(RECONNECT_S)
            self._excuse_moves_since(left_at)

    def _excuse_last_two_seconds(self, node: Node) -> None:
        """The promise leaves out the events that this node received in the last two seconds."""
        since = self.loop.time() - 2.0
        self.excused |= {line.key for at, name, line in self._deliveries if at >= since and name == node.name}

    def _excuse_moves_since(self, since: float) -> None:
        """A node that is cut off cannot fetch the counts of an agent that comes to it."""
        nodes: dict[str, str] = {}
        moved: set[str] = set()
        for at, name, line in self._deliveries:
            if (
                at >= since
                and line.sender in AGENTS
                and (line.sender in moved or nodes.get(line.sender, name) != name)
            ):
                moved.add(line.sender)
                self.excused.add(line.key)
            nodes[line.sender] = name

    async def _cut_off(self, node: Node, lines: list[Line]) -> None:
        self.hub.network.split([node.name], [name for name in NODES if name != node.name])
        self.hub.changed()
        began, was_master = self.loop.time(), SHARED in node.service.memory.owned
        await asyncio.sleep(self.chance.uniform(2.0, 10.0))
        self.hub.network.heal()
        self.hub.changed()
        await asyncio.sleep(RECONNECT_S)
        # Attacks on one agent are found by its node alone. Those that span the cut are excused.
        senders = {line.key: {other.sender for other in lines if other.key == line.key} for line in lines}
        cut = {
            line.key
            for at, name, line in self._deliveries
            if at >= began - 2.0 and (name == node.name or was_master)
        }
        self.excused |= {key for key in cut if len(senders[key]) > 1 or senders[key] <= set(SYSLOG)}
