"""Builds the parts of a node that hold the data of the cluster."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from garrison.cluster.keys.worker_claims import WorkerClaims
from garrison.cluster.network.own_entry import announced_address
from garrison.coordination.gateway.server import Gateway
from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.lease import Lease
from garrison.coordination.presence import Presence
from garrison.filesync.sync import SharedFiles
from garrison.node.agent_coordinator import AgentCoordinator
from garrison.node.engine_connection import make_node_info
from garrison.registry.store import GATHER_S, Registry

if TYPE_CHECKING:
    from garrison.node.assemble import Node

LEADER_STREAMS = ("lease", "nodes", "agents", "manifest", "status")
"""Streams of the engine whose leader is moved to the master, because the master writes to them most."""


def make_presence(node: Node) -> Presence:
    """Return the list of live nodes, with this node's entry."""
    own = make_node_info(node.config, node.loaded.digest, node.placement, node.instance, node.host_name)
    presence = Presence(node.link, node.clock, own)
    if node.placement.follows_route:
        node.link.on_local_address = lambda address: presence.change(
            address=announced_address(node.config, node.placement.address, address)
        )
    return presence


def make_restricted_nodes(node: Node) -> RestrictedNodeStore:
    """Return the issued identities. A node without an engine member admits none."""
    admit = node.engine.admit if node.engine is not None else lambda restricted_nodes: None
    return RestrictedNodeStore(node.link, node.clock, admit)


def make_registry(node: Node) -> Registry:
    """Return the registry of agents."""
    registry = Registry(
        node.link, node.home, node.clock, node.entropy, node.status_table.get, node.presence.turn, GATHER_S
    )
    registry.suspended = partial(_enrollment_block, node)
    return registry


def _enrollment_block(node: Node) -> str:
    """Return why enrollment is suspended: the engine lost agents that another node still has on its disk.

    New agents would get the ids of the lost ones. A node with an issued identity does not count, because a stolen one
    could block all enrollment.
    """
    for node_info in node.presence.nodes():
        is_trusted = not node.restricted_nodes.of_node(node_info.name)
        if node_info.kept_agents > node.registry.count() and is_trusted:
            return (
                f"{node_info.name} keeps {node_info.kept_agents} agents that the cluster engine lost: "
                "run garrison cluster recover"
            )
    return ""


def make_lease(node: Node) -> Lease:
    """Return the master's lease. A node without a cluster is its own master."""
    is_candidate = node.config.cluster.node_type == "master" or node.config.cluster.disabled
    # The first master publishes its files and has the first passwords, so the operator must know which node it will be.
    gives_way = node.placement.own != node.placement.members[0] and not node.home.registry_view.exists()
    return Lease(
        node.link,
        node.clock,
        node.instance,
        is_candidate=is_candidate,
        stream_leaders=LEADER_STREAMS,
        gives_way=gives_way,
    )


def make_shared_files(node: Node) -> SharedFiles:
    """Return the files that all nodes share."""
    quiet_s = float(node.config.internal.remoted_shared_reload_s)
    return SharedFiles(node.link, node.home.root, node.clock, node.lease.is_held, node.entropy, quiet_s)


def make_coordinator(node: Node) -> AgentCoordinator:
    """Return the link between this node's agents and the cluster."""
    return AgentCoordinator(
        node.link,
        node.presence,
        node.registry,
        node.status_table,
        node.shared,
        node.restricted_nodes,
        node.clock,
        master=node.master_proxy,
        guesses_groups=bool(node.config.internal.remoted_guess_agent_group),
    )


def open_gateway(node: Node) -> Gateway | None:
    """Serve restricted nodes, unless this node is one."""
    if node.is_restricted:
        return None
    claims = WorkerClaims(
        node.link,
        node.clock,
        node.restricted_nodes,
        is_live=node.presence.is_live,
        release=node.coordinator.release,
    )
    gateway = Gateway(node.link, node.clock, node.entropy, claims.checked)
    node.link.open_gateway(gateway.answer)
    return gateway
