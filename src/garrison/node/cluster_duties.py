"""Builds the parts that carry out a node's duties in the cluster."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from garrison.cluster.admission.plan import AdmissionLimits
from garrison.cluster.admission.service import Admission
from garrison.cluster.balance.commands import order_move
from garrison.cluster.balance.load_report import LoadReport
from garrison.cluster.balance.service import Balancer, BalancerDependencies
from garrison.cluster.drain.commands import neighbors
from garrison.cluster.drain.service import Draining
from garrison.cluster.joining.origin_store import choose_engine_data
from garrison.cluster.joining.plan import Place, count_members
from garrison.cluster.joining.renaming import Renaming
from garrison.cluster.joining.service import Joining, JoiningDependencies
from garrison.cluster.members.service import Membership, MembershipDependencies, store_nodes
from garrison.cluster.network.own_entry_watch import OwnEntryWatch
from garrison.cluster.network.placement import placement_of
from garrison.cluster.status.agent_watch import AgentWatch
from garrison.cluster.status.old_agents import OldAgents
from garrison.coordination.nats.conf import replicas
from garrison.coordination.peers_client import EnginePeers
from garrison.node.agent_services import is_cut_off
from garrison.node.engine_connection import make_link

if TYPE_CHECKING:
    from garrison.node.assemble import Node


def make_admission(node: Node) -> Admission | None:
    """Return the part that closes the agents' port after a fault; None without that port."""
    if node.agents is None:
        return None
    internal = node.config.internal
    limits = AdmissionLimits(
        low_disk_bytes=internal.garrison_low_disk_mb << 20,
        engine_away_s=float(internal.garrison_engine_away_close_s),
    )
    return Admission(
        node.agents,
        node.home.logs,
        limits,
        node.clock,
        outputs_work=node.analysis.outputs.healthy,
        engine_works=lambda: not is_cut_off(node),
        publish=lambda reason: node.presence.change(closed=reason),
        failed_lookups=lambda: node.registry.lookup.failures,
        is_health_checked=lambda: node.enrollment is not None and node.enrollment.is_health_checked(),
    )


def make_draining(node: Node) -> Draining:
    """Return the part that moves all agents to other nodes."""
    admission = node.admission
    return Draining(
        node.drains,
        node.agents,
        node.clock,
        node_of=node.coordinator.other_node_of,
        neighbors=lambda: neighbors(node.presence.nodes(), node.drains.all(), node.node_name),
        set_draining=admission.set_draining if admission is not None else lambda is_draining: None,
        is_flushed=partial(_is_flushed, node),
    )


def _is_flushed(node: Node) -> bool:
    """Return True when the alerts of all received events are on the disk."""
    is_here = node.acceptor_pool is None or node.acceptor_pool.is_handed_on()
    return is_here and node.analysis.outputs.pending_bytes == 0


def make_membership(node: Node) -> Membership:
    """Return the part that follows the list of the engine's members."""
    deps = MembershipDependencies(
        link=node.link,
        lease=node.lease,
        presence=node.presence,
        cluster_keys=node.cluster_keys,
        peers=EnginePeers(node.node_name, node.clock, node.entropy, node.home.engine),
    )
    return Membership(deps, node.placement.members, node.clock, partial(_use_members, node))


async def _use_members(node: Node, wanted: tuple[str, ...]) -> None:
    """Apply a new list of members to the connection, the engine and `etc/ossec.conf`."""
    addresses, own = node.placement.engine_addresses(wanted)
    node.link.set_members(addresses, own, replicas=replicas(wanted))
    if node.engine is not None and own is not None:
        node.engine.change_members(wanted)
    elif node.engine is not None:
        node.engine.retire()
    node.presence.change(is_member=own is not None)
    node.config = replace(node.config, cluster=replace(node.config.cluster, nodes=wanted))
    await store_nodes(node.home, wanted)


def make_own_entry_watch(node: Node) -> OwnEntryWatch:
    """Return the part that restarts this node as a member when its entry of `<nodes>` appears."""
    return OwnEntryWatch(
        node.placement, lambda: placement_of(node.config, node.home, node.entropy), node.clock, node.restart
    )


def make_joining(node: Node) -> Joining:
    """Return the part that admits the node's connection, unless its copies belong to another cluster."""

    def place() -> Place:
        members = node.membership.current()
        return Place(
            node_name=node.node_name,
            members=members,
            own=node.placement.own if node.placement.own in members else None,
            authorities=node.cluster_keys.credentials.authority_digests,
        )

    def is_following() -> bool:
        has_data = node.registry.caught_up.is_set() and node.known_nodes.is_caught_up and node.pushed.is_known
        has_master = node.link.is_connected() and node.lease.holder() is not None
        return has_data and has_master and not (node.registry.alarm() or node.shared.alarm())

    def has_other_nodes() -> bool:
        nodes = (*node.known_nodes.all().values(), *node.presence.nodes())
        return any(not other.is_member or other.address != node.placement.address for other in nodes)

    deps = JoiningDependencies(
        link=node.link,
        make_link=lambda: make_link(
            node.config, node.placement, node.cluster_keys.credentials, node.clock, node.entropy
        ),
        place=place,
        has_other_nodes=has_other_nodes,
        has_seen_all_members=lambda: (
            node.known_nodes.is_caught_up
            and count_members(node.known_nodes.all().values()) >= len(node.membership.current())
        ),
        is_following=is_following,
        restore_own=lambda: node.recovery.restore_own(),
        rename=Renaming(node.presence, node.known_nodes, node.drains, node.pushed, node.clock).step,
        restart=node.restart,
    )
    is_candidate = node.config.cluster.node_type == "master"
    origin = node.origin
    if origin is not None and node.is_restricted:  # it may not write the entries of its former name
        origin = replace(origin, place=replace(origin.place, node_name=node.node_name))
    if origin is not None:
        origin = choose_engine_data(node.home, origin, place())
    return Joining(node.home, origin, deps, node.clock, is_candidate=is_candidate)


def make_balancer(node: Node) -> Balancer:
    """Return the part that spreads agents evenly while this node is the master."""
    deps = BalancerDependencies(
        lease=node.lease,
        presence=node.presence,
        marks=node.drains,
        status_table=node.status_table,
        members=node.membership.current,
        is_connected=node.link.is_connected,
        order=partial(order_move, node.link, node.agents),
    )
    return Balancer(node.config.cluster.balance, deps, node.clock)


def make_load_report(node: Node) -> LoadReport:
    """Return the part that publishes this node's load."""
    return LoadReport(
        node.presence,
        node.clock,
        agents=lambda: node.agents.connected() if node.agents is not None else 0,
        max_agents=lambda: node.agents.max_agents() if node.agents is not None else 0,
        events=lambda: node.analysis.pipeline.received,
    )


def make_agent_watch(node: Node) -> AgentWatch:
    """Return the part that reports silent agents."""
    return AgentWatch(
        node.status_table,
        node.registry.agent,
        node.config.global_,
        node.clock,
        node.lease.is_held,
        node.analysis.pipeline.tell,
    )


def make_old_agents(node: Node) -> OldAgents:
    """Return the part that removes agents after a long absence."""
    return OldAgents(
        node.config.internal.monitord_delete_old_agents_min * 60.0,
        node.clock,
        statuses=node.status_table.all,
        agent_of=node.registry.agent,
        count=node.registry.count,
        remove=lambda identity: node.registry.remove(identity, node.config.auth.purge),
        is_master=node.lease.is_held,
        emit=node.analysis.pipeline.tell,
    )
