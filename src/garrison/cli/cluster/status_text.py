"""Formats the output of `garrison cluster status`. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from garrison.cli.terminal.output import format_table
from garrison.cluster.admission.plan import Reason
from garrison.cluster.roles import quorum_size
from garrison.cluster.rpc.status import ClusterStatus, ShownProblem
from garrison.cluster.status.health import NodeView
from garrison.cluster.status.report import NodeReport
from garrison.core.times import format_duration, format_utc_time
from garrison.history.segments import format_utc_date

HEALTH_LABELS = {0: "healthy", 1: "needs attention", 2: "cannot do its work"}
COLORS = {0: "32", 1: "33", 2: "31"}
HEADER = (
    "node role state agents events/s alerts/s waiting disk alerts-since events-since clock lag up version config"
).split()


def format_status(cluster_status: ClusterStatus, *, is_colored: bool = False) -> str:
    """Format the cluster status as text: the problems first, then a table with one line per node."""
    view, status = cluster_status.view, cluster_status.exit_status
    title = f"Cluster {view.cluster}" if view.cluster else f"Node {view.asked}, alone"
    lines = [
        _colorize(f"{title}: {HEALTH_LABELS[status]}", COLORS[status], is_colored),
        _format_master_and_quorum_line(cluster_status),
    ]
    lines += format_problems(cluster_status.problems, is_colored=is_colored)
    rows = [_format_node_row(node, cluster_status) for node in view.nodes]
    parts = ["\n".join(lines), format_table(HEADER, rows), format_alert_outputs_table(view.nodes)]
    return "\n\n".join(filter(None, parts))


def format_problems(problems: Sequence[ShownProblem], *, is_colored: bool = False) -> list[str]:
    """Format each cluster problem as two lines: its description and its remedy."""
    lines = []
    for problem in problems:
        color = COLORS[2 if problem.severity == "critical" else 1]
        severity_label = _colorize(problem.severity.upper().ljust(8), color, is_colored)
        node_prefix = f"{problem.node}: " if problem.node else ""
        lines += [f"  {severity_label} {node_prefix}{problem.what}", f"           -> {problem.do}"]
    return lines


def format_alert_outputs_table(nodes: Sequence[NodeView]) -> str:
    """Format a table with one line for each alert output of each node.

    Return an empty string if no node has an output.
    """
    rows = [
        [
            output.name,
            node.name,
            output.state,
            format_duration(output.lag_s),
            _format_bytes(output.lag_bytes),
            str(output.delivered),
            str(output.refused),
            output.target,
        ]
        for node in nodes
        if node.report is not None
        for output in node.report.outputs
    ]
    return (
        format_table("output node state lag waiting delivered dead destination".split(), rows) if rows else ""
    )


def _colorize(text: str, color: str, is_colored: bool) -> str:
    return f"\033[{color}m{text}\033[0m" if is_colored else text


def _format_master_and_quorum_line(cluster_status: ClusterStatus) -> str:
    view = cluster_status.view
    parts = [f"master {view.master}" if view.master else "no master"]
    if view.master_since is not None:
        parts[0] += f" since {format_utc_time(view.master_since)} (term {view.term})"
    if members := view.members:
        up = sum(member.is_up for member in members)
        parts.append(f"{up} of {len(members)} engine members up, {quorum_size(len(members))} needed")
    parts.append(f"{cluster_status.agents.known} agents known")
    if (losses := view.losses).lost:
        ago = format_duration(max(0.0, cluster_status.at - losses.last_at))
        parts.append(f"{losses.lost} of them lost their connection, the last {ago} ago")
    return ", ".join(parts)


def _format_node_row(node: NodeView, cluster_status: ClusterStatus) -> list[str]:
    view, report = cluster_status.view, node.report
    role = "master" if node.name == view.master else "worker"
    if report is None:
        state = "down" if node.is_down else "no answer"
        return [node.name, role, state, *["-"] * (len(HEADER) - 3)]
    states = cluster_status.agents.by_node.get(node.name, {})
    pending = f" (+{states['pending']})" if states.get("pending") else ""
    return [
        node.name,
        role,
        _format_node_state(report),
        f"{max(0, states.get('active', 0) - states.get('lost', 0))}{pending}",
        f"{report.events_per_s:.1f}",
        f"{report.alerts_per_s:.1f}",
        _format_bytes(report.waiting_bytes),
        f"{report.logs_free / report.logs_size:.0%} free" if report.logs_size else "?",
        *(format_utc_date(at * 1000) if at else "-" for at in (report.alerts_since, report.events_since)),
        f"{node.offset_s:+.3f}s" if node.offset_s is not None else "?",
        _format_engine_member_lag(
            next((member.lag for member in view.members if member.node == node.name), None)
        ),
        format_duration(report.uptime_s),
        report.version,
        report.config_digest[:7] or "-",
    ]


def _format_node_state(report: NodeReport) -> str:
    if report.engine != "connected":
        return report.engine
    if report.closed:
        return "drained" if report.closed == Reason.DRAINING.value else "closed"
    return "ok"


def _format_engine_member_lag(lag: int | None) -> str:
    return "-" if lag is None else "away" if lag < 0 else str(lag)


def _format_bytes(size_bytes: int) -> str:
    for unit, size in (("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)):
        if size_bytes >= size:
            return f"{size_bytes / size:.1f} {unit}"
    return f"{size_bytes} B"
