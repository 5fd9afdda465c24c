"""Compiles the formula of a Sigma rule into a test of records. Pure.

Texts are searched as plain bytes and expressions by RE2, so the time grows linearly with the length of a field.
Source: the Sigma specification 2.1, appendix "modifiers".
"""

from __future__ import annotations

import ipaddress
import operator
from collections.abc import Callable
from typing import Final

from garrison.analysis.patterns.linear import compile_utf8_finder
from garrison.analysis.sigma import model
from garrison.analysis.sigma.record import EDGE, SigmaRecord, field_key

MAX_DEPTH: Final = 60
"""Nested conditions."""
TOO_DEEP: Final = "the condition has too many nested levels"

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


def compile_formula(formula: model.Formula, depth: int = 0, is_negated: bool = False) -> RecordTest:
    """Return the test of a formula. Raises `ValueError` for an invalid expression or network, and for deep nesting."""
    if depth > MAX_DEPTH:
        raise ValueError(TOO_DEEP)
    if isinstance(formula, model.Conjunction):
        return _all_of([compile_formula(part, depth + 1, is_negated) for part in formula.parts])
    if isinstance(formula, model.Disjunction):
        return _any_of([compile_formula(part, depth + 1, is_negated) for part in formula.parts])
    if isinstance(formula, model.Negation):
        inner = compile_formula(formula.part, depth + 1, not is_negated)
        return lambda record: not inner(record)
    key = field_key(formula.field.encode())
    if isinstance(formula, model.ExistsTest) and is_negated:
        # A rule for empty user agents must not match every line of a log without user agents.
        return lambda record: bool(record.folded(key)) or key in record.unlogged
    return _field_test(key, formula)


def needles_of(test: model.TextTest) -> list[bytes]:
    """Return the texts of which one occurs in `SigmaRecord.folded` exactly if the test holds."""
    lists = (test.equals, test.startswith, test.endswith, test.contains)
    return [
        before + text.encode().lower() + after
        for (before, after), texts in zip(_EDGES.values(), lists, strict=True)
        for text in texts
    ]


def _field_test(key: bytes, test: model.FieldTest) -> RecordTest:
    if isinstance(test, model.TextTest):
        return _has_needle(key, needles_of(test))
    if isinstance(test, model.ExistsTest):
        return _has_needle(key, [EDGE])
    if isinstance(test, model.RegexTest):
        return _any_value(key, _compile_regex_test(test.pattern))
    if isinstance(test, model.NetworkTest):
        return _any_value(key, _compile_network_test(test.network))
    if isinstance(test, model.NumberTest):
        return _any_value(key, _compile_comparison(test))
    other = field_key(test.other.encode())
    before, after = _EDGES[test.relation]
    return lambda record: any(
        before + text + after in record.folded(key) for text in record.folded(other).split(EDGE) if text
    )


def _all_of(parts: list[RecordTest]) -> RecordTest:
    def test(record: SigmaRecord) -> bool:
        for part in parts:  # noqa: SIM110 - a generator costs more than most parts
            if not part(record):
                return False
        return True

    return test


def _any_of(parts: list[RecordTest]) -> RecordTest:
    def test(record: SigmaRecord) -> bool:
        for part in parts:  # noqa: SIM110 - a generator costs more than most parts
            if part(record):
                return True
        return False

    return test


def _has_needle(key: bytes, needles: list[bytes]) -> RecordTest:
    def test(record: SigmaRecord) -> bool:
        text = record.folded(key)
        for needle in needles:  # noqa: SIM110 - a generator costs more than the searches
            if text.find(needle) >= 0:  # `in` takes twice the time for bytes
                return True
        return False

    return test


def _any_value(key: bytes, holds: _ValueTest) -> RecordTest:
    return lambda record: any(map(holds, record.texts(key)))


def _compile_regex_test(pattern: str) -> _ValueTest:
    find = compile_utf8_finder(pattern.encode())
    if find is None:
        raise ValueError(f"the expression {pattern[:60]!r} is invalid or too large for RE2")
    return lambda value: find(_as_utf8(value)) >= 0


def _as_utf8(value: bytes) -> bytes:
    """Replace invalid bytes, because `.` would not match them."""
    return value if value.isascii() else value.decode("utf-8", "replace").encode()


def _compile_network_test(text: str) -> _ValueTest:
    network = ipaddress.ip_network(text)

    def holds(value: bytes) -> bool:
        try:
            address = ipaddress.ip_address(value.decode("ascii"))
        except ValueError:
            return False
        mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
        return address in network or (mapped is not None and mapped in network)

    return holds


def _compile_comparison(test: model.NumberTest) -> _ValueTest:
    compare = _RELATIONS[test.relation]

    def holds(value: bytes) -> bool:
        try:
            return compare(float(int(value, 16) if value.startswith(b"0x") else value), test.number)
        except (ValueError, OverflowError):
            return False

    return holds
