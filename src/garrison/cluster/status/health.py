"""Finds the problems of a cluster, each with its node and its remedy. Pure.

`find_cluster_problems` returns the worst problem first. That problem determines the exit status of `garrison cluster
status`: 0 means healthy, 1 means that an operator must act, and 2 means that the cluster cannot work. A failure of one
node is only a warning while other nodes accept its agents.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from enum import IntEnum

from garrison.cluster.roles import quorum_size
from garrison.cluster.status.lost_agents import (
    CRITICAL_SHARE,
    MIN_MASS_LOSS_AGENTS,
    WARNING_SHARE,
    AgentLosses,
    StrandedAgents,
)
from garrison.cluster.status.report import NodeReport
from garrison.config.sections.checks import is_ip_address, is_loopback
from garrison.coordination.nats.log import DISK_REMEDY

LOW_DISK_SHARE = 0.10
"""Fraction of free disk space below which the cluster status shows a warning."""

MAX_CLOCK_OFFSET_S = 1.0
"""Clock difference between two nodes above which the status warns, because events may be sorted wrongly."""

MAX_WAITING_BYTES = 8 << 20
"""Size of a node's unwritten alerts above which the status warns of a slow disk."""

MAX_LAG = 1_000
"""Replication lag of a cluster engine member, in entries, above which the status warns."""


class Severity(IntEnum):
    """The severity of a cluster problem; its value is the CLI's exit status.

    A notice is a risk that the operator may have accepted.
    """

    NOTICE = 0
    WARNING = 1
    CRITICAL = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class Problem:
    """A cluster problem with its description (`what`) and remedy (`do`).

    `node` is empty if it concerns the whole cluster.
    """

    severity: Severity
    node: str
    what: str
    do: str


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeView:
    """One node's entry in the cluster status.

    `report` is None if the node did not respond. `offset_s` is how many seconds the node's clock is ahead of the local
    clock.
    """

    name: str
    address: str
    type: str
    is_member: bool
    report: NodeReport | None = None
    offset_s: float | None = None
    is_down: bool = False
    """True for a known node that is missing in the list of live nodes: it is stopped or cut off."""
    left_at: float = 0.0
    """The Unix time at which the node left the list of live nodes; 0 if unknown."""
    copy_holder: str = ""
    """The live node that has a complete copy of the alerts of a node that is down."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberView:
    """The status of one cluster engine member.

    `lag` is the number of entries that it has not replicated yet, or None if unknown.
    """

    address: str
    node: str = ""
    is_up: bool = True
    lag: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterView:
    """The state of the whole cluster as seen by the queried node, `asked`."""

    asked: str
    cluster: str
    master: str | None
    master_since: float | None
    term: int | None
    engine: str
    """The cluster engine's state as the queried node sees it: `connected`, `no majority` or `away` (unreachable)."""
    nodes: tuple[NodeView, ...]
    members: tuple[MemberView, ...]
    losses: AgentLosses = field(default_factory=AgentLosses)
    stranded: tuple[StrandedAgents, ...] = ()
    refusal: str = ""
    """The reason why the cluster rejects the queried node; empty if it does not."""


def find_cluster_problems(view: ClusterView) -> list[Problem]:
    """Return all problems of the cluster, sorted by severity and then by node.

    A mass loss of agents comes first within its severity.
    """
    if view.refusal:
        return _find_rejected_node_problems(view)
    mass_loss = list(_find_mass_agent_loss(view.losses))
    all_problems = [*_find_cluster_wide_problems(view), *_find_engine_member_problems(view)]
    down_addresses = {member.address for member in view.members if not member.is_up}
    for node in view.nodes:
        if node.report is not None or node.address not in down_addresses:
            all_problems += _find_node_problems(node, view)
    all_problems += map(_make_stranded_agents_problem, view.stranded)
    all_problems += _find_version_and_rule_mismatches(view.nodes)
    all_problems += _find_missing_incident_outputs(view.nodes)
    all_problems += _find_loopback_address_problems(view.nodes)
    all_problems += _find_open_enrollment_problems(view.nodes)
    all_problems.sort(key=lambda problem: (-problem.severity, problem.node, problem.what))
    return sorted([*mass_loss, *all_problems], key=lambda problem: -problem.severity)


def compute_exit_status(problems: Iterable[Problem]) -> int:
    """Return the exit status for the worst problem: 0 for none or a notice, 1 for a warning, 2 for a critical problem."""
    return max((int(problem.severity) for problem in problems), default=0)


def _find_rejected_node_problems(view: ClusterView) -> list[Problem]:
    """Return the problems to report if the cluster rejects this node: the rejection itself, and this node's local
    problems.

    Problems that merely follow from the rejection, such as a missing master, are omitted.
    """
    description, _, remedy = view.refusal.partition(": ")
    local_problems = [
        problem
        for node in view.nodes
        if node.name == view.asked
        for problem in _find_node_problems(node, view)
    ]
    consequences = ("its engine: ", "the cluster engine is away", description)
    others = [problem for problem in local_problems if not problem.what.startswith(consequences)]
    return [_make_critical_problem(view.asked, description, remedy or "see its logs/ossec.log"), *others]


def _find_mass_agent_loss(losses: AgentLosses) -> Iterator[Problem]:
    """Yield a problem if many agents lost their connection at once. A single lost agent is not a cluster problem."""
    if losses.fallen < MIN_MASS_LOSS_AGENTS or losses.mass_loss_fraction < WARNING_SHARE:
        return
    total = losses.connected + max(losses.lost, losses.fallen)
    description = f"{losses.fallen} of {total} agents lost their connection at once and are not back"
    if losses.fallen_from:
        description += f"; most were connected to {losses.fallen_from}"
    remedy = "see whether the agents and all nodes run, and look at the network between them"
    yield (_make_critical_problem if losses.mass_loss_fraction >= CRITICAL_SHARE else _make_warning)(
        "", description, remedy
    )


def _make_stranded_agents_problem(agents: StrandedAgents) -> Problem:
    description = f"its drain left these agents without a node: {agents.summary_text}"
    return _make_warning(
        agents.node, description, f"give them another server, or run garrison cluster undrain {agents.node}"
    )


def _find_cluster_wide_problems(view: ClusterView) -> Iterator[Problem]:
    if view.engine == "away":
        yield _make_critical_problem(
            view.asked,
            "it reaches no engine member",
            "garrison cluster doctor names the cause",
        )
    elif view.engine == "no majority" and len(view.members) == 1:
        yield _make_critical_problem(
            "", "the engine stores nothing: nothing can be changed", "garrison cluster doctor names the cause"
        )
    elif view.engine == "no majority":
        yield _make_critical_problem(
            "",
            "the engine has no majority: nothing can be changed",
            "start the members that are down; if they run, see garrison cluster doctor",
        )
    if view.master is None:
        remedy = "an election takes some seconds; if it lasts, start another candidate"
        if len(view.members) == 1:
            remedy = "if it lasts, solve the problems of the only engine member"
        yield _make_critical_problem("", "there is no master", remedy)
    if view.nodes and not any(node.report is not None and not node.report.closed for node in view.nodes):
        yield _make_critical_problem("", "no node takes agents", "solve the problems of each node")
    candidates = [node for node in view.nodes if node.type == "master" and not node.is_down]
    if len(view.members) >= 3 and len(candidates) == 1:
        yield _make_warning(
            "", "only one candidate for master is alive", "start another node with <node_type>master"
        )


def _find_engine_member_problems(view: ClusterView) -> Iterator[Problem]:
    down = [member for member in view.members if not member.is_up]
    spare_members = len(view.members) - len(down) - quorum_size(len(view.members))
    failing = {node.name for node in view.nodes if node.report is not None and node.report.cannot_store}
    for member in down:
        name = member.node or member.address
        description = f"the engine member at {member.address} is down: {_describe_quorum_risk(spare_members)}"
        remedy = "start it, or replace it; if it runs, see garrison cluster doctor"
        if member.node in failing:
            remedy = DISK_REMEDY
        elif len(view.members) == 1:
            remedy = "start it; if it runs, see garrison cluster doctor"
        yield (_make_critical_problem if spare_members < 0 else _make_warning)(name, description, remedy)
    for member in view.members:
        if member.is_up and member.lag is not None and member.lag > MAX_LAG:
            remedy = "wait; if it does not shrink, look at its disk and network"
            yield _make_warning(
                member.node or member.address, f"its engine is {member.lag} entries behind", remedy
            )


def _describe_quorum_risk(spare_members: int) -> str:
    """Describe how close the cluster engine is to losing its quorum.

    `spare_members` is the number of live members beyond the majority.
    """
    if spare_members < 0:
        return "nothing can be changed"
    return f"{spare_members} more may be lost" if spare_members else "one more loss stops all changes"


def _find_node_problems(node: NodeView, view: ClusterView) -> Iterator[Problem]:
    report = node.report
    if node.is_down:
        remedy = f"start it, or remove it for good: garrison cluster dismiss {node.name}"
        if node.copy_holder:
            yield _make_warning(
                node.name, f"it is down, and searches use its copy at {node.copy_holder}", remedy
            )
        else:
            yield _make_warning(node.name, "it is down, and searches miss its alerts", remedy)
        return
    if report is None:
        remedy = f"see whether it runs at {node.address}: garrison-control status"
        yield _make_warning(node.name, "it does not answer", remedy)
        return
    if report.closed:
        description, _, remedy = report.closed.partition(": ")
        yield _make_warning(node.name, f"it takes no agents: {description}", remedy or "see its ossec.log")
    if report.engine != "connected" and (report.name, report.engine) != (view.asked, view.engine):
        yield _make_warning(
            node.name, f"its engine: {report.engine}", "garrison cluster doctor names the cause"
        )
    for folder, free, size in (
        ("logs/", report.logs_free, report.logs_size),
        ("queue/engine/", report.engine_free, report.engine_size),
    ):
        if size and free / size < LOW_DISK_SHARE:
            yield _make_warning(
                node.name, f"the disk under {folder} has {free / size:.0%} left", "make room there"
            )
    if report.waiting_bytes > MAX_WAITING_BYTES:
        description = f"{report.waiting_bytes >> 20} MiB of alerts wait for the disk"
        yield _make_warning(node.name, description, "look at the speed of the disk under logs/")
    yield from find_clock_skew_problems(node.name, node.offset_s)
    for text in report.problems:
        if not text.startswith("no agents are taken"):
            description, _, remedy = text.partition(": ")
            emit = _make_critical_problem if text in report.alarms else _make_warning
            yield emit(node.name, description, remedy or "see its logs/ossec.log")
    for text in report.notices:
        description, _, remedy = text.partition(": ")
        yield Problem(severity=Severity.NOTICE, node=node.name, what=description, do=remedy)


def find_clock_skew_problems(node: str, offset_s: float | None) -> Iterator[Problem]:
    """Yield a warning if a node's clock differs from the queried node's by more than MAX_CLOCK_OFFSET_S.

    `offset_s` is positive if the clock of `node` is ahead.
    """
    if offset_s is not None and abs(offset_s) > MAX_CLOCK_OFFSET_S:
        description = (
            f"its clock is {abs(offset_s):.1f} s {'ahead of' if offset_s > 0 else 'behind'} the asked node's"
        )
        yield _make_warning(node, description, "run a time service on every node")


def _find_version_and_rule_mismatches(nodes: Iterable[NodeView]) -> Iterator[Problem]:
    reports = [node.report for node in nodes if node.report is not None]
    versions = Counter(report.version for report in reports)
    usual = versions.most_common(1)[0][0] if versions else ""
    for report in reports:
        if report.version != usual:
            yield _make_warning(
                report.name, f"it runs version {report.version}, most run {usual}", "finish the upgrade"
            )
    rules = Counter(report.rules for report in reports)
    usual_rules = rules.most_common(1)[0][0] if rules else 0
    for report in reports:
        if report.rules != usual_rules:
            yield _make_warning(
                report.name,
                f"it uses {report.rules} rules, most nodes use {usual_rules}",
                "see its ossec.log",
            )


def _find_missing_incident_outputs(nodes: Sequence[NodeView]) -> Iterator[Problem]:
    """Yield a warning for each master candidate without an output of incidents, if another node has one."""
    senders = {
        node.name
        for node in nodes
        if node.report is not None and any(output.sends_incidents for output in node.report.outputs)
    }
    for node in nodes if senders else ():
        if node.type == "master" and node.report is not None and node.name not in senders:
            yield _make_warning(
                node.name,
                "it would send no incidents as the master",
                f"give it the output of incidents that {min(senders)} has",
            )


def _find_loopback_address_problems(nodes: Sequence[NodeView]) -> Iterator[Problem]:
    """Yield a warning for each running node that announces a loopback address while another node has an external
    address.
    """
    if any(is_ip_address(node.address) and not is_loopback(node.address) for node in nodes):
        for node in nodes:
            if is_loopback(node.address) and not node.is_down:
                description = f"it announces {node.address}, where no other host reaches it"
                yield _make_warning(
                    node.name,
                    description,
                    "correct <nodes>, <bind_addr> or <advertised_addr> in its <cluster>",
                )


def _find_open_enrollment_problems(nodes: Iterable[NodeView]) -> Iterator[Problem]:
    reports = [node.report for node in nodes if node.report is not None and node.report.open_enroll_port]
    if reports:
        names = ", ".join(sorted(report.name for report in reports))
        yield Problem(
            severity=Severity.NOTICE,
            node="",
            what=f"everybody who reaches port {reports[0].open_enroll_port} of {names} can enroll an agent",
            do="<use_password>yes</use_password> in <auth>, or a network that only your hosts reach",
        )


def _make_critical_problem(node: str, description: str, remedy: str) -> Problem:
    return Problem(severity=Severity.CRITICAL, node=node, what=description, do=remedy)


def _make_warning(node: str, description: str, remedy: str) -> Problem:
    return Problem(severity=Severity.WARNING, node=node, what=description, do=remedy)
