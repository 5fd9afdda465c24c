"""Probes the ports of all other nodes from this host. All calls block, for about ten seconds at most."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from garrison.cluster.network.host_addresses import load_host_view, run_in_parallel
from garrison.cluster.network.own_entry import closed_ipv6_ports
from garrison.cluster.network.placement import Placement
from garrison.cluster.network.survey import Path, PortUse, Survey
from garrison.config.model import EVERYWHERE, ManagerConfig
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.nats.probe_client import PortProbe, Prober, try_port
from garrison.core import version
from garrison.core.connect import resolve_blocking

_Port = tuple[str, PortUse, int]


def survey_members(config: ManagerConfig, placement: Placement, prober: Prober) -> Survey:
    """Return this node's survey with the ports of the other members. Only a member needs their `<engine_port>`."""
    cluster = placement.cluster
    others = [entry for entry in placement.members if entry != placement.own]
    ports = [(entry, PortUse.NODES, cluster.port) for entry in others]
    if placement.own is not None:
        ports += [(entry, PortUse.MEMBERS, cluster.engine_port) for entry in others]
    resolved = run_in_parallel(resolve_blocking, others)
    faults = (
        placement.doubt,
        closed_ipv6_ports(config, placement.address),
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
        faults=[fault for fault in faults if fault],
    )


def with_agent_ports(
    survey: Survey, live: Sequence[NodeInfo], absent: Sequence[NodeInfo], prober: Prober
) -> Survey:
    """Return the survey with these nodes, and with the ports for agents of the live ones that take agents now.

    A node that could not enter the list of nodes yet has not opened these ports.
    """
    others = [node for node in live if node.name != survey.node and node.refreshed_at and not node.closed]
    ports = [(node.address, PortUse.AGENTS, node.agent_port) for node in others if node.serves_agents]
    ports += [(node.address, PortUse.ENROLLMENT, node.enroll_port) for node in others if node.can_enroll]
    resolved = {**run_in_parallel(resolve_blocking, (node.address for node in others)), **survey.resolved}
    paths = [*survey.paths, *_probe_ports(ports, resolved, prober)]
    return replace(survey, resolved=resolved, paths=paths, live=live, absent=absent)


def _probe_ports(ports: Sequence[_Port], resolved: Mapping[str, Sequence[str]], prober: Prober) -> list[Path]:
    def probe_one(place: tuple[_Port, str]) -> PortProbe:
        (_, use, port), address = place
        if use in (PortUse.AGENTS, PortUse.ENROLLMENT):
            return try_port(address, port)
        return prober.probe_engine(address, port, with_pings=use is PortUse.NODES)

    probes = run_in_parallel(probe_one, [(port, address) for port in ports for address in resolved[port[0]]])
    return [Path(target, use, probe) for ((target, use, _), _), probe in probes.items()]


def _describe_loopback_bind_problem(placement: Placement) -> str:
    """Return the fault of a member that listens on a name of loopback, which no worker on another host reaches."""
    bind = placement.listens_on
    if placement.own is None or bind in EVERYWHERE:
        return ""
    view = load_host_view([bind])
    if not view.is_loopback(bind) or bind in view.resolved[bind]:
        return ""
    return f"<bind_addr> {bind} is {view.resolved[bind][0]} here, which no other host reaches: write 0.0.0.0"
