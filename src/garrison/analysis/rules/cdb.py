"""Parses Wazuh CDB lists (`key:value` files), and builds the list lookups that rules use. Pure.

    key:value            "key with : in it":"value"        the first of equal keys counts

Source: docs/protocol/rules.md 6.1, 6.2.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from garrison.analysis.patterns.languages import MatchPattern

MAX_LINE_BYTES = 65_534
"""Maximum length of a line in a CDB list, fixed by the format. Longer lines are truncated."""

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
    """Parse the `key:value` lines of a CDB list into a dict. Invalid lines are skipped."""
    table: dict[bytes, bytes] = {}
    for raw in text.split(b"\n"):
        line = raw.partition(b"\r")[0][:MAX_LINE_BYTES]
        pair = _parse_key_value_line(line)
        if pair is not None:
            table.setdefault(*pair)
    return table


def _parse_key_value_line(line: bytes) -> tuple[bytes, bytes] | None:
    quote = line.find(b'"')
    if 0 <= quote < line.find(b":"):
        key, closed, rest = line[quote + 1 :].partition(b'"')
        if not closed:
            return None
    else:
        colon_index = line.find(b":")
        if colon_index < 0:
            return None
        key, rest = line[:colon_index], line[colon_index:]
    _, colon, value = rest.partition(b":")
    if not colon:
        return None
    if b'"' in value:
        _, _, quoted = value.partition(b'"')
        value, closed, _ = quoted.partition(b'"')
        if not closed:
            return None
    return key, value


def list_ip_prefix_lookup_keys(address: bytes) -> list[bytes]:
    """Return the CDB keys to look up for an IP address: the address, then its prefixes that end in a dot, longest
    first.
    """
    keys = [address]
    position = len(address)
    while (position := address.rfind(b".", 0, position)) >= 0:
        keys.append(address[: position + 1])
    return keys


def compile_lookup(
    lookup_type: str, cdb_list: Table, value_pattern: MatchPattern | None
) -> Callable[[bytes], bool]:
    """Return a predicate that looks up an event's field value in a CDB list.

    `lookup_type` is one of `LOOKUPS`, such as `match_key`.

    The `*_value` lookups also test the stored value against `value_pattern`; without a pattern, no stored value matches.
    """

    def matches_value_pattern(list_value: bytes | None) -> bool:
        return list_value is not None and value_pattern is not None and value_pattern.test(list_value)

    def look_up_address(value: bytes) -> bytes | None:
        return next((cdb_list[key] for key in list_ip_prefix_lookup_keys(value) if key in cdb_list), None)

    tests: dict[str, Callable[[bytes], bool]] = {
        "match_key": lambda value: value in cdb_list,
        "not_match_key": lambda value: value not in cdb_list,
        "match_key_value": lambda value: matches_value_pattern(cdb_list.get(value)),
        "address_match_key": lambda value: look_up_address(value) is not None,
        "not_address_match_key": lambda value: look_up_address(value) is None,
        "address_match_key_value": lambda value: not matches_value_pattern(look_up_address(value)),
    }
    return tests[lookup_type]
