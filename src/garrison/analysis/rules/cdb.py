"""CDB lists of keys and values, and the lookups of rules. Pure.

    key:value            "key with : in it":"value"        the first of equal keys counts

Source: docs/protocol/rules.md 6.1, 6.2.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from garrison.analysis.patterns.languages import MatchPattern

MAX_LINE_BYTES = 65_534
"""Length of a line, fixed by the format; the rest is ignored."""

Table = Mapping[bytes, bytes]

LOOKUPS = (
    "match_key",
    "not_match_key",
    "match_key_value",
    "address_match_key",
    "not_address_match_key",
    "address_match_key_value",
)


def read_list(text: bytes) -> dict[bytes, bytes]:
    """Return the table of a list; invalid lines are skipped."""
    table: dict[bytes, bytes] = {}
    for raw in text.split(b"\n"):
        line = raw.partition(b"\r")[0][:MAX_LINE_BYTES]
        pair = _parse_line(line)
        if pair is not None:
            table.setdefault(*pair)
    return table


def _parse_line(line: bytes) -> tuple[bytes, bytes] | None:
    quote = line.find(b'"')
    if 0 <= quote < line.find(b":"):
        key, closed, rest = line[quote + 1 :].partition(b'"')
        if not closed:
            return None
    else:
        place = line.find(b":")
        if place < 0:
            return None
        key, rest = line[:place], line[place:]
    _, colon, value = rest.partition(b":")
    if not colon:
        return None
    if b'"' in value:
        _, _, quoted = value.partition(b'"')
        value, closed, _ = quoted.partition(b'"')
        if not closed:
            return None
    return key, value


def address_keys(value: bytes) -> list[bytes]:
    """Return the keys for an address: itself, then its prefixes that end in a dot, the longest first."""
    keys = [value]
    place = len(value)
    while (place := value.rfind(b".", 0, place)) >= 0:
        keys.append(value[: place + 1])
    return keys


def compile_lookup(kind: str, table: Table, check: MatchPattern | None) -> Callable[[bytes], bool]:
    """Return the test for a field's value. Without `check` no list value matches."""

    def value_fits(found: bytes | None) -> bool:
        return found is not None and check is not None and check.test(found)

    def by_address(value: bytes) -> bytes | None:
        return next((table[key] for key in address_keys(value) if key in table), None)

    tests: dict[str, Callable[[bytes], bool]] = {
        "match_key": lambda value: value in table,
        "not_match_key": lambda value: value not in table,
        "match_key_value": lambda value: value_fits(table.get(value)),
        "address_match_key": lambda value: by_address(value) is not None,
        "not_address_match_key": lambda value: by_address(value) is None,
        "address_match_key_value": lambda value: not value_fits(by_address(value)),
    }
    return tests[kind]
