"""The nodes that belong to the cluster, including those that do not run now. Pure.

The entry of a live node ends ten seconds after the node does (`garrison.fabric.presence_store`). This list keeps the node
until an operator dismisses it, so that searches, the map and the status can name a node that is down.

    bucket `known_nodes`, key: the node's name
    {"name": "m2", "address": "10.0.0.2", "type": "master", ..., "left_at": 1764093197.2}

The master writes the list. Every node reads it, and keeps a copy on its disk for a start without the engine.
"""

from __future__ import annotations

import json
import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, fields, replace
from typing import Any, Protocol

from garrison.ground.errors import PeerError

MAX_KNOWN_NODES = 1_000
"""More nodes are not stored. Halved, the limit is still far above the largest cluster; doubled, the list can be
longer."""

MAX_TEXT = 256
"""Characters of a text. Halved, long host names are refused; doubled, a faulty entry can be longer."""


class RememberedNode(Protocol):
    """The members of a live node's entry that are stored."""

    @property
    def name(self) -> str: ...

    @property
    def address(self) -> str: ...

    @property
    def type(self) -> str: ...

    @property
    def is_member(self) -> bool: ...

    @property
    def agent_port(self) -> int: ...

    @property
    def enroll_port(self) -> int: ...

    @property
    def can_enroll(self) -> bool: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class KnownNode:
    """A node as its last entry described it. `left_at` is when that entry ended, seconds since 1970; 0 while the node
    runs."""

    name: str
    address: str
    type: str = "worker"
    is_member: bool = False
    agent_port: int = 1514
    enroll_port: int = 1515
    can_enroll: bool = True
    left_at: float = 0.0


def known_of(node_info: RememberedNode) -> KnownNode:
    """Return the stored form of a live node."""
    return KnownNode(
        name=node_info.name,
        address=node_info.address,
        type=node_info.type,
        is_member=node_info.is_member,
        agent_port=node_info.agent_port,
        enroll_port=node_info.enroll_port,
        can_enroll=node_info.can_enroll,
    )


def changed(
    known: Mapping[str, KnownNode], node_infos: Iterable[RememberedNode], at: float
) -> list[KnownNode]:
    """Return the entries that must be written, so that `known` agrees with the list of live nodes."""
    live = {node_info.name: known_of(node_info) for node_info in node_infos}
    room = MAX_KNOWN_NODES - len(known)
    new = [node for name, node in live.items() if name not in known][: max(0, room)]
    updated = [node for name, node in live.items() if name in known and known[name] != node]
    left = [
        replace(node, left_at=at) for name, node in known.items() if name not in live and not node.left_at
    ]
    return [*new, *updated, *left]


def absent(known: Mapping[str, KnownNode], live: Iterable[str]) -> tuple[KnownNode, ...]:
    """Return the known nodes that do not run, by name."""
    names = set(live)
    return tuple(known[name] for name in sorted(known) if name not in names)


def encode_node(node: KnownNode) -> bytes:
    """Return the value of the entry."""
    return json.dumps(asdict(node), separators=(",", ":")).encode()


def decode_node(text: bytes) -> KnownNode:
    """Return the node; `PeerError` for anything else. Unknown members are ignored."""
    try:
        return _node_of(json.loads(text))
    except (ValueError, RecursionError) as error:
        raise PeerError("an entry of known nodes is not JSON") from error


def encode_nodes(nodes: Sequence[KnownNode]) -> bytes:
    """Return the copy for the disk: a list of all entries."""
    return json.dumps([asdict(node) for node in nodes], separators=(",", ":")).encode()


def decode_nodes(text: bytes) -> dict[str, KnownNode]:
    """Return the entries of the copy by name; `PeerError` when one is damaged."""
    try:
        values = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise PeerError("the list of known nodes is not JSON") from error
    if not isinstance(values, list):
        raise PeerError("the list of known nodes is not a list")
    nodes = [_node_of(each) for each in values[:MAX_KNOWN_NODES]]
    return {node.name: node for node in nodes}


_TYPES: dict[str, type] = {"is_member": bool, "can_enroll": bool, "agent_port": int, "enroll_port": int}


def _node_of(values: Any) -> KnownNode:
    if not isinstance(values, dict):
        raise PeerError("an entry of known nodes is not an object")
    found = {field.name: values[field.name] for field in fields(KnownNode) if field.name in values}
    for name, value in found.items():
        if name == "left_at":
            is_right = type(value) in (int, float) and math.isfinite(value) and value >= 0
        else:
            is_right = type(value) is _TYPES.get(name, str) and len(str(value)) <= MAX_TEXT
        if not is_right:
            raise PeerError(f"an entry of known nodes with a member '{name}' of another type")
    if not found.get("name") or "address" not in found:
        raise PeerError("an entry of known nodes without a name or an address")
    return KnownNode(**found)
