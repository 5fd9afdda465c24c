"""The tables that `cluster_control` prints, byte for byte as Wazuh's tool prints them. Pure.

Source: docs/protocol/manager-tools.md 2.1. Cells are aligned to the left. Each column, the last one too, is two wider
than its longest cell.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from garrison.cluster.rpc.agents import ListedAgent
from garrison.cluster.rpc.nodes import HealthReport, ListedNode, NodeHealth, SyncPeriod

USAGE = """
    cluster_control.py [-h] [-d] [-fn [FILTER_NODE ...]] [-fs [FILTER_STATUS ...]][-a | -l | -i [HEALTH]]
    Usage:
    \t-l                                    # List all nodes present in a cluster
    \t-l -fn <node_name>                    # List certain nodes that belong to the cluster
    \t-a                                    # List all agents connected to the cluster
    \t-a -fn <node_name>                    # Check which agents are reporting to certain nodes
    \t-a -fs <agent_status>                 # List agents with certain status
    \t-a -fn <node_name> <agent_status>     # List agents reporting to certain node and with certain status
    \t-i                                    # Check cluster health
    \t-i -fn <node_name>                    # Check certain node's health


    Params:
    \t-l, --list
    \t-d, --debug
    \t-h, --help
    \t-fn, --filter-node
    \t-fs, --filter-agent-status
    \t-a, --list-agents
    \t-i, --health

    """


def _format_table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Format the header and rows as text lines, with each cell padded to its column's width."""
    lines = [tuple(name.upper() for name in header), *(tuple(map(str, row)) for row in rows)]
    widths = [max(map(len, column)) + 2 for column in zip(*lines, strict=True)]
    layout = "".join(f"%-{width}s" for width in widths)
    return "\n".join([layout % line for line in lines])


def format_node_table(nodes: Iterable[ListedNode]) -> str:
    """Format the table of cluster nodes for `cluster_control -l`."""
    rows = [[node.name, node.type, node.version, node.address] for node in nodes]
    return _format_table(["name", "type", "version", "address"], rows)


def format_agent_table(agents: Iterable[ListedAgent]) -> str:
    """Format the table of agents for `cluster_control -a`. Missing values are shown as `unknown`."""
    rows = [
        [
            agent.id,
            agent.name,
            agent.ip,
            agent.status,
            agent.version or "unknown",
            agent.node or "unknown",
        ]
        for agent in agents
    ]
    return _format_table(["id", "name", "ip", "status", "version", "node name"], rows)


def format_brief_health(health: HealthReport) -> str:
    """Format the cluster health for `cluster_control -i`, with one line per worker.

    The text ends in a newline, so printing it adds an empty line.
    """
    workers = _select_workers(health)
    text = f"Cluster name: {health.cluster}\n\n"
    text += f"Last completed synchronization for connected nodes ({len(workers)}):\n"
    for node in sorted(workers, key=lambda node: node.name):
        text += (
            f"    {node.name} ({node.address}): "
            f"Integrity check: {_format_sync_period_end(node.integrity_check)} | "
            f"Integrity sync: {_format_sync_period_end(node.integrity_sync)} | "
            "Agents-info: n/a | "
            "Agent-groups: n/a | "
            "Agent-groups full: n/a | "
            f"Last keep alive: {node.last_keep_alive or 'n/a'}.\n"
        )
    return text


def format_full_health(health: HealthReport) -> str:
    """Format the cluster health for `cluster_control -i more`, with one block per node, sorted by name.

    The master's block has no status section.
    """
    text = f"Cluster name: {health.cluster}\n\nConnected nodes ({len(_select_workers(health))}):\n\n"
    for node in sorted(health.nodes, key=lambda node: node.name):
        text += _format_node_block(node) + "\n"
    return text.removesuffix("\n")


def _format_node_block(node: NodeHealth) -> str:
    text = f"    {node.name} ({node.address})\n"
    text += f"        Version: {node.version}\n"
    text += f"        Type: {node.type}\n"
    text += f"        Active agents: {node.active_agents}\n"
    if node.type == "worker":
        text += _format_worker_status(node)
    return text


def _format_worker_status(node: NodeHealth) -> str:
    sync = node.integrity_sync
    shared, missing, extra = (sync.shared, sync.missing, sync.extra) if sync else (0, 0, 0)
    lines = [
        "        Status:",
        "            Last keep Alive:",
        f"                Last received: {node.last_keep_alive or 'n/a'}.",
        "            Integrity check:",
        f"                Last integrity check: {_format_sync_period(node.integrity_check)}.",
        "                Permission to check integrity: True.",
        "            Integrity sync:",
        f"                Last integrity synchronization: {_format_sync_period(node.integrity_sync)}.",
        f"                Synchronized files: Shared: {shared} | Missing: {missing} | Extra: {extra}.",
        "            Agents-info:",
        f"                Last synchronization: {_format_sync_period(None)}.",
        "                Number of synchronized chunks: 0.",
        "                Permission to synchronize agent-info: True.",
    ]
    for title in ("Agents-groups", "Agents-groups full"):
        lines += [
            f"            {title}:",
            f"                Last synchronization: {_format_sync_period(None)}.",
            "                Number of synchronized chunks: 0.",
        ]
    return "\n".join(lines) + "\n"


def format_duration(seconds: float | None) -> str:
    """Format a duration in seconds with up to three decimals, such as `1.25s`.

    The smallest value shown is `0.001s`. None becomes `n/a`.
    """
    if seconds is None:
        return "n/a"
    return "0.001s" if seconds < 0.0005 else f"{round(seconds, 3)}s"


def _format_sync_period(period: SyncPeriod | None) -> str:
    return (
        f"{format_duration(period.duration_s)} ({period.start} - {period.end})"
        if period
        else "n/a (n/a - n/a)"
    )


def _format_sync_period_end(period: SyncPeriod | None) -> str:
    return period.end if period else "n/a"


def _select_workers(health: HealthReport) -> list[NodeHealth]:
    return [node for node in health.nodes if node.type == "worker"]
