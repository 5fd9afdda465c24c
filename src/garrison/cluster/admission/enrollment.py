"""Suspends enrollment on all nodes while the cluster engine lacks data that a node keeps.

New agents would otherwise get the ids of lost ones, or enroll with a password or by rules that were replaced.
"""

from __future__ import annotations

from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.presence import Presence
from garrison.filesync.sync import SharedFiles
from garrison.registry.store import Registry


def announce_kept_data(
    presence: Presence, registry: Registry, shared: SharedFiles, *, has_newer_settings: bool
) -> None:
    """Tell the other nodes which data this node has and the cluster engine lacks."""
    has_newer_agents = registry.sync.get_table_origin().fork is not None
    presence.update_node_info(
        kept_agents=registry.count_agents_needing_recovery(),
        has_newer_data=has_newer_agents or shared.planner.has_newer_files or has_newer_settings,
    )


def find_enrollment_block_reason(
    presence: Presence, restricted_nodes: RestrictedNodeStore, registry: Registry
) -> str:
    """Return the reason why no agent may enroll now, or an empty string.

    Restricted workers are ignored, because a compromised worker could otherwise block all enrollment.
    """
    remedy = "run garrison cluster recover"
    for node in presence.list_live_nodes():
        if restricted_nodes.list_node_identities(node.name):
            continue
        if node.kept_agents > registry.count():
            return f"{node.name} keeps {node.kept_agents} agents that the cluster engine lost: {remedy}"
        if node.has_newer_data:
            return f"{node.name} has newer data than the cluster engine: {remedy}"
    return ""
