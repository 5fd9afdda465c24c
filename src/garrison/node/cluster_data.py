"""The parts of a node that connect it to the cluster, and hold the cluster's data."""

from __future__ import annotations

from garrison.cluster.control.master_proxy import MasterProxy
from garrison.cluster.drain.store import DrainMarks
from garrison.cluster.keys.cluster_keys import ClusterKeys
from garrison.cluster.keys.worker_claims import WorkerClaims
from garrison.cluster.network.own_entry import announced_address
from garrison.cluster.network.placement import resolve_placement
from garrison.cluster.status.known_nodes_store import KnownNodes
from garrison.coordination.client import EngineLink
from garrison.coordination.dispatcher import Dispatcher
from garrison.coordination.gateway.server import Gateway
from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.lease import Lease
from garrison.coordination.nats.server import NatsServer
from garrison.coordination.presence import Presence
from garrison.filesync.sync import SharedFiles
from garrison.node.agent_coordinator import AgentCoordinator
from garrison.node.context import NodeContext
from garrison.node.engine_connection import make_engine, make_link, make_node_info
from garrison.registry.statuses.store import AgentStatusTable
from garrison.registry.store import GATHER_S, Registry

LEADER_STREAMS = ("lease", "nodes", "agents", "manifest", "status")
"""Streams of the engine whose leader is kept near the master, but on another host."""


class ClusterData:
    """The engine member, the connection, and the tables that every node follows."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        config, home, clock, entropy = context.config, context.home, context.clock, context.entropy
        self.placement = resolve_placement(config, home, entropy)
        self.cluster_keys = ClusterKeys(home, self.placement, entropy, lambda: self.engine)
        self.engine: NatsServer | None = make_engine(
            config, home, self.placement, self.cluster_keys.credentials, clock, entropy
        )
        self.link = link = self.make_link()
        admit = self.engine.admit if self.engine is not None else lambda restricted_nodes: None
        self.restricted_nodes = RestrictedNodeStore(link, clock, admit)
        self.presence = self._make_presence()
        self.status_table = AgentStatusTable(
            link, context.node_name, clock, self.restricted_nodes.is_restricted
        )
        self.registry = Registry(
            link, home, clock, entropy, self.status_table.get, self.presence.turn, GATHER_S
        )
        self.registry.suspended = self._why_enrollment_is_suspended
        self.lease = self._make_lease()
        self.dispatcher = Dispatcher(link, self.lease, clock)
        quiet_s = float(config.internal.remoted_shared_reload_s)
        self.shared = SharedFiles(
            link, home.root, clock, self.lease.is_held, entropy, quiet_s, self.lease.may_resume
        )
        self.known_nodes = KnownNodes(link, self.presence, clock, home.known_nodes, self.lease.is_held)
        self.drains = DrainMarks(link, clock, home.drain_mark)
        self.master_proxy = MasterProxy(self.dispatcher) if self.is_restricted else None
        self.coordinator = AgentCoordinator(
            link,
            self.presence,
            self.registry,
            self.status_table,
            self.shared,
            self.restricted_nodes,
            clock,
            master=self.master_proxy,
            guesses_groups=bool(config.internal.remoted_guess_agent_group),
        )
        self.gateway = None if self.is_restricted else self._open_gateway()

    @property
    def is_restricted(self) -> bool:
        """True for a node with an issued worker's identity: it reaches the engine through a gateway only."""
        return self.cluster_keys.credentials.is_issued

    def is_cut_off(self) -> bool:
        """Return True while the node can neither look up nor enroll agents. It still serves the agents that it knows."""
        return self.presence.is_cut_off() or self.registry.kept() > 0

    def make_link(self) -> EngineLink:
        """Return a new connection to the engine, which does not run yet."""
        context = self._context
        return make_link(
            context.config, self.placement, self.cluster_keys.credentials, context.clock, context.entropy
        )

    def _make_presence(self) -> Presence:
        context, placement = self._context, self.placement
        own = make_node_info(
            context.config, context.loaded.digest, placement, context.instance, context.host_name
        )
        presence = Presence(self.link, context.clock, own)
        if placement.follows_route:
            self.link.on_local_address = lambda address: presence.change(
                address=announced_address(context.config, placement.address, address)
            )
        return presence

    def _why_enrollment_is_suspended(self) -> str:
        """The engine lost agents that another node still has on its disk, and new agents would get their ids.

        A node with an issued identity does not count, because a stolen one could block all enrollment.
        """
        for node in self.presence.nodes():
            is_trusted = not self.restricted_nodes.of_node(node.name)
            if node.kept_agents > self.registry.count() and is_trusted:
                return (
                    f"{node.name} keeps {node.kept_agents} agents that the cluster engine lost: "
                    "run garrison cluster recover"
                )
        return ""

    def _make_lease(self) -> Lease:
        """A node without a cluster is its own master."""
        context, cluster = self._context, self._context.config.cluster
        # The first master publishes its files and has the first passwords, so the operator must know which node it will
        # be.
        gives_way = (
            self.placement.own != self.placement.members[0] and not context.home.registry_view.exists()
        )
        return Lease(
            self.link,
            context.clock,
            context.instance,
            is_candidate=cluster.node_type == "master" or cluster.disabled,
            stream_leaders=LEADER_STREAMS,
            gives_way=gives_way,
        )

    def _open_gateway(self) -> Gateway:
        clock = self._context.clock
        claims = WorkerClaims(
            self.link,
            clock,
            self.restricted_nodes,
            is_live=self.presence.is_live,
            release=self.coordinator.release,
        )
        gateway = Gateway(self.link, clock, self._context.entropy, claims.checked)
        self.link.open_gateway(gateway.answer)
        return gateway
