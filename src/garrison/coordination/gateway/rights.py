"""The rights of a restricted node: one table, and everything else is refused. Pure.

Such a node reads the registry and the shared files, keeps its own presence, reports the status and the host states of
its own agents, and answers calls.

It may send a few commands to other nodes. It cannot enroll agents by itself, change files or groups,
command agents of other nodes, or hold the lease.

Source: docs/decisions/013-issued-identities.md; docs/security.md T1, T9.
"""

from __future__ import annotations

import json

from garrison.coordination.escape import escape
from garrison.core import version

READABLE_BUCKETS = frozenset(
    {
        "agents",
        "manifest",
        "status",
        "nodes",
        "lease",
        "drains",
        "pushed",
        "members",
        "known_nodes",
        "identities",
    }
)
READABLE_FILES = frozenset({"shared"})
PUBLISHED = frozenset({"status.seen"})
ALERTS = "alerts.live"
"""The subject for a node's alerts while somebody listens, followed by the node's name."""

CALLABLE = frozenset(
    {"release", "own_health", "own_report", "clock", "enroll_for", "confirm_for", "default_group_for"}
)
"""Commands of other nodes that a worker needs for its own agents and for `cluster_control`."""


def may_read(bucket: str) -> bool:
    """True when a worker may read and watch the bucket."""
    return bucket in READABLE_BUCKETS


def may_publish(node: str, subject: str, data: bytes) -> bool:
    """True when the worker `node` may publish this: keepalives in its own name, and its own alerts."""
    if subject in PUBLISHED:
        return _read_json_field(data, "node") == node
    return subject == f"{ALERTS}.{escape(node)}"


def may_write(node: str, bucket: str, key: str, value: bytes) -> bool:
    """True when the worker `node` may write this entry: its own presence, or the status of an agent in its own name.

    The gateway then checks with `registry.statuses.claims` if the status can be true.
    """
    match bucket:
        case "nodes":
            return key == node and _read_json_field(value, "name") == node and _describes_a_worker(value)
        case "status":
            return _read_json_field(value, "node") == node and _read_json_field(value, "id") == key
    return False


def may_delete(node: str, bucket: str, key: str) -> bool:
    """True when the worker `node` may delete this entry."""
    return bucket == "nodes" and key == node


def _describes_a_worker(value: bytes) -> bool:
    """False for an entry that poses as a member or a candidate, or whose version would keep other nodes from joining."""
    protocol = _read_json_field(value, "protocol")
    return (
        _read_json_field(value, "is_member") is not True
        and _read_json_field(value, "type") in (None, "worker")
        and version.are_compatible(protocol if isinstance(protocol, int) else 1, version.NODE_PROTOCOL)
    )


def _read_json_field(value: bytes, name: str) -> object:
    try:
        values = json.loads(value)
    except (ValueError, RecursionError):
        return None
    return values.get(name) if isinstance(values, dict) else None
