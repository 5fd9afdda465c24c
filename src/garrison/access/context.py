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
            and all(is_rule(each, depth + 1) for each in inner)
        )
    if word == "NOT":
        return is_rule(inner, depth + 1)
    is_look = word in LOOKS and isinstance(inner, dict) and bool(inner) and _size(inner) <= MAX_NODES
    return is_look and all(_is_pattern_good(text) for text in _texts(inner))


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _texts(inner)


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


def _size(value: Any) -> int:
    """The number of nested values; MAX_NODES + 1 when `value` is deeper or larger than allowed."""
    count, stack = 0, [(value, 0)]
    while stack:
        each, depth = stack.pop()
        count += 1
        if count > MAX_NODES or depth > MAX_DEPTH:
            return MAX_NODES + 1
        if isinstance(each, dict):
            stack += [(inner, depth + 1) for inner in each.values()]
        elif isinstance(each, list):
            stack += [(inner, depth + 1) for inner in each]
    return count


def is_context(context: Any) -> bool:
    """True for an object that is not too deep and not too large."""
    return isinstance(context, dict) and _size(context) <= MAX_NODES


def holds(rule: dict[str, Any], context: dict[str, Any]) -> bool:
    """True when the rule matches the context. Both must have passed `is_rule` and `is_context`."""
    ((word, inner),) = rule.items()
    match word:
        case "AND":
            return all(holds(each, context) for each in inner)
        case "OR":
            return any(holds(each, context) for each in inner)
        case "NOT":
            return not holds(inner, context)
        case "MATCH" | "MATCH$":
            return _fits(inner, context, is_whole=word.endswith("$"))
    return all(_found(name, wanted, context, is_whole=word.endswith("$")) for name, wanted in inner.items())


def _found(name: str, wanted: Any, context: Any, *, is_whole: bool) -> bool:
    return any(name in place and _fits(wanted, place[name], is_whole=is_whole) for place in _objects(context))


def _objects(value: Any) -> Iterator[dict[str, Any]]:
    if isinstance(value, dict):
        yield value
        for inner in value.values():
            yield from _objects(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from _objects(inner)


def _fits(wanted: Any, found: Any, *, is_whole: bool) -> bool:
    if isinstance(wanted, dict):
        return isinstance(found, dict) and all(
            name in found and _fits(inner, found[name], is_whole=is_whole) for name, inner in wanted.items()
        )
    if isinstance(wanted, list):
        if not isinstance(found, list) or (is_whole and len(wanted) != len(found)):
            return False
        return all(any(_fits(each, one, is_whole=is_whole) for one in found) for each in wanted)
    if isinstance(found, list):
        return not is_whole and any(_fits(wanted, one, is_whole=is_whole) for one in found)
    if isinstance(wanted, str) and isinstance(found, str) and _is_pattern(wanted):
        return re2.match(wanted[2:-1], found) is not None
    return type(wanted) is type(found) and bool(wanted == found)


def digest_of(context: dict[str, Any]) -> str:
    """The digest of a context in a token: BLAKE2b of 16 bytes in hex."""
    text = json.dumps(context, sort_keys=True, separators=(",", ":")).encode("utf-8", "surrogatepass")
    return hashlib.blake2b(text, digest_size=16).hexdigest()
