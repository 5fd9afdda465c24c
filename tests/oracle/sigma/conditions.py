"""Compiles the condition of a Sigma rule into a predicate on event records. Pure.

Source: the Sigma specification 2.1, appendix "modifiers".
"""

from __future__ import annotations

import ipaddress
import operator
import re
from collections.abc import Callable
from typing import Final

from garrison.analysis.sigma import model
from tests.oracle.sigma.record import EDGE, SigmaRecord, normalize_field_name

_RE2_SPELLINGS: Final = {r"\z": r"\Z", "$": r"\Z", r"\s": r"[\t\n\f\r ]", r"\S": r"[^\t\n\f\r ]"}
_REGEX_TOKEN: Final = re.compile(r"\[\^?\]?(?:\\.|[^\]])*\]|\\.|\$")

RecordTest = Callable[[SigmaRecord], bool]
_ValueTest = Callable[[bytes], bool]

_RELATIONS: Final[dict[str, Callable[[float, float], bool]]] = {
    "lt": operator.lt,
    "lte": operator.le,
    "gt": operator.gt,
    "gte": operator.ge,
    "neq": operator.ne,
}
_EDGES: Final = {
    "equals": (EDGE, EDGE),
    "startswith": (EDGE, b""),
    "endswith": (b"", EDGE),
    "contains": (b"", b""),
}


def compile_formula(formula: model.Formula, is_negated: bool = False) -> RecordTest:
    """Compile a Sigma condition into a predicate on records."""
    if isinstance(formula, model.Conjunction):
        return _combine_predicates_with_and([compile_formula(part, is_negated) for part in formula.parts])
    if isinstance(formula, model.Disjunction):
        return _combine_predicates_with_or([compile_formula(part, is_negated) for part in formula.parts])
    if isinstance(formula, model.Negation):
        inner = compile_formula(formula.part, not is_negated)
        return lambda record: not inner(record)
    key = normalize_field_name(formula.field.encode())
    if isinstance(formula, model.ExistsTest) and is_negated:
        # A rule for empty user agents must not match every line of a log without user agents.
        return lambda record: record.has_value(key) or key in record.unlogged
    return _compile_field_predicate(key, formula)


def search_strings_for(text_condition: model.TextTest) -> list[bytes]:
    """Convert a Sigma text condition (equals, startswith, endswith, contains) to plain substrings.

    The condition holds exactly if one of them occurs in the field's `SigmaRecord.normalized_text`.
    """
    lists = (
        text_condition.equals,
        text_condition.startswith,
        text_condition.endswith,
        text_condition.contains,
    )
    return [
        before + text.encode().lower() + after
        for (before, after), texts in zip(_EDGES.values(), lists, strict=True)
        for text in texts
    ]


def _compile_field_predicate(field_key: bytes, field_condition: model.FieldTest) -> RecordTest:
    if isinstance(field_condition, model.TextTest):
        return _compile_substring_test(field_key, search_strings_for(field_condition))
    if isinstance(field_condition, model.ExistsTest):
        return lambda record: record.has_value(field_key)
    if isinstance(field_condition, model.RegexTest):
        return _build_any_field_value_predicate(field_key, _compile_regex_test(field_condition.pattern))
    if isinstance(field_condition, model.NetworkTest):
        return _build_any_field_value_predicate(field_key, _compile_cidr_predicate(field_condition.network))
    if isinstance(field_condition, model.NumberTest):
        return _build_any_field_value_predicate(field_key, _compile_numeric_comparison(field_condition))
    other = normalize_field_name(field_condition.other.encode())
    before, after = _EDGES[field_condition.relation]
    return lambda record: (
        record.has_value(other)
        and any(
            before + text + after in record.normalized_text(field_key)
            for text in record.normalized_text(other).split(EDGE)
            if text
        )
    )


def _combine_predicates_with_and(predicates: list[RecordTest]) -> RecordTest:
    def matches_all(record: SigmaRecord) -> bool:
        for part in predicates:  # noqa: SIM110 - a generator costs more than most parts
            if not part(record):
                return False
        return True

    return matches_all


def _combine_predicates_with_or(predicates: list[RecordTest]) -> RecordTest:
    def matches_any(record: SigmaRecord) -> bool:
        for part in predicates:  # noqa: SIM110 - a generator costs more than most parts
            if part(record):
                return True
        return False

    return matches_any


def _compile_substring_test(field_key: bytes, substrings: list[bytes]) -> RecordTest:
    def contains_any_substring(record: SigmaRecord) -> bool:
        text = record.normalized_text(field_key)
        for needle in substrings:  # noqa: SIM110 - a generator costs more than the searches
            if text.find(needle) >= 0:  # `in` takes twice the time for bytes
                return True
        return False

    return contains_any_substring


def _build_any_field_value_predicate(field_key: bytes, value_predicate: _ValueTest) -> RecordTest:
    return lambda record: any(map(value_predicate, record.get_field_values(field_key)))


def _compile_regex_test(pattern: str) -> _ValueTest:
    """Python's `re` runs the expression, so the syntax that RE2 reads differently is written anew."""
    compiled = re.compile(_REGEX_TOKEN.sub(lambda token: _RE2_SPELLINGS.get(token[0], token[0]), pattern))
    return lambda value: compiled.search(value.decode("utf-8", "replace")) is not None


def _compile_cidr_predicate(cidr: str) -> _ValueTest:
    network = ipaddress.ip_network(cidr)

    def is_in_network(value: bytes) -> bool:
        try:
            address = ipaddress.ip_address(value.decode("ascii"))
        except ValueError:
            return False
        mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
        return address in network or (mapped is not None and mapped in network)

    return is_in_network


def _compile_numeric_comparison(number_condition: model.NumberTest) -> _ValueTest:
    compare = _RELATIONS[number_condition.relation]

    def satisfies_comparison(value: bytes) -> bool:
        try:
            return compare(
                float(int(value, 16) if value.startswith(b"0x") else value), number_condition.number
            )
        except (ValueError, OverflowError):
            return False

    return satisfies_comparison
