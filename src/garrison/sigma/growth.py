"""Refuses a small Sigma file that would become a huge program, before pySigma expands it. Pure.

An alias, a modifier such as `windash`, a template (`action`) and a condition can each repeat values. The size is an
upper estimate from the YAML nodes, so nothing is expanded here.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator

import yaml

from garrison.sigma.formula import NotExpressible

MAX_EXPANDED_BYTES = 8 << 20
"""The estimated size of one file's rules with all repetitions. A larger file is refused with the line."""
NODE_BYTES = 16
"""Each value counts this much beside its text, because an empty one costs work too."""

_GROWTH = {"windash": 125, "base64offset": 4, "base64": 2, "wide": 2, "utf16": 2, "utf16be": 2}
"""The factor of each modifier. pySigma gives each of up to three dashes five forms."""
_OPERATORS = frozenset(("and", "or", "not", "of", "all", "any", "1"))


def require_limited_growth(documents: Iterable[yaml.Node]) -> None:
    """Raise `NotExpressible` with a line if the documents of one file grow beyond MAX_EXPANDED_BYTES."""
    total = template = previous = 0
    uses = 1  # the highest so far, because a template may bring the condition
    for document in documents:
        size, conditions = 0, []
        for key, node, factor in _iter_nodes(document, "", 1):
            text = node.value if isinstance(node, yaml.ScalarNode) else ""
            size += (NODE_BYTES + len(text)) * factor
            _require_room(total + size, node)
            if key == "condition":
                conditions.append(text)
        uses = max(uses, _count_selection_uses(" ".join(conditions)))
        members = document.value if isinstance(document, yaml.MappingNode) else ()
        action = next((value.value for name, value in members if name.value == "action"), None)
        if action == "global":
            template = previous = size
        else:
            previous = size + (previous if action in ("repeat", "reset") else template)
        total += previous * uses
        _require_room(total, document)


def _iter_nodes(node: yaml.Node, key: str, factor: int) -> Iterator[tuple[str, yaml.Node, int]]:
    """Yield each node once for each alias, with its nearest key and the factor of the modifiers above it."""
    yield key, node, factor
    if isinstance(node, yaml.SequenceNode):
        for item in node.value:
            yield from _iter_nodes(item, key, factor)
    elif isinstance(node, yaml.MappingNode):
        for name, value in node.value:
            yield from _iter_nodes(name, "", factor)
            value_key, value_factor = name.value if isinstance(name, yaml.ScalarNode) else "", factor
            for modifier in value_key.split("|")[1:]:
                value_factor = min(value_factor * _GROWTH.get(modifier, 1), MAX_EXPANDED_BYTES)
            yield from _iter_nodes(value, value_key, value_factor)


def _count_selection_uses(condition: str) -> int:
    """Return how often a condition may name one selection. Each pattern may name any of them."""
    words = Counter(word for word in re.findall(r"[\w*-]+", condition) if word not in _OPERATORS)
    patterns = [word for word in words if "*" in word or word == "them"]
    return sum(map(words.pop, patterns)) + max(words.values(), default=0)


def _require_room(size: int, node: yaml.Node) -> None:
    if size > MAX_EXPANDED_BYTES:
        raise NotExpressible(
            f"line {node.start_mark.line + 1}: aliases, modifiers, templates or conditions may expand the file "
            f"beyond {MAX_EXPANDED_BYTES >> 20} MiB; repeat less, or split the file"
        )
