"""Matches the entries of `<nodes>` with the nodes that run as engine members. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from garrison.cluster.status.health import MemberView
from garrison.coordination.identity.node_info import NodeInfo


def member_views(
    entries: Sequence[str], live: Sequence[NodeInfo], absent: Sequence[NodeInfo], lags: Mapping[str, int]
) -> tuple[MemberView, ...]:
    """Return one view for each entry. `lags` has each node that the engine counts; -1 for one that is away.

    A member announces the entry of its own list, and this node may spell it differently: a name instead of an address,
    or the address of a router. So a member under an unlisted address takes the place of an entry that no member has.
    """
    members = [node for node in (*live, *absent) if node.is_member]
    listed = {node.address: node for node in reversed(members)}
    others = iter(
        node for node in members if node.address not in entries and (len(entries) == 1 or node.name in lags)
    )
    views = []
    for entry in entries:
        node = listed.get(entry) or next(others, None)
        if node is None:
            views.append(MemberView(address=entry, is_up=False))
            continue
        lag = lags.get(node.name)
        is_up = node in live and (lag or 0) >= 0
        views.append(MemberView(address=node.address, node=node.name, is_up=is_up, lag=lag))
    return tuple(views)
