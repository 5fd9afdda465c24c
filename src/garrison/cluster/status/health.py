"""Finds the problems of a cluster, each with its node and its remedy. Pure.

`problems` returns the worst problem first. It sets the exit status of `garrison cluster status`: 0 healthy, 1 an
operator must act, 2 the cluster cannot work. A fault of one node is only a warning while other nodes accept its agents.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from enum import IntEnum

from garrison.cluster.roles import quorum
from garrison.cluster.status.lost_agents import (
    CRITICAL_SHARE,
    MIN_FALL,
    WARNING_SHARE,
    AgentLosses,
    StrandedAgents,
)
from garrison.cluster.status.report import NodeReport
from garrison.config.sections.checks import is_address, is_loopback

LOW_DISK_SHARE = 0.10
"""Free share of a disk below which a warning is shown."""

MAX_OFFSET_S = 1.0
"""A greater difference between two clocks is a warning, because events may be sorted wrongly."""

MAX_WAITING_BYTES = 8 << 20
"""More unwritten alerts are a warning of a slow disk."""

MAX_LAG = 1_000
"""Entries that a member may be behind."""


class Severity(IntEnum):
    """The severity; its number is the exit status. A notice names a risk that an operator may have accepted."""

    NOTICE = 0
    WARNING = 1
    CRITICAL = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class Problem:
    """One problem. `node` is empty for the cluster as a whole."""

    severity: Severity
    node: str
    what: str
    do: str


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeView:
    """A node of the cluster. `report` is None when it did not answer; `offset_s` is its clock minus ours."""

    name: str
    address: str
    type: str
    is_member: bool
    report: NodeReport | None = None
    offset_s: float | None = None
    is_down: bool = False
    """True for a known node that is missing in the list of live nodes: it is stopped or cut off."""
    left_at: float = 0.0
    """Time when the node left the list, seconds since 1970; 0 when it is unknown."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberView:
    """An engine member. `lag` counts the entries that it has not written yet; None when it is unknown."""

    address: str
    node: str = ""
    is_up: bool = True
    lag: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterView:
    """All facts about the cluster that one node knows."""

    asked: str
    cluster: str
    master: str | None
    master_since: float | None
    term: int | None
    engine: str
    """The engine as the asked node sees it: `connected`, `no majority` or `away`."""
    nodes: tuple[NodeView, ...]
    members: tuple[MemberView, ...]
    losses: AgentLosses = field(default_factory=AgentLosses)
    stranded: tuple[StrandedAgents, ...] = ()
    refusal: str = ""
    """Why the cluster refuses the asked node; empty when it does not."""


def find_problems(view: ClusterView) -> list[Problem]:
    """Return all problems, the worst first, then by node. The loss of many agents comes first among equals."""
    if view.refusal:
        return _refused_node_problems(view)
    fall = list(_agent_problems(view.losses))
    all_problems = [*_cluster_problems(view), *_member_problems(view)]
    down_addresses = {member.address for member in view.members if not member.is_up}
    for node in view.nodes:
        if node.report is not None or node.address not in down_addresses:
            all_problems += _node_problems(node, view)
    all_problems += map(_stranded_problem, view.stranded)
    all_problems += _difference_problems(view.nodes)
    all_problems += _address_problems(view.nodes)
    all_problems += _enrollment_problems(view.nodes)
    all_problems.sort(key=lambda problem: (-problem.severity, problem.node, problem.what))
    return sorted([*fall, *all_problems], key=lambda problem: -problem.severity)


def exit_status(found: Iterable[Problem]) -> int:
    """Return 0, 1 or 2."""
    return max((int(problem.severity) for problem in found), default=0)


def _refused_node_problems(view: ClusterView) -> list[Problem]:
    """Return the refusal of the asked node alone, because it explains why the node sees no master and no other node."""
    what, _, do = view.refusal.partition(": ")
    own = [
        problem for node in view.nodes if node.name == view.asked for problem in _node_problems(node, view)
    ]
    consequences = ("its engine: ", "the cluster engine is away", what)
    others = [problem for problem in own if not problem.what.startswith(consequences)]
    return [_critical(view.asked, what, do or "see its logs/ossec.log"), *others]


def _agent_problems(losses: AgentLosses) -> Iterator[Problem]:
    """Return the loss of many agents at once. The loss of a single agent is only a state of that agent."""
    if losses.fallen < MIN_FALL or losses.share < WARNING_SHARE:
        return
    total = losses.connected + max(losses.lost, losses.fallen)
    what = f"{losses.fallen} of {total} agents lost their connection at once and are not back"
    if losses.fallen_from:
        what += f"; most were connected to {losses.fallen_from}"
    do = "see whether the agents and all nodes run, and look at the network between them"
    yield (_critical if losses.share >= CRITICAL_SHARE else _warning)("", what, do)


def _stranded_problem(agents: StrandedAgents) -> Problem:
    what = f"its drain left these agents without a node: {agents.text}"
    return _warning(
        agents.node, what, f"give them another server, or run garrison cluster undrain {agents.node}"
    )


def _cluster_problems(view: ClusterView) -> Iterator[Problem]:
    if view.engine == "away":
        yield _critical(
            view.asked,
            "it reaches no engine member",
            "garrison cluster doctor names the cause",
        )
    elif view.engine == "no majority":
        yield _critical(
            "",
            "the engine has no majority: nothing can be changed",
            "start the members that are down; if they run, see garrison cluster doctor",
        )
    if view.master is None:
        yield _critical(
            "", "there is no master", "an election takes some seconds; if it lasts, start another candidate"
        )
    if view.nodes and not any(node.report is not None and not node.report.closed for node in view.nodes):
        yield _critical("", "no node takes agents", "solve the problems of each node")
    candidates = [node for node in view.nodes if node.type == "master" and not node.is_down]
    if len(view.members) >= 3 and len(candidates) == 1:
        yield _warning(
            "", "only one candidate for master is alive", "start another node with <node_type>master"
        )


def _member_problems(view: ClusterView) -> Iterator[Problem]:
    down = [member for member in view.members if not member.is_up]
    left = len(view.members) - len(down) - quorum(len(view.members))
    for member in down:
        name = member.node or member.address
        what = f"the engine member at {member.address} is down: {_describe_quorum_risk(left)}"
        yield (_critical if left < 0 else _warning)(
            name, what, "start it, or replace it; if it runs, see garrison cluster doctor"
        )
    for member in view.members:
        if member.is_up and member.lag is not None and member.lag > MAX_LAG:
            do = "wait; if it does not shrink, look at its disk and network"
            yield _warning(member.node or member.address, f"its engine is {member.lag} entries behind", do)


def _describe_quorum_risk(left: int) -> str:
    """Return the risk of the next loss. `left` is the number of members beyond the majority."""
    if left < 0:
        return "nothing can be changed"
    return f"{left} more may be lost" if left else "one more loss stops all changes"


def _node_problems(node: NodeView, view: ClusterView) -> Iterator[Problem]:
    report = node.report
    if node.is_down:
        do = f"start it, or remove it for good: garrison cluster dismiss {node.name}"
        yield _warning(node.name, "it is down, and searches miss its alerts", do)
        return
    if report is None:
        do = f"see whether it runs at {node.address}: garrison-control status"
        yield _warning(node.name, "it does not answer", do)
        return
    if report.closed:
        what, _, do = report.closed.partition(": ")
        yield _warning(node.name, f"it takes no agents: {what}", do or "see its ossec.log")
    if report.engine != "connected" and (report.name, report.engine) != (view.asked, view.engine):
        yield _warning(node.name, f"its engine: {report.engine}", "garrison cluster doctor names the cause")
    for place, free, size in (
        ("logs/", report.logs_free, report.logs_size),
        ("queue/engine/", report.engine_free, report.engine_size),
    ):
        if size and free / size < LOW_DISK_SHARE:
            yield _warning(node.name, f"the disk under {place} has {free / size:.0%} left", "make room there")
    if report.waiting_bytes > MAX_WAITING_BYTES:
        what = f"{report.waiting_bytes >> 20} MiB of alerts wait for the disk"
        yield _warning(node.name, what, "look at the speed of the disk under logs/")
    yield from clock_problems(node.name, node.offset_s)
    for text in report.problems:
        if not text.startswith("no agents are taken"):
            what, _, do = text.partition(": ")
            emit = _critical if text in report.alarms else _warning
            yield emit(node.name, what, do or "see its logs/ossec.log")
    for text in report.notices:
        what, _, do = text.partition(": ")
        yield Problem(severity=Severity.NOTICE, node=node.name, what=what, do=do)


def clock_problems(node: str, offset_s: float | None) -> Iterator[Problem]:
    """Yield a warning when the node's clock differs too much. `offset_s` is its time minus the asked node's."""
    if offset_s is not None and abs(offset_s) > MAX_OFFSET_S:
        what = (
            f"its clock is {abs(offset_s):.1f} s {'ahead of' if offset_s > 0 else 'behind'} the asked node's"
        )
        yield _warning(node, what, "run a time service on every node")


def _difference_problems(nodes: Iterable[NodeView]) -> Iterator[Problem]:
    reports = [node.report for node in nodes if node.report is not None]
    versions = Counter(report.version for report in reports)
    usual = versions.most_common(1)[0][0] if versions else ""
    for report in reports:
        if report.version != usual:
            yield _warning(
                report.name, f"it runs version {report.version}, most run {usual}", "finish the upgrade"
            )
    rules = Counter(report.rules for report in reports)
    usual_rules = rules.most_common(1)[0][0] if rules else 0
    for report in reports:
        if report.rules != usual_rules:
            yield _warning(
                report.name,
                f"it uses {report.rules} rules, most nodes use {usual_rules}",
                "see its ossec.log",
            )


def _address_problems(nodes: Sequence[NodeView]) -> Iterator[Problem]:
    """A loopback address is right only while all nodes share one host."""
    if any(is_address(node.address) and not is_loopback(node.address) for node in nodes):
        for node in nodes:
            if is_loopback(node.address) and not node.is_down:
                what = f"it announces {node.address}, where no other host reaches it"
                yield _warning(
                    node.name, what, "correct <nodes>, <bind_addr> or <advertised_addr> in its <cluster>"
                )


def _enrollment_problems(nodes: Iterable[NodeView]) -> Iterator[Problem]:
    reports = [node.report for node in nodes if node.report is not None and node.report.open_enroll_port]
    if reports:
        names = ", ".join(sorted(report.name for report in reports))
        yield Problem(
            severity=Severity.NOTICE,
            node="",
            what=f"everybody who reaches port {reports[0].open_enroll_port} of {names} can enroll an agent",
            do="<use_password>yes</use_password> in <auth>, or a network that only your hosts reach",
        )


def _critical(node: str, what: str, do: str) -> Problem:
    return Problem(severity=Severity.CRITICAL, node=node, what=what, do=do)


def _warning(node: str, what: str, do: str) -> Problem:
    return Problem(severity=Severity.WARNING, node=node, what=what, do=do)
