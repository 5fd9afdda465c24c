"""Decides where a store continues in the log, and whether it needs the copy of another node. Pure.

Each store counts the batches that it has ever applied. With the entries that the log still has for it, all healthy
stores reach the same count. A store that cannot reach another's count has missed something, and copies that store. This
one rule covers a new node, a long absence, a damaged file, a restored backup, and an engine that lost its data.
"""

from __future__ import annotations

from collections.abc import Mapping

from garrison.coordination.nats.log_store import LogSpan
from garrison.hosts.store.batch import LogPosition


def continues(position: LogPosition, span: LogSpan) -> bool:
    """Return True when the log has all entries after the position."""
    return position.log == span.id and position.sequence >= span.first - 1


def next_sequence(position: LogPosition, span: LogSpan) -> int:
    """Return the next entry that a store can apply."""
    return position.sequence + 1 if continues(position, span) else span.first


def better_nodes(own: LogPosition, others: Mapping[str, LogPosition], span: LogSpan) -> list[str]:
    """Return the nodes whose stores will be more complete than this one, the best first."""

    def reach(position: LogPosition) -> int:
        return position.batches - next_sequence(position, span)

    better = [name for name, position in others.items() if reach(position) > reach(own)]
    return sorted(better, key=lambda name: (-reach(others[name]), -others[name].moment))
