"""Security rules, which decide the roles for an authorization context. Pure.

    {"AND": [r, ...]}  {"OR": [r, ...]}  {"NOT": r}
    {"MATCH": {...}}   the members at the context's top level are equal
    {"FIND": {...}}    the same at any depth
    {"MATCH$": {...}}, {"FIND$": {...}}   the same; lists must be equal as a whole rather than contained

Text that begins with `r'` and ends with `'` is a pattern, which must match from the text's beginning. The regex engine
takes linear time, so that no pattern can block the node. Source: docs/protocol/http-api.md 1.3, 2.9.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator
from typing import Any

import re2

MAX_DEPTH = 12
"""Nesting of an authorization context."""

MAX_NODES = 2000
"""Values of an authorization context."""

LOOKS = {"MATCH", "MATCH$", "FIND", "FIND$"}


def is_rule(rule: Any, depth: int = 0) -> bool:
    """True for a valid rule that is not too deep and not too large."""
    if not isinstance(rule, dict) or len(rule) != 1 or depth > MAX_DEPTH:
        return False
    ((word, inner),) = rule.items()
    if word in ("AND", "OR"):
        return (
            isinstance(inner, list)
            and 0 < len(inner) <= 100
            and all(is_rule(operand, depth + 1) for operand in inner)
        )
    if word == "NOT":
        return is_rule(inner, depth + 1)
    is_look = word in LOOKS and isinstance(inner, dict) and bool(inner) and _count_nodes(inner) <= MAX_NODES
    return is_look and all(_is_pattern_good(text) for text in _iter_strings(inner))


def _iter_strings(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _iter_strings(inner)


def _is_pattern(text: str) -> bool:
    return len(text) > 2 and text.startswith("r'") and text.endswith("'")


def _is_pattern_good(text: str) -> bool:
    """True for plain text, and for a pattern that compiles."""
    if not _is_pattern(text):
        return True
    try:
        re2.compile(text[2:-1])
    except re2.error:
        return False
    return True


def _count_nodes(value: Any) -> int:
    """The number of nested values; MAX_NODES + 1 when `value` is deeper or larger than allowed."""
    count, stack = 0, [(value, 0)]
    while stack:
        node, depth = stack.pop()
        count += 1
        if count > MAX_NODES or depth > MAX_DEPTH:
            return MAX_NODES + 1
        if isinstance(node, dict):
            stack += [(inner, depth + 1) for inner in node.values()]
        elif isinstance(node, list):
            stack += [(inner, depth + 1) for inner in node]
    return count


def is_context(context: Any) -> bool:
    """True for an object that is not too deep and not too large."""
    return isinstance(context, dict) and _count_nodes(context) <= MAX_NODES


def rule_matches(rule: dict[str, Any], context: dict[str, Any]) -> bool:
    """True when the rule matches the context. Both must have passed `is_rule` and `is_context`."""
    ((word, inner),) = rule.items()
    match word:
        case "AND":
            return all(rule_matches(operand, context) for operand in inner)
        case "OR":
            return any(rule_matches(operand, context) for operand in inner)
        case "NOT":
            return not rule_matches(inner, context)
        case "MATCH" | "MATCH$":
            return _value_matches(inner, context, is_whole=word.endswith("$"))
    return all(
        _contains_member(name, wanted, context, is_whole=word.endswith("$")) for name, wanted in inner.items()
    )


def _contains_member(name: str, wanted: Any, context: Any, *, is_whole: bool) -> bool:
    return any(
        name in place and _value_matches(wanted, place[name], is_whole=is_whole)
        for place in _iter_objects(context)
    )


def _iter_objects(value: Any) -> Iterator[dict[str, Any]]:
    if isinstance(value, dict):
        yield value
        for inner in value.values():
            yield from _iter_objects(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from _iter_objects(inner)


def _value_matches(wanted: Any, found: Any, *, is_whole: bool) -> bool:
    if isinstance(wanted, dict):
        return isinstance(found, dict) and all(
            name in found and _value_matches(inner, found[name], is_whole=is_whole)
            for name, inner in wanted.items()
        )
    if isinstance(wanted, list):
        if not isinstance(found, list) or (is_whole and len(wanted) != len(found)):
            return False
        return all(
            any(_value_matches(wanted_element, one, is_whole=is_whole) for one in found)
            for wanted_element in wanted
        )
    if isinstance(found, list):
        return not is_whole and any(_value_matches(wanted, one, is_whole=is_whole) for one in found)
    if isinstance(wanted, str) and isinstance(found, str) and _is_pattern(wanted):
        return re2.match(wanted[2:-1], found) is not None
    return type(wanted) is type(found) and bool(wanted == found)


def digest_of(context: dict[str, Any]) -> str:
    """The digest of a context in a token: BLAKE2b of 16 bytes in hex."""
    text = json.dumps(context, sort_keys=True, separators=(",", ":")).encode("utf-8", "surrogatepass")
    return hashlib.blake2b(text, digest_size=16).hexdigest()
