"""Probes the ports of all other nodes from this host. All calls block, for about ten seconds at most."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from garrison.cluster.network.host_addresses import resolve_interfaces_and_host_names, run_in_parallel
from garrison.cluster.network.own_entry import describe_ipv6_port_problem
from garrison.cluster.network.placement import Placement
from garrison.cluster.network.survey import Path, PortUse, Survey
from garrison.config.model import WILDCARD_ADDRESSES, ManagerConfig
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.nats.probe_client import PortProbe, Prober, probe_tcp_port
from garrison.core import version
from garrison.core.connect import resolve_blocking

_Port = tuple[str, PortUse, int]


def probe_engine_member_ports(config: ManagerConfig, placement: Placement, prober: Prober) -> Survey:
    """Probe the cluster ports of the other cluster engine members, and return this node's network survey.

    `<engine_port>` is probed only if this node is itself a member.
    """
    cluster = placement.cluster
    others = [entry for entry in placement.members if entry != placement.own]
    ports = [(entry, PortUse.NODES, cluster.port) for entry in others]
    if placement.own is not None:
        ports += [(entry, PortUse.MEMBERS, cluster.engine_port) for entry in others]
    resolved = run_in_parallel(resolve_blocking, others)
    problems = (
        placement.membership_problem,
        describe_ipv6_port_problem(config, placement.address),
        _describe_loopback_bind_problem(placement),
    )
    return Survey(
        node=cluster.node_name,
        version=version.GARRISON,
        protocol=version.NODE_PROTOCOL,
        address=placement.address,
        own=placement.own,
        members=placement.members,
        resolved=resolved,
        paths=_probe_ports(ports, resolved, prober),
        faults=[problem for problem in problems if problem],
    )


def add_agent_port_probes(
    survey: Survey, live_nodes: Sequence[NodeInfo], absent_nodes: Sequence[NodeInfo], prober: Prober
) -> Survey:
    """Probe the agent and enrollment ports of the live nodes that accept agents.

    Return the survey extended by these results and the node lists.

    Nodes that have not registered in the cluster's node list yet are skipped, because their ports are still closed.
    """
    others = [
        node for node in live_nodes if node.name != survey.node and node.refreshed_at and not node.closed
    ]
    ports = [(node.address, PortUse.AGENTS, node.agent_port) for node in others if node.serves_agents]
    ports += [(node.address, PortUse.ENROLLMENT, node.enroll_port) for node in others if node.can_enroll]
    resolved = {**run_in_parallel(resolve_blocking, (node.address for node in others)), **survey.resolved}
    paths = [*survey.paths, *_probe_ports(ports, resolved, prober)]
    return replace(survey, resolved=resolved, paths=paths, live=live_nodes, absent=absent_nodes)


def _probe_ports(
    ports: Sequence[_Port], addresses_by_host: Mapping[str, Sequence[str]], prober: Prober
) -> list[Path]:
    def probe_port_at_address(port_and_address: tuple[_Port, str]) -> PortProbe:
        (_, use, port), address = port_and_address
        if use in (PortUse.AGENTS, PortUse.ENROLLMENT):
            return probe_tcp_port(address, port)
        return prober.probe_engine(address, port, with_pings=use is PortUse.NODES)

    probes = run_in_parallel(
        probe_port_at_address, [(port, address) for port in ports for address in addresses_by_host[port[0]]]
    )
    return [Path(target, use, probe) for ((target, use, _), _), probe in probes.items()]


def _describe_loopback_bind_problem(placement: Placement) -> str:
    """Return a problem message if `<bind_addr>` is a host name that resolves to loopback, where other hosts cannot
    reach this member.

    Otherwise return an empty string.
    """
    bind = placement.listens_on
    if placement.own is None or bind in WILDCARD_ADDRESSES:
        return ""
    view = resolve_interfaces_and_host_names([bind])
    if not view.is_loopback(bind) or bind in view.resolved[bind]:
        return ""
    return f"<bind_addr> {bind} is {view.resolved[bind][0]} here, which no other host reaches: write 0.0.0.0"
