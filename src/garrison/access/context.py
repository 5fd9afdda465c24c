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
"""Maximum nesting depth of an authorization context or a security rule."""

MAX_NODES = 2000
"""Maximum number of JSON values in an authorization context."""

MATCH_OPERATORS = {"MATCH", "MATCH$", "FIND", "FIND$"}


def is_valid_rule(rule: Any, depth: int = 0) -> bool:
    """Return True if the security rule is well-formed and within the limits for depth and size."""
    if not isinstance(rule, dict) or len(rule) != 1 or depth > MAX_DEPTH:
        return False
    ((operator, inner),) = rule.items()
    if operator in ("AND", "OR"):
        return (
            isinstance(inner, list)
            and 0 < len(inner) <= 100
            and all(is_valid_rule(operand, depth + 1) for operand in inner)
        )
    if operator == "NOT":
        return is_valid_rule(inner, depth + 1)
    is_match_rule = (
        operator in MATCH_OPERATORS
        and isinstance(inner, dict)
        and bool(inner)
        and _count_nested_json_values(inner) <= MAX_NODES
    )
    return is_match_rule and all(_is_plain_or_valid_regex(text) for text in _iter_nested_strings(inner))


def _iter_nested_strings(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _iter_nested_strings(inner)


def _is_regex_literal(text: str) -> bool:
    return len(text) > 2 and text.startswith("r'") and text.endswith("'")


def _is_plain_or_valid_regex(text: str) -> bool:
    """Return True if the text is plain, or is an `r'...'` regex that compiles."""
    if not _is_regex_literal(text):
        return True
    try:
        re2.compile(text[2:-1])
    except re2.error:
        return False
    return True


def _count_nested_json_values(value: Any) -> int:
    """Count the JSON values nested in `value`. Returns MAX_NODES + 1 if it is deeper or larger than allowed."""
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


def is_valid_context(context: Any) -> bool:
    """Return True if the authorization context is a JSON object within the limits for depth and size."""
    return isinstance(context, dict) and _count_nested_json_values(context) <= MAX_NODES


def rule_matches(rule: dict[str, Any], context: dict[str, Any]) -> bool:
    """Return True if the security rule matches the authorization context.

    Both must have passed `is_valid_rule` and `is_valid_context`.
    """
    ((operator, inner),) = rule.items()
    match operator:
        case "AND":
            return all(rule_matches(operand, context) for operand in inner)
        case "OR":
            return any(rule_matches(operand, context) for operand in inner)
        case "NOT":
            return not rule_matches(inner, context)
        case "MATCH" | "MATCH$":
            return _context_value_matches(inner, context, is_strict=operator.endswith("$"))
    return all(
        _has_matching_field_at_any_depth(name, expected, context, is_strict=operator.endswith("$"))
        for name, expected in inner.items()
    )


def _has_matching_field_at_any_depth(
    field_name: str, expected: Any, context: Any, *, is_strict: bool
) -> bool:
    return any(
        field_name in place and _context_value_matches(expected, place[field_name], is_strict=is_strict)
        for place in _iter_nested_json_objects(context)
    )


def _iter_nested_json_objects(value: Any) -> Iterator[dict[str, Any]]:
    if isinstance(value, dict):
        yield value
        for inner in value.values():
            yield from _iter_nested_json_objects(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from _iter_nested_json_objects(inner)


def _context_value_matches(expected: Any, actual: Any, *, is_strict: bool) -> bool:
    if isinstance(expected, dict):
        return isinstance(actual, dict) and all(
            name in actual and _context_value_matches(inner, actual[name], is_strict=is_strict)
            for name, inner in expected.items()
        )
    if isinstance(expected, list):
        if not isinstance(actual, list) or (is_strict and len(expected) != len(actual)):
            return False
        return all(
            any(_context_value_matches(expected_element, one, is_strict=is_strict) for one in actual)
            for expected_element in expected
        )
    if isinstance(actual, list):
        return not is_strict and any(
            _context_value_matches(expected, one, is_strict=is_strict) for one in actual
        )
    if isinstance(expected, str) and isinstance(actual, str) and _is_regex_literal(expected):
        return re2.match(expected[2:-1], actual) is not None
    return type(expected) is type(actual) and bool(expected == actual)


def hash_authorization_context(context: dict[str, Any]) -> str:
    """Return the hash of an authorization context as tokens carry it: 16 bytes of BLAKE2b, in hex."""
    text = json.dumps(context, sort_keys=True, separators=(",", ":")).encode("utf-8", "surrogatepass")
    return hashlib.blake2b(text, digest_size=16).hexdigest()
