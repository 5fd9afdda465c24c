"""Terms of the masters as bars, with one time line for each node. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

WIDTH = 1000.0


@dataclass(frozen=True, slots=True, kw_only=True)
class TermSpan:
    """The visible part of one term. `x` and `width` are parts of `WIDTH`."""

    x: float
    width: float
    term: Mapping[str, Any]


def build_term_spans(
    terms: Sequence[Mapping[str, Any]], begin: float, end: float
) -> dict[str, list[TermSpan]]:
    """Return the terms of each node between two moments. `terms` begin with the newest."""
    spans_by_node: dict[str, list[TermSpan]] = {}
    until = end
    for term in terms:
        since = min(term["since"], until)
        if until > begin and until > since:
            first = max(since, begin)
            span = TermSpan(
                x=WIDTH * (first - begin) / (end - begin),
                width=max(2.0, WIDTH * (until - first) / (end - begin)),
                term=term,
            )
            spans_by_node.setdefault(term["node"], []).append(span)
        until = since
    return dict(sorted(spans_by_node.items()))
