"""The nodes that belong to the cluster, including those that do not run now. Pure.

A node's presence entry expires ten seconds after the node stops (`garrison.coordination.presence`). This list keeps the
node until an operator dismisses it, so that searches, the map and the status can name a node that is down.

    bucket `known_nodes`, key: the node's name
    {"name": "m2", "address": "10.0.0.2", "type": "master", ..., "left_at": 1764093197.2}

The master writes the list. Every node reads it, and keeps a copy on its disk for a start without the engine.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from garrison.coordination.identity.history_info import HistoryInfo
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.rpc import decode

MAX_KNOWN_NODES = 1_000
"""Maximum number of nodes in the list of known nodes; further nodes are not stored."""


def without_runtime_fields(node_info: NodeInfo) -> NodeInfo:
    """Return a copy of a node's record without the fields that change while it runs, such as its load."""
    return NodeInfo(
        name=node_info.name,
        address=node_info.address,
        type=node_info.type,
        is_member=node_info.is_member,
        agent_port=node_info.agent_port,
        enroll_port=node_info.enroll_port,
        history_since=node_info.history_since,
        history=HistoryInfo(id=node_info.history.id, holds_copies=node_info.history.holds_copies),
        can_enroll=node_info.can_enroll,
        answers_checks=node_info.answers_checks,
        takes_udp=node_info.takes_udp,
        protocol=node_info.protocol,
    )


def find_node_records_to_update(
    known_nodes: Mapping[str, NodeInfo], live_nodes: Iterable[NodeInfo], wall_time: float
) -> list[NodeInfo]:
    """Compare the stored node list with the live nodes, and return the records that must be written.

    These are the nodes that are new, have changed, or have just left.
    """
    live = {node_info.name: without_runtime_fields(node_info) for node_info in live_nodes}
    room = MAX_KNOWN_NODES - len(known_nodes)
    new = [node for name, node in live.items() if name not in known_nodes][: max(0, room)]
    updated = [node for name, node in live.items() if name in known_nodes and known_nodes[name] != node]
    left = [
        replace(node, left_at=wall_time)
        for name, node in known_nodes.items()
        if name not in live and not node.left_at
    ]
    return [*new, *updated, *left]


def find_absent_nodes(known_nodes: Mapping[str, NodeInfo], live_names: Iterable[str]) -> tuple[NodeInfo, ...]:
    """Return the known nodes that are not running, sorted by name."""
    names = set(live_names)
    return tuple(known_nodes[name] for name in sorted(known_nodes) if name not in names)


def decode_nodes(text: bytes) -> dict[str, NodeInfo]:
    """Decode the on-disk copy of the known nodes into records by node name. Raises `PeerError` if it is corrupt."""
    return {node.name: node for node in decode(text, list[NodeInfo])[:MAX_KNOWN_NODES]}
