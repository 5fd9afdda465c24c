"""Derives network problems, each with its remedy, from the probe results (surveys) of all nodes. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from garrison.cluster.network.survey import Path, PortUse, Survey
from garrison.cluster.status.health import Problem, Severity, find_clock_skew_problems
from garrison.config.sections.checks import is_loopback
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.nats.conf import format_host_port
from garrison.coordination.nats.probe_client import PortProbe, Reach
from garrison.core import version

MAX_ROUND_TRIP_S = 0.25
"""Round-trip time between cluster engine members above which `garrison cluster doctor` warns.

`make chaos` tests 0.2 s.
"""

CAUSES = {
    Reach.NO_ROUTE: (
        "no route leads to {place}, or a firewall rejects it",
        "check the address, the routes, and that the host is up; open TCP port {port} in every firewall on the way",
    ),
    Reach.SILENT: (
        "packets to {place} get no answer",
        "open TCP port {port} in every firewall on the way, and see that the host is up at this address",
    ),
    Reach.REFUSED: (
        "nothing listens at {place}",
        "start that node; if it runs, compare its {options} with this address and port, "
        "and see that no firewall rejects TCP port {port}",
    ),
    Reach.STALLS: (
        "{place} accepts connections and does not answer",
        "see whether its processes are frozen or overloaded, or whether a proxy is in the way",
    ),
    Reach.LOSES_LARGE_PACKETS: (
        "small packets reach {place} and large ones are lost",
        "lower the MTU of both hosts to that of the path, or let the ICMP message 'packet too big' pass",
    ),
    Reach.OTHER_KEY: (
        "the node at {place} and this one reject each other",
        "<key> and <name> in <cluster> must be equal on all nodes, and an issued identity must be valid",
    ),
    Reach.OTHER_PROGRAM: (
        "another program than a cluster engine answers at {place}",
        "check the address, and <port> in <cluster>; a manager of Wazuh cannot be a node of this cluster",
    ),
}
"""The problem text and the remedy for each way in which a port probe can fail."""

_CONFIG_OPTIONS_BY_PORT_USE = {
    PortUse.NODES: "<bind_addr>, <port> and <nodes>",
    PortUse.MEMBERS: "<bind_addr>, <engine_port> and <nodes>",
    PortUse.AGENTS: "<local_ip>, <ipv6> and <protocol> in <remote>",
    PortUse.ENROLLMENT: "<local_ip> and <ipv6> in <auth>",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Examination:
    """The network probe results that `garrison cluster doctor` collected.

    `own` holds the probes that the command ran itself, using this host's configuration files. `surveys` holds the
    probes that the running nodes made.
    """

    own: Survey
    surveys: Sequence[Survey] = ()
    offsets_s: Mapping[str, float] = field(default_factory=dict)
    """The offset of each node's clock from this host's clock, in seconds."""
    unasked: Mapping[str, str] = field(default_factory=dict)
    """The error for each node that did not respond to a request."""
    is_stopped: bool = False
    """True if this host is a cluster engine member whose engine is not running."""
    is_restricted: bool = False

    def list_host_surveys(self) -> list[Survey]:
        """Return the network probe results of each host, starting with this host."""
        return [self.own, *(survey for survey in self.surveys if survey.node != self.own.node)]

    def live_nodes(self) -> list[NodeInfo]:
        """Return the nodes that at least one node sees as live, sorted by name."""
        nodes = {node.name: node for survey in self.surveys for node in survey.live}
        return [nodes[name] for name in sorted(nodes)]

    def absent_nodes(self) -> list[NodeInfo]:
        """Return the known nodes that no node sees as live, sorted by name."""
        nodes = {node.name: node for survey in self.surveys for node in survey.absent}
        return [nodes[name] for name in sorted(nodes.keys() - {node.name for node in self.live_nodes()})]


@dataclass(frozen=True, slots=True, kw_only=True)
class BalancerProbe:
    """The results of test connections through one address of a load balancer.

    `reached` counts the connections by responding node.
    """

    agent_port: PortProbe
    enroll_port: PortProbe
    reached: Mapping[str, int]
    unnamed: int = 0
    silent: int = 0
    closed: int = 0


def find_network_problems(examination: Examination) -> list[Problem]:
    """Return all problems found with the nodes and the network paths between them."""
    problems = [*_find_problems_of_this_host(examination), *_warn_about_unprobed_network_paths(examination)]
    for survey in examination.list_host_surveys():
        for error in (*survey.faults, *survey.warnings):
            description, _, remedy = error.partition(": ")
            severity = Severity.CRITICAL if error in survey.faults else Severity.WARNING
            problems.append(_make_problem(severity, survey.node, description, remedy))
        problems += _find_dns_problems(survey)
        problems += _find_addresses_reaching_wrong_node(survey, examination)
        problems += _find_slow_or_unreachable_ports(survey)
        problems += _find_mismatches_with_local_node(survey, examination)
    return problems


def _make_problem(severity: Severity, node: str, description: str, remedy: str) -> Problem:
    return Problem(severity=severity, node=node, what=description, do=remedy)


def _find_problems_of_this_host(examination: Examination) -> Iterator[Problem]:
    local_survey = examination.own
    running = next((survey for survey in examination.surveys if survey.node == local_survey.node), None)
    if examination.is_stopped or (
        running is None and examination.surveys and local_survey.node not in examination.unasked
    ):
        state = "its engine does not run" if examination.is_stopped else "it is not in the list of nodes"
        remedy = "solve the other findings and start it; if it ends, logs/ossec.log has the reason"
        yield _make_problem(Severity.WARNING, local_survey.node, state, remedy)
    if running is None:
        return
    if running.address != local_survey.address:
        description = f"this host is {local_survey.address}, but a running node of this name announces {running.address}"
        remedy = "if that is another host, choose another <node_name>; else restart this node"
        yield _make_problem(Severity.CRITICAL, local_survey.node, description, remedy)
    elif set(running.members) != set(local_survey.members):
        yield _make_problem(
            Severity.WARNING, local_survey.node, "it runs with other <nodes> than its file has", "restart it"
        )


def _warn_about_unprobed_network_paths(examination: Examination) -> Iterator[Problem]:
    """Yield a warning or notice for each node, port or network path that could not be checked."""
    remedy = "run garrison cluster doctor on that host"
    for node, reason in examination.unasked.items():
        yield _make_problem(
            Severity.WARNING, node, f"it could not be asked ({reason})", f"upgrade or start it, or {remedy}"
        )
    for absent in examination.absent_nodes():
        if absent.name != examination.own.node:
            description = (
                f"it was at {absent.address} and is not connected, so the paths from it are not checked"
            )
            yield _make_problem(Severity.WARNING, absent.name, description, remedy)
    for live in examination.live_nodes():
        if live.closed:
            description = "it takes no agents now, so its ports for agents are not checked"
            yield _make_problem(
                Severity.NOTICE, live.name, description, "garrison cluster status names the reason"
            )
        elif live.takes_udp:
            description = f"its UDP port {live.agent_port} is not checked"
            yield _make_problem(
                Severity.NOTICE, live.name, description, "see that an agent connects over UDP"
            )
    if not examination.surveys:
        reason = (
            "a restricted node may ask no other" if examination.is_restricted else "no node could be asked"
        )
        description = f"only the paths from this host are checked, because {reason}"
        yield _make_problem(
            Severity.NOTICE, "", description, "run garrison cluster doctor on the other hosts too"
        )


def _find_dns_problems(survey: Survey) -> Iterator[Problem]:
    for target, addresses in survey.resolved.items():
        if not addresses:
            remedy = "add it to DNS or to /etc/hosts, or write an address under <nodes> on all nodes"
            severity = Severity.CRITICAL if target in survey.members else Severity.WARNING
            yield _make_problem(severity, survey.node, f"the name {target} does not resolve", remedy)
        elif all(map(is_loopback, addresses)) and not is_loopback(survey.address):
            description = f"another node announces {target}, which is loopback here"
            remedy = "correct /etc/hosts here, or <nodes> and <advertised_addr> on that node"
            yield _make_problem(Severity.WARNING, survey.node, description, remedy)
    entries: dict[str, set[str]] = defaultdict(set)
    if survey.own is not None:
        entries[survey.node].add(survey.own)
    for path in survey.paths:
        if path.probe.node:
            entries[path.probe.node].add(path.target)
    for node, targets in entries.items():
        if len(targets) > 1:
            description = f"{' and '.join(sorted(targets))} under <nodes> all answer as {node}"
            yield _make_problem(
                Severity.CRITICAL,
                survey.node,
                description,
                "list each host once, with a <node_name> of its own",
            )


def _find_addresses_reaching_wrong_node(survey: Survey, examination: Examination) -> Iterator[Problem]:
    """Yield a problem for each address in `<nodes>` at which the wrong node responded, for example because of a bad DNS
    record.
    """
    owners = {node_survey.own: node_survey.node for node_survey in examination.surveys}
    for path in survey.paths:
        owner = owners.get(path.target)
        if path.use is PortUse.NODES and owner and path.probe.node not in ("", owner):
            description = (
                f"{path.target} ({path.probe.address}) leads to {path.probe.node} here, but it is {owner}"
            )
            remedy = "correct DNS, /etc/hosts or the forwarding of ports for this host"
            yield _make_problem(Severity.CRITICAL, survey.node, description, remedy)


def _find_slow_or_unreachable_ports(survey: Survey) -> Iterator[Problem]:
    """Yield the slow and failed network paths of a survey.

    Ports that fail for the same reason at one address are reported together.
    """
    working = {(path.target, path.use) for path in survey.paths if path.probe.reach is Reach.ANSWERS}
    failed: dict[tuple[str, str, Reach], list[Path]] = defaultdict(list)
    for path in survey.paths:
        if path.probe.reach is not Reach.ANSWERS:
            failed[path.target, path.probe.address, path.probe.reach].append(path)
        elif (
            path.use is PortUse.NODES
            and survey.own is not None
            and path.probe.round_trip_s > MAX_ROUND_TRIP_S
        ):
            description = (
                f"a round trip to the member {path.target} takes {path.probe.round_trip_s * 1000:.0f} ms"
            )
            remedy = "every change waits for it; keep the members close, and let distant sites have workers"
            yield _make_problem(Severity.WARNING, survey.node, description, remedy)
    for (target, address, reach), paths in failed.items():
        ports = ", ".join(str(path.probe.port) for path in paths)
        place = f"{target if target == address else f'{target} ({address})'} port {ports}"
        description, remedy = (
            text.format(place=place, port=ports, options=_CONFIG_OPTIONS_BY_PORT_USE[paths[0].use])
            for text in CAUSES[reach]
        )
        lost = {path.use for path in paths if (target, path.use) not in working}
        if reach in (Reach.NO_ROUTE, Reach.SILENT) and target not in survey.members:
            remedy += "; a node behind NAT or with several networks names its address in <advertised_addr>"
        if not lost:
            remedy = f"another address of {target} works; remove this one from the name, or {remedy}"
        is_vital = not lost.isdisjoint((PortUse.NODES, PortUse.MEMBERS))
        yield _make_problem(
            Severity.CRITICAL if is_vital else Severity.WARNING, survey.node, description, remedy
        )


def _find_mismatches_with_local_node(survey: Survey, examination: Examination) -> Iterator[Problem]:
    local_survey = examination.own
    if set(survey.members) != set(local_survey.members):
        description = (
            f"its <nodes> has {', '.join(survey.members)}, and that of {local_survey.node} has "
            f"{', '.join(local_survey.members)}"
        )
        remedy = (
            "write the same entries on all nodes; a member behind NAT names its entry in <advertised_addr>"
        )
        is_same_size = len(survey.members) == len(local_survey.members)
        yield _make_problem(
            Severity.WARNING if is_same_size else Severity.CRITICAL, survey.node, description, remedy
        )
    if survey.version != local_survey.version:
        description = f"it runs version {survey.version}, and {local_survey.node} has {local_survey.version}"
        if version.are_node_protocols_compatible(survey.protocol, local_survey.protocol):
            yield _make_problem(Severity.WARNING, survey.node, description, "finish the upgrade")
        else:
            yield _make_problem(
                Severity.CRITICAL, survey.node, description, "upgrade by one minor version at a time"
            )
    yield from find_clock_skew_problems(survey.node, examination.offsets_s.get(survey.node))


def find_balancer_problems(
    host: str, probes: Sequence[BalancerProbe], live_nodes: Sequence[NodeInfo]
) -> list[Problem]:
    """Return the problems found with the load balancer `host`, given one probe for each of its addresses."""
    if not probes:
        return [
            _make_problem(
                Severity.CRITICAL, host, "the name does not resolve", "add it to DNS or to /etc/hosts"
            )
        ]
    severity = (
        Severity.WARNING if any(probe.reached or probe.unnamed for probe in probes) else Severity.CRITICAL
    )
    problems = [
        _make_problem(severity, host, description, remedy)
        for probe in probes
        for description, remedy in _describe_balancer_probe_errors(probe)
    ]
    return problems + list(_find_nodes_missed_by_balancer(host, probes, live_nodes))


def _describe_balancer_probe_errors(probe: BalancerProbe) -> Iterator[tuple[str, str]]:
    for port in (probe.agent_port, probe.enroll_port):
        if port.reach is not Reach.ANSWERS:
            description = CAUSES[port.reach][0].format(place=format_host_port(port.address, port.port))
            yield description, "start the balancer, open its port, or remove this address from the name"
    tries = sum(probe.reached.values()) + probe.unnamed + probe.silent + probe.closed
    through = f"of {tries} connections through {probe.agent_port.address}"
    if probe.closed:
        remedy = "check its list of nodes, and that it sends the PROXY header only where <proxy_protocol> expects it"
        yield f"{probe.closed} {through} were closed without an answer", remedy
    if probe.silent:
        remedy = "a node behind it is frozen or unreachable; garrison balancer-config prints checks that notice this"
        yield f"{probe.silent} {through} got no answer", remedy


def _find_nodes_missed_by_balancer(
    host: str, probes: Sequence[BalancerProbe], live_nodes: Sequence[NodeInfo]
) -> Iterator[Problem]:
    reached = {node for probe in probes for node in probe.reached}
    if unnamed := sum(probe.unnamed for probe in probes):
        description = f"{unnamed} connections reached a manager that does not tell its name"
        remedy = (
            "that is right for a restricted node or an earlier release; else the manager has another <key>"
        )
        yield _make_problem(Severity.NOTICE, host, description, remedy)
    open_nodes = [node for node in live_nodes if node.serves_agents and not node.closed]
    max_agents = max((node.agents for node in open_nodes if node.name in reached), default=0)
    if not reached or not (missed := [node for node in open_nodes if node.name not in reached]):
        return
    description = f"no connection reached {', '.join(node.name for node in missed)}"
    if all(node.agents > max_agents for node in missed):
        remedy = "that is right for a balancer that prefers the node with the fewest connections"
        yield _make_problem(Severity.NOTICE, host, description, remedy)
    elif len(reached) == 1:
        remedy = "it chooses by the client's address (hash), so rebalance moves no agent; or its list lacks these nodes"
        yield _make_problem(Severity.WARNING, host, description, remedy)
    else:
        yield _make_problem(
            Severity.WARNING, host, description, "add these nodes to its list, and see that it reaches them"
        )
