"""The nodes that belong to the cluster, including those that do not run now. Pure.

The entry of a live node ends ten seconds after the node does (`garrison.coordination.presence`). This list keeps the node
until an operator dismisses it, so that searches, the map and the status can name a node that is down.

    bucket `known_nodes`, key: the node's name
    {"name": "m2", "address": "10.0.0.2", "type": "master", ..., "left_at": 1764093197.2}

The master writes the list. Every node reads it, and keeps a copy on its disk for a start without the engine.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.rpc import decode

MAX_KNOWN_NODES = 1_000
"""More nodes are not stored."""


def without_runtime_fields(node_info: NodeInfo) -> NodeInfo:
    """Return a live node without the members that change while it runs."""
    return NodeInfo(
        name=node_info.name,
        address=node_info.address,
        type=node_info.type,
        is_member=node_info.is_member,
        agent_port=node_info.agent_port,
        enroll_port=node_info.enroll_port,
        history_since=node_info.history_since,
        can_enroll=node_info.can_enroll,
        answers_checks=node_info.answers_checks,
        takes_udp=node_info.takes_udp,
    )


def find_changed_entries(
    known: Mapping[str, NodeInfo], node_infos: Iterable[NodeInfo], at: float
) -> list[NodeInfo]:
    """Return the entries that must be written, so that `known` agrees with the list of live nodes."""
    live = {node_info.name: without_runtime_fields(node_info) for node_info in node_infos}
    room = MAX_KNOWN_NODES - len(known)
    new = [node for name, node in live.items() if name not in known][: max(0, room)]
    updated = [node for name, node in live.items() if name in known and known[name] != node]
    left = [
        replace(node, left_at=at) for name, node in known.items() if name not in live and not node.left_at
    ]
    return [*new, *updated, *left]


def find_absent_nodes(known: Mapping[str, NodeInfo], live: Iterable[str]) -> tuple[NodeInfo, ...]:
    """Return the known nodes that do not run, by name."""
    names = set(live)
    return tuple(known[name] for name in sorted(known) if name not in names)


def decode_nodes(text: bytes) -> dict[str, NodeInfo]:
    """Return the entries of the copy on the disk by name; `PeerError` when one is damaged."""
    return {node.name: node for node in decode(text, list[NodeInfo])[:MAX_KNOWN_NODES]}
