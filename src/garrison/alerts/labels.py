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
"""Pairs of dotted name and text."""


MAX_CACHED_LENGTH = 2_048
"""Longer label texts are not cached."""


def labels_of_keepalive(text: str, *, shows_hidden: bool = False) -> Labels | None:
    """Return the visible labels of the lines `text`; None without labels, empty when all are hidden."""
    read = _known_labels if len(text) <= MAX_CACHED_LENGTH else _decode_labels
    return read(text, shows_hidden)


def _decode_labels(text: str, shows_hidden: bool) -> Labels | None:
    labels = []
    for line in text.splitlines():
        is_hidden = line.startswith('!"')
        key, quote, value = line.removeprefix("!").removeprefix('"').partition('":')
        if quote and line.startswith(('"', '!"')):
            labels.append((key, value, is_hidden))
    return visible_labels(labels, shows_hidden=shows_hidden)


def visible_labels(labels: Iterable[tuple[str, str, bool]], *, shows_hidden: bool) -> Labels | None:
    """Return the visible ones of (name, text, is_hidden); None without labels. Names with `_` in front are internal."""
    own = [label for label in labels if not label[0].startswith("_")]
    if not own:
        return None
    return tuple((key, value) for key, value, is_hidden in own if shows_hidden or not is_hidden)


_known_labels = lru_cache(maxsize=4_096)(_decode_labels)
