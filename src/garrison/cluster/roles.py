"""Derives the roles of nodes from the list of live nodes and the holder of the lease. Pure.

A node that is configured as `master` is a candidate. The holder of the lease is the master, and every other node is a
worker.
Source: docs/protocol/manager-tools.md 1.1, 2.1 (order of the list).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from garrison.coordination.identity.node_info import NodeInfo


def effective_type(name: str, holder: str | None) -> str:
    """Return `master` for the holder of the lease, and `worker` for every other node."""
    return "master" if name == holder else "worker"


def in_listing_order(node_infos: Sequence[NodeInfo], holder: str | None) -> list[NodeInfo]:
    """Return the master first, then the workers in the order in which they joined."""
    return sorted(
        node_infos, key=lambda node_info: (node_info.name != holder, node_info.joined_at, node_info.name)
    )


def master_address(node_infos: Sequence[NodeInfo], holder: str | None, configured: Sequence[str]) -> str:
    """Return the master's address; the first configured node when the master is unknown."""
    for node_info in node_infos:
        if node_info.name == holder:
            return node_info.address
    return configured[0] if configured else "undefined"


def choose_successor(candidates: Sequence[str], drained: Collection[str]) -> str | None:
    """Return the candidate that shall become master after a step-down; None when any candidate may.

    A drained node is about to be stopped, so as master it would have to hand over again.
    """
    free = [name for name in candidates if name not in drained]
    return free[0] if free and len(free) < len(candidates) else None


def quorum(members: int) -> int:
    """Return how many of `members` engine members must be up for writes."""
    return members // 2 + 1
