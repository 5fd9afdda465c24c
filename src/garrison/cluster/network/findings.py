"""Turns the surveys of all nodes into findings, each with its remedy. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from garrison.cluster.network.survey import Path, PortUse, Survey
from garrison.cluster.status.health import Problem, Severity, clock_problems
from garrison.config.sections.checks import is_loopback
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.nats.conf import format_host_port
from garrison.coordination.nats.probe_client import PortProbe, Reach
from garrison.core import version

MAX_ROUND_TRIP_S = 0.25
"""Round trip between members above which the doctor warns. `make chaos` tries 0.2 s."""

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
"""The finding and the remedy for each failed probe."""

_OPTIONS = {
    PortUse.NODES: "<bind_addr>, <port> and <nodes>",
    PortUse.MEMBERS: "<bind_addr>, <engine_port> and <nodes>",
    PortUse.AGENTS: "<local_ip>, <ipv6> and <protocol> in <remote>",
    PortUse.ENROLLMENT: "<local_ip> and <ipv6> in <auth>",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Examination:
    """The facts about a cluster. `own` comes from this host's files, and `surveys` from the nodes that run."""

    own: Survey
    surveys: Sequence[Survey] = ()
    offsets_s: Mapping[str, float] = field(default_factory=dict)
    """Each node's clock minus this host's."""
    unasked: Mapping[str, str] = field(default_factory=dict)
    """The reason for each node that did not answer a question."""
    is_stopped: bool = False
    """True for a member whose engine does not run."""
    is_restricted: bool = False

    def views(self) -> list[Survey]:
        """Return one survey for each host, this one first."""
        return [self.own, *(survey for survey in self.surveys if survey.node != self.own.node)]

    def live_nodes(self) -> list[NodeInfo]:
        """Return the nodes that any node sees, by name."""
        nodes = {node.name: node for survey in self.surveys for node in survey.live}
        return [nodes[name] for name in sorted(nodes)]

    def absent_nodes(self) -> list[NodeInfo]:
        """Return the known nodes that no node sees, by name."""
        nodes = {node.name: node for survey in self.surveys for node in survey.absent}
        return [nodes[name] for name in sorted(nodes.keys() - {node.name for node in self.live_nodes()})]


@dataclass(frozen=True, slots=True, kw_only=True)
class BalancerProbe:
    """The connections through one address of a balancer. `reached` counts them by the node that answered."""

    agent_port: PortProbe
    enroll_port: PortProbe
    reached: Mapping[str, int]
    unnamed: int = 0
    silent: int = 0
    closed: int = 0


def find_network_problems(examination: Examination) -> list[Problem]:
    """Return all findings about the nodes and the paths between them."""
    problems = [*_find_local_problems(examination), *_find_unchecked_paths(examination)]
    for survey in examination.views():
        for fault in survey.faults:
            what, _, do = fault.partition(": ")
            problems.append(_make_problem(Severity.CRITICAL, survey.node, what, do))
        problems += _find_dns_problems(survey)
        problems += _wrong_host_findings(survey, examination)
        problems += _find_path_problems(survey)
        problems += _find_node_mismatches(survey, examination)
    return problems


def _make_problem(severity: Severity, node: str, what: str, do: str) -> Problem:
    return Problem(severity=severity, node=node, what=what, do=do)


def _find_local_problems(examination: Examination) -> Iterator[Problem]:
    own = examination.own
    running = next((survey for survey in examination.surveys if survey.node == own.node), None)
    if examination.is_stopped or (
        running is None and examination.surveys and own.node not in examination.unasked
    ):
        state = "its engine does not run" if examination.is_stopped else "it is not in the list of nodes"
        do = "solve the other findings and start it; if it ends, logs/ossec.log has the reason"
        yield _make_problem(Severity.WARNING, own.node, state, do)
    if running is None:
        return
    if running.address != own.address:
        what = f"this host is {own.address}, but a running node of this name announces {running.address}"
        do = "if that is another host, choose another <node_name>; else restart this node"
        yield _make_problem(Severity.CRITICAL, own.node, what, do)
    elif set(running.members) != set(own.members):
        yield _make_problem(
            Severity.WARNING, own.node, "it runs with other <nodes> than its file has", "restart it"
        )


def _find_unchecked_paths(examination: Examination) -> Iterator[Problem]:
    """Name every direction that was not checked."""
    do = "run garrison cluster doctor on that host"
    for node, reason in examination.unasked.items():
        yield _make_problem(
            Severity.WARNING, node, f"it could not be asked ({reason})", f"upgrade or start it, or {do}"
        )
    for absent in examination.absent_nodes():
        if absent.name != examination.own.node:
            what = f"it was at {absent.address} and is not connected, so the paths from it are not checked"
            yield _make_problem(Severity.WARNING, absent.name, what, do)
    for live in examination.live_nodes():
        if live.closed:
            what = "it takes no agents now, so its ports for agents are not checked"
            yield _make_problem(Severity.NOTICE, live.name, what, "garrison cluster status names the reason")
        elif live.takes_udp:
            what = f"its UDP port {live.agent_port} is not checked"
            yield _make_problem(Severity.NOTICE, live.name, what, "see that an agent connects over UDP")
    if not examination.surveys:
        reason = (
            "a restricted node may ask no other" if examination.is_restricted else "no node could be asked"
        )
        what = f"only the paths from this host are checked, because {reason}"
        yield _make_problem(Severity.NOTICE, "", what, "run garrison cluster doctor on the other hosts too")


def _find_dns_problems(survey: Survey) -> Iterator[Problem]:
    for target, addresses in survey.resolved.items():
        if not addresses:
            do = "add it to DNS or to /etc/hosts, or write an address under <nodes> on all nodes"
            severity = Severity.CRITICAL if target in survey.members else Severity.WARNING
            yield _make_problem(severity, survey.node, f"the name {target} does not resolve", do)
        elif all(map(is_loopback, addresses)) and not is_loopback(survey.address):
            what = f"another node announces {target}, which is loopback here"
            do = "correct /etc/hosts here, or <nodes> and <advertised_addr> on that node"
            yield _make_problem(Severity.WARNING, survey.node, what, do)
    entries: dict[str, set[str]] = defaultdict(set)
    if survey.own is not None:
        entries[survey.node].add(survey.own)
    for path in survey.paths:
        if path.probe.node:
            entries[path.probe.node].add(path.target)
    for node, targets in entries.items():
        if len(targets) > 1:
            what = f"{' and '.join(sorted(targets))} under <nodes> all answer as {node}"
            yield _make_problem(
                Severity.CRITICAL, survey.node, what, "list each host once, with a <node_name> of its own"
            )


def _wrong_host_findings(survey: Survey, examination: Examination) -> Iterator[Problem]:
    """Name each entry that leads to another node than the one whose own entry it is."""
    owners = {view.own: view.node for view in examination.surveys}
    for path in survey.paths:
        owner = owners.get(path.target)
        if path.use is PortUse.NODES and owner and path.probe.node not in ("", owner):
            what = f"{path.target} ({path.probe.address}) leads to {path.probe.node} here, but it is {owner}"
            do = "correct DNS, /etc/hosts or the forwarding of ports for this host"
            yield _make_problem(Severity.CRITICAL, survey.node, what, do)


def _find_path_problems(survey: Survey) -> Iterator[Problem]:
    """Name each cause once for each address, with all its ports."""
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
            what = f"a round trip to the member {path.target} takes {path.probe.round_trip_s * 1000:.0f} ms"
            do = "every change waits for it; keep the members close, and let distant sites have workers"
            yield _make_problem(Severity.WARNING, survey.node, what, do)
    for (target, address, reach), paths in failed.items():
        ports = ", ".join(str(path.probe.port) for path in paths)
        place = f"{target if target == address else f'{target} ({address})'} port {ports}"
        what, do = (
            text.format(place=place, port=ports, options=_OPTIONS[paths[0].use]) for text in CAUSES[reach]
        )
        lost = {path.use for path in paths if (target, path.use) not in working}
        if reach in (Reach.NO_ROUTE, Reach.SILENT) and target not in survey.members:
            do += "; a node behind NAT or with several networks names its address in <advertised_addr>"
        if not lost:
            do = f"another address of {target} works; remove this one from the name, or {do}"
        is_vital = not lost.isdisjoint((PortUse.NODES, PortUse.MEMBERS))
        yield _make_problem(Severity.CRITICAL if is_vital else Severity.WARNING, survey.node, what, do)


def _find_node_mismatches(survey: Survey, examination: Examination) -> Iterator[Problem]:
    own = examination.own
    if set(survey.members) != set(own.members):
        what = f"its <nodes> has {', '.join(survey.members)}, and that of {own.node} has {', '.join(own.members)}"
        do = "write the same entries on all nodes; a member behind NAT names its entry in <advertised_addr>"
        is_same_size = len(survey.members) == len(own.members)
        yield _make_problem(Severity.WARNING if is_same_size else Severity.CRITICAL, survey.node, what, do)
    if survey.version != own.version:
        what = f"it runs version {survey.version}, and {own.node} has {own.version}"
        if version.are_compatible(survey.protocol, own.protocol):
            yield _make_problem(Severity.WARNING, survey.node, what, "finish the upgrade")
        else:
            yield _make_problem(
                Severity.CRITICAL, survey.node, what, "upgrade by one minor version at a time"
            )
    yield from clock_problems(survey.node, examination.offsets_s.get(survey.node))


def find_balancer_problems(
    host: str, probes: Sequence[BalancerProbe], live: Sequence[NodeInfo]
) -> list[Problem]:
    """Return the findings about the balancer `host`, which has one probe for each of its addresses."""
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
        _make_problem(severity, host, what, do)
        for probe in probes
        for what, do in _describe_probe_errors(probe)
    ]
    return problems + list(_find_unreached_nodes(host, probes, live))


def _describe_probe_errors(probe: BalancerProbe) -> Iterator[tuple[str, str]]:
    for port in (probe.agent_port, probe.enroll_port):
        if port.reach is not Reach.ANSWERS:
            what = CAUSES[port.reach][0].format(place=format_host_port(port.address, port.port))
            yield what, "start the balancer, open its port, or remove this address from the name"
    tries = sum(probe.reached.values()) + probe.unnamed + probe.silent + probe.closed
    through = f"of {tries} connections through {probe.agent_port.address}"
    if probe.closed:
        do = "check its list of nodes, and that it sends the PROXY header only where <proxy_protocol> expects it"
        yield f"{probe.closed} {through} were closed without an answer", do
    if probe.silent:
        do = "a node behind it is frozen or unreachable; garrison balancer-config prints checks that notice this"
        yield f"{probe.silent} {through} got no answer", do


def _find_unreached_nodes(
    host: str, probes: Sequence[BalancerProbe], live: Sequence[NodeInfo]
) -> Iterator[Problem]:
    reached = {node for probe in probes for node in probe.reached}
    if unnamed := sum(probe.unnamed for probe in probes):
        what = f"{unnamed} connections reached a manager that does not tell its name"
        do = "that is right for a restricted node or an earlier release; else the manager has another <key>"
        yield _make_problem(Severity.NOTICE, host, what, do)
    open_nodes = [node for node in live if node.serves_agents and not node.closed]
    most_agents = max((node.agents for node in open_nodes if node.name in reached), default=0)
    if not reached or not (missed := [node for node in open_nodes if node.name not in reached]):
        return
    what = f"no connection reached {', '.join(node.name for node in missed)}"
    if all(node.agents > most_agents for node in missed):
        do = "that is right for a balancer that prefers the node with the fewest connections"
        yield _make_problem(Severity.NOTICE, host, what, do)
    elif len(reached) == 1:
        do = "it chooses by the client's address (hash), so rebalance moves no agent; or its list lacks these nodes"
        yield _make_problem(Severity.WARNING, host, what, do)
    else:
        yield _make_problem(
            Severity.WARNING, host, what, "add these nodes to its list, and see that it reaches them"
        )
