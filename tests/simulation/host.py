"""One manager node of a simulated world: the product's own parts, wired as `node.assemble` and `node.service` do.

Real: lease, presence, registry, status table, shared files, drain marks, draining, admission, load report, the agents'
server with its sessions, and the commands. Not there: sockets, the engine itself, analysis and outputs.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from garrison.analysis.native import Arrivals
from garrison.cluster.admission.enrollment import find_enrollment_block_reason
from garrison.cluster.admission.plan import AdmissionLimits
from garrison.cluster.admission.service import Admission
from garrison.cluster.agent_commands import AgentCommands
from garrison.cluster.agent_order_commands import AgentOrderCommands
from garrison.cluster.balance.commands import BalanceCommands, move_agents_off_node
from garrison.cluster.balance.load_report import LoadReporter
from garrison.cluster.balance.service import Balancer, BalancerDependencies
from garrison.cluster.blocks.store import BlockStore
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.drain.commands import DrainCommands, list_drain_destination_nodes
from garrison.cluster.drain.service import NodeDrainer
from garrison.cluster.drain.store import DrainMarks
from garrison.cluster.group_commands import GroupCommands
from garrison.cluster.leadership_commands import LeadershipCommands
from garrison.cluster.node_commands import NodeCommands
from garrison.cluster.status.agent_watch import AgentWatch
from garrison.cluster.status.known_nodes_store import KnownNodes
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.coordination.dispatcher import Dispatcher
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.lease import Lease
from garrison.coordination.presence import Presence
from garrison.core.tasks import Stop, TaskSet
from garrison.filesync.sync import SharedFiles
from garrison.ingest.ports import AgentServerDependencies
from garrison.ingest.server import AgentServer
from garrison.ingest.tcp_peer import TcpPeer
from garrison.node.agent_coordinator import AgentCoordinator
from garrison.registry.statuses.store import AgentStatusTable
from garrison.registry.store import Registry
from tests.simulation.clocks import SimClock
from tests.simulation.coordination import SimHub, SimLink
from tests.simulation.loop import Owner
from tests.support.clock import SeededEntropy

MARKS = AdmissionLimits(engine_away_s=1e9)


@dataclass(kw_only=True)
class NodeClasses:
    """The classes of a node. A test replaces some by faulty ones, to prove that the checks find the fault."""

    lease: Callable[..., Lease] = Lease
    registry: Callable[..., Registry] = Registry
    coordinator: Callable[..., AgentCoordinator] = AgentCoordinator
    patches: dict[str, Any] = field(default_factory=dict)
    """"module:name" -> value, for the length of a run."""


class SocketlessServer(AgentServer):
    """The agents' server without its socket: connections are handed in."""

    async def _listen(self) -> None:
        self.listening.set()


class EventCounter:
    """Counts events and discards them."""

    def __init__(self) -> None:
        self.received = 0

    def submit_events(self, batch: Arrivals) -> bool:
        self.received += len(batch)
        return True

    async def wait_for_room(self) -> None: ...


class SimNode:
    """One node process, from its start to its end."""

    def __init__(
        self, hub: SimHub, name: str, kind: str, life: int, root: Path, clock: SimClock,
        config: ManagerConfig, node_classes: NodeClasses, seed: int,
    ) -> None:  # fmt: skip
        self.node_name = name
        self.owner = Owner(name)
        self.clock = clock
        self.home = Home(root)
        self.config = config
        self.stop = Stop()
        self.is_ready = False
        self.link = SimLink(hub, name, self.owner)
        self.restricted_nodes = restricted_nodes = RestrictedNodeStore(
            self.link, clock, lambda nodes: None, self.home.identities
        )
        self.entropy = entropy = SeededEntropy(seed)
        self.instance = instance = f"{name}-{life}"
        self.status_table = AgentStatusTable(self.link, name, clock)
        self.registry = node_classes.registry(
            self.link, self.home, clock, entropy, self.status_table.get,
            enrollment_block_reason=lambda: find_enrollment_block_reason(self.presence, restricted_nodes, self.registry),
        )  # fmt: skip
        self.lease = node_classes.lease(self.link, clock, instance, is_candidate=kind == "master")
        self.shared = SharedFiles(
            self.link,
            root,
            clock,
            self.lease.is_held,
            entropy,
            may_resume_as_master=self.lease.may_become_master_again,
        )
        node_info = NodeInfo(
            name=name, instance=instance, type=kind, version="4.14.7", address=f"10.0.0.{name[1:]}",
            joined_at=clock.now().timestamp(), is_member=kind == "master",
        )  # fmt: skip
        self.presence = Presence(self.link, clock, node_info)
        self.events = EventCounter()
        self.coordinator = node_classes.coordinator(
            self.link, self.presence, self.registry, self.status_table, self.shared, restricted_nodes, clock,
            master=None, guesses_groups=bool(config.internal.remoted_guess_agent_group),
        )  # fmt: skip
        deps = AgentServerDependencies(
            keys=self.registry, bundles=self.shared, statuses=self.status_table, cluster=self.coordinator, events=self.events,
            clock=clock, entropy=entropy, counter_file=self.home.sender_counter,
        )  # fmt: skip
        self.agents = self.coordinator.agents = SocketlessServer(config.remotes[0], config.internal, deps)
        self.admission = Admission(
            self.agents, root, MARKS, clock, outputs_work=lambda: True, engine_works=lambda: True,
            publish=lambda reason: self.presence.update_node_info(closed=reason),
        )  # fmt: skip
        self.drains = DrainMarks(self.link, clock, self.home.drain_mark)
        self.known_nodes = KnownNodes(
            self.link, self.presence, clock, self.home.known_nodes, self.lease.is_held
        )
        self.draining = NodeDrainer(
            self.drains, self.agents, clock, find_agent_node=self.coordinator.find_other_serving_node,
            list_other_nodes=lambda: list_drain_destination_nodes(self.presence.list_live_nodes(), self.drains.get_marks_by_node(), name),
            set_draining=self.admission.set_draining, is_flushed=lambda: True,
        )  # fmt: skip
        balancer_deps = BalancerDependencies(
            lease=self.lease, presence=self.presence, marks=self.drains, status_table=self.status_table,
            members=lambda: config.cluster.nodes, is_connected=self.link.is_connected,
            order=partial(move_agents_off_node, self.link, self.agents),
        )  # type: ignore[arg-type]  # fmt: skip
        self.balancer = Balancer(config.cluster.balance, balancer_deps, clock)
        self.load = LoadReporter(
            self.presence, clock, agents=self.agents.count_connected_agents, max_agents=self.agents.max_agents,
            events=lambda: self.events.received,
        )  # fmt: skip
        self.watch = AgentWatch(
            self.status_table, self.registry.agent, config.global_, clock, self.lease.is_held,
            lambda agent, location, text, at: None,
        )  # fmt: skip
        self.dispatcher = Dispatcher(self.link, self.lease, clock)
        self.deps = CommandDependencies(
            dispatcher=self.dispatcher,
            members=lambda: config.cluster.nodes, home=self.home, config=config, host_name="sim", link=self.link,
            lease=self.lease, presence=self.presence, registry=self.registry, status_table=self.status_table, shared=self.shared,
            drains=self.drains, known_nodes=self.known_nodes, agents=self.agents, reload=_nothing, status=dict,
        )  # type: ignore[arg-type]  # fmt: skip
        self.dispatcher.add(
            NodeCommands(self.deps),
            AgentCommands(self.deps),
            GroupCommands(self.deps, clock),
            AgentOrderCommands(self.deps, lambda address: False, BlockStore(self.deps.link, clock), clock),
            LeadershipCommands(self.deps, clock),
            DrainCommands(self.deps, self.drains, self.draining, clock),
            BalanceCommands(self.deps, self.balancer),
        )
        self.coordinator.subscribe_to_agent_changes()
        self.data_parts: list[Any] = [
            self.status_table, self.registry, self.lease, self.presence, self.shared, self.drains, self.coordinator,
        ]  # fmt: skip
        self.duties: list[Any] = [
            self.watch,
            self.load,
            self.draining,
            self.balancer,
            self.admission,
            self.agents,
        ]

    async def run(self) -> None:
        """Start, run and stop the parts in the order of `node.service`."""
        middle, above = TaskSet("middle"), TaskSet("above")
        stop_middle, stop_above = Stop(), Stop()
        for part in self.data_parts:
            middle.start(part.run(stop_middle), name=type(part).__name__)
        deadline = self.clock.monotonic() + 45.0
        events = (self.registry.caught_up, self.shared.settled, self.drains.settled)
        while not self.stop.is_set() and self.clock.monotonic() < deadline:
            if all(event.is_set() for event in events) and self.lease.get_holder():
                break
            if (
                self.registry.is_loaded
                and not self.link.is_connected()
                and self.clock.monotonic() > deadline - 40
            ):
                break
            await self.clock.sleep(0.1)
        if not self.stop.is_set():
            for duty in self.duties:
                above.start(duty.run(stop_above), name=type(duty).__name__)
            self.is_ready = True
        await self.stop.wait()
        stop_above.set()
        await self.clock.sleep(0.5)
        await above.cancel_all()
        stop_middle.set()
        await self.clock.sleep(0.5)
        await middle.cancel_all()

    def accept(self) -> TcpPeer | None:
        """The protocol of a new connection; None when nobody listens."""
        return TcpPeer(self.agents.driver) if self.is_ready and self.agents.listening.is_set() else None

    def greeted(self) -> dict[str, TcpPeer]:
        """Return the agents with an admitted session on this node."""
        return {
            identity: peer
            for identity, peer in self.agents.driver.connections.list_connections()
            if peer.session.is_greeted
        }  # type: ignore[misc]


async def _nothing() -> dict[str, Any]:
    return {}
