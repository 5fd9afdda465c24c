"""The labels of agents in alerts. Pure.

    "env.tier":prod         shown
    !"owner":ana            hidden: shown only with `analysisd.show_hidden_labels=1`
    #"_agent_ip":10.0.0.5   internal: never shown

The lines come from an agent's keepalive; the manager's own labels come from its configuration.
Source: docs/protocol/agent-channel.md 5; docs/protocol/alerts.md 2.3.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache

Labels = tuple[tuple[str, str], ...]
"""An agent's labels, as pairs of dotted name and value."""


MAX_CACHED_LENGTH = 2_048
"""The parsed labels of a keepalive are cached only if its label text is at most this long."""


def parse_keepalive_labels(text: str, *, include_hidden: bool = False) -> Labels | None:
    """Parse the label lines of an agent's keepalive and return the visible labels.

    Returns None if there are no labels, and an empty tuple if all are hidden.
    """
    read = _decode_labels_cached if len(text) <= MAX_CACHED_LENGTH else _decode_labels
    return read(text, include_hidden)


def _decode_labels(text: str, include_hidden: bool) -> Labels | None:
    labels = []
    for line in text.splitlines():
        is_hidden = line.startswith('!"')
        key, quote, value = line.removeprefix("!").removeprefix('"').partition('":')
        if quote and line.startswith(('"', '!"')):
            labels.append((key, value, is_hidden))
    return filter_visible_labels(labels, include_hidden=include_hidden)


def filter_visible_labels(labels: Iterable[tuple[str, str, bool]], *, include_hidden: bool) -> Labels | None:
    """Return the agent labels that alerts show, as (name, value) pairs.

    The input has (name, value, is_hidden) triples.

    Labels whose name starts with `_` are internal and never shown. Returns None if all labels are internal.
    """
    public_labels = [label for label in labels if not label[0].startswith("_")]
    if not public_labels:
        return None
    return tuple((key, value) for key, value, is_hidden in public_labels if include_hidden or not is_hidden)


_decode_labels_cached = lru_cache(maxsize=4_096)(_decode_labels)
