"""Derives the roles of nodes from the list of live nodes and the holder of the lease. Pure.

A node that is configured as `master` is a candidate. The holder of the lease is the master, and every other node is a
worker.
Source: docs/protocol/manager-tools.md 1.1, 2.1 (order of the list).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from garrison.coordination.identity.node_info import NodeInfo


def get_current_role(node_name: str, lease_holder: str | None) -> str:
    """Return the node's current role: `master` if it holds the master lease, otherwise `worker`."""
    return "master" if node_name == lease_holder else "worker"


def sort_master_first(node_infos: Sequence[NodeInfo], lease_holder: str | None) -> list[NodeInfo]:
    """Sort nodes for display: the master first, then the workers in the order in which they joined."""
    return sorted(
        node_infos,
        key=lambda node_info: (node_info.name != lease_holder, node_info.joined_at, node_info.name),
    )


def find_master_address(
    node_infos: Sequence[NodeInfo], lease_holder: str | None, configured_addresses: Sequence[str]
) -> str:
    """Return the master's address; the first configured node when the master is unknown."""
    for node_info in node_infos:
        if node_info.name == lease_holder:
            return node_info.address
    return configured_addresses[0] if configured_addresses else "undefined"


def choose_successor(candidates: Sequence[str], drained: Collection[str]) -> str | None:
    """Choose a candidate that is not drained to become the next master after a step-down.

    If no candidate is drained, or all are, there is no preference and the result is None.

    A drained node is about to be stopped, so as master it would have to hand over again.
    """
    undrained = [name for name in candidates if name not in drained]
    return undrained[0] if undrained and len(undrained) < len(candidates) else None


def quorum_size(member_count: int) -> int:
    """Return how many cluster engine members must be up to accept writes: a majority of `member_count`."""
    return member_count // 2 + 1
