"""Lays out the periods (terms) in which each node was master as bars on a timeline. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

WIDTH = 1000.0


@dataclass(frozen=True, slots=True, kw_only=True)
class TermSpan:
    """The bar for the visible part of one master term. `x` and `width` are on a scale from 0 to `WIDTH`."""

    x: float
    width: float
    term: Mapping[str, Any]


def build_master_timeline_bars(
    master_terms: Sequence[Mapping[str, Any]], start_time: float, end_time: float
) -> dict[str, list[TermSpan]]:
    """Return timeline bars, grouped by node, that show when each node was the master between `start_time` and
    `end_time`.

    `master_terms` must be sorted newest first.
    """
    spans_by_node: dict[str, list[TermSpan]] = {}
    until = end_time
    for term in master_terms:
        since = min(term["since"], until)
        if until > start_time and until > since:
            first = max(since, start_time)
            span = TermSpan(
                x=WIDTH * (first - start_time) / (end_time - start_time),
                width=max(2.0, WIDTH * (until - first) / (end_time - start_time)),
                term=term,
            )
            spans_by_node.setdefault(term["node"], []).append(span)
        until = since
    return dict(sorted(spans_by_node.items()))
