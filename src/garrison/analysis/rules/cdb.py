"""Parses Wazuh CDB lists (`key:value` files), and builds the list lookups that rules use. Pure.

    key:value            "key with : in it":"value"        the first of equal keys counts
    192.0.2.7    192.0.2.0/25:value    2001:db8::6:value    lines that never match in Wazuh 4.x, but here

Source: docs/protocol/rules.md 6.1, 6.2.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from garrison.analysis.patterns.languages import MatchPattern
from garrison.core.errors import Diagnostic
from garrison.core.log import join_first

MAX_LINE_BYTES = 65_534
"""Maximum length of a line in a CDB list, fixed by the format. Longer lines are truncated."""
MAX_NETWORK_BYTES: Final = 50
"""Length of the longest IPv6 address with a prefix length."""
MAX_NAMED: Final = 5
"""Maximum number of lines, and of rules, that a message about one list names."""

LOOKUPS = (
    "match_key",
    "not_match_key",
    "match_key_value",
    "address_match_key",
    "not_address_match_key",
    "address_match_key_value",
)


_OCTET: Final = rb"(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)"
_IPV4_KEY: Final = re.compile(rb"(?:%b\.){1,3}|(?:%b\.){3}%b" % ((_OCTET,) * 3))
"""Matches the keys that an address lookup of Wazuh 4.x finds: an IPv4 address, or its start up to a dot."""
_ADDRESS_START: Final = re.compile(rb"\d{1,3}\.\d{1,3}\.[\d*]|\[?[0-9A-Fa-f]{0,4}:[0-9A-Fa-f]{0,4}:")
_UNQUOTED_COLON: Final = re.compile(
    rb"[A-Za-z]:\\|[a-z]+://|(?:[0-9A-Fa-f]{2,4}:){5}|[0-9A-Fa-f]{4}:[0-9A-Fa-f]{1,4}::"
)
"""Matches keys that their own colon cuts: a Windows path, a URL, a MAC address, a broken IPv6 address."""
_REMARK: Final = re.compile(rb"(?:^|\s)[#;]")
_BYTE_ORDER_MARK: Final = b"\xef\xbb\xbf"

Network = tuple[int, int, int]
"""The bits of an address (32 or 128), the bits behind the prefix, and the address without the latter."""


class CdbList:
    """One parsed list, and the rules that look values up in it.

    With `is_strict`, only those lines count that match in Wazuh 4.x.
    """

    def __init__(self, text: bytes, *, is_strict: bool = False) -> None:
        self.values: dict[bytes, bytes] = {}
        self.rule_ids: list[int] = []
        self._networks: dict[Network, bytes] = {}
        self._has_address_lookup = False
        self._tests_addresses_alone = True
        # The numbers of lines, by what they hold.
        self._unreadable: list[int] = []
        self._wrong_addresses: list[int] = []
        self._new_addresses: list[int] = []
        self._new_networks: list[int] = []
        self._is_strict = is_strict
        for number, line in self._read_plain_lines(text):
            self._read_address_line(number, line)
        self._sizes = sorted({network[:2] for network in self._networks})

    def _read_plain_lines(self, text: bytes) -> list[tuple[int, bytes]]:
        """Store the lines that mean the same in Wazuh 4.x, and return the others with their numbers."""
        others: list[tuple[int, bytes]] = []
        for number, raw in enumerate(text.split(b"\n"), 1):
            line = raw.partition(b"\r")[0][:MAX_LINE_BYTES]
            pair = _parse_key_value_line(line)
            bare = line.removeprefix(_BYTE_ORDER_MARK).lstrip(b' \t"')
            if pair is not None and (_IPV4_KEY.fullmatch(pair[0]) or not _ADDRESS_START.match(bare)):
                self.values.setdefault(*pair)
                if _UNQUOTED_COLON.match(line):
                    self._unreadable.append(number)
            elif bare and not _REMARK.match(bare):
                others.append((number, line))
        self._plain_values = set(self.values.values()) if others else set()
        return others

    def _read_address_line(self, number: int, line: bytes) -> None:
        pair, stock_pair = self._split_address_line(line), _parse_key_value_line(line)
        if stock_pair is not None and (pair is None or self._is_strict or b":" not in pair[0]):
            self.values.setdefault(*stock_pair)
        if pair is None:
            is_cut = stock_pair is None or _UNQUOTED_COLON.match(line)
            (self._unreadable if is_cut else self._wrong_addresses).append(number)
            return
        key, value = pair
        network = None if _IPV4_KEY.fullmatch(key) else _parse_network(key)
        if (
            pair == stock_pair
            and b"/" not in key
            and ipaddress.ip_address(key.decode()).compressed == key.decode()
        ):
            self.values.setdefault(key, value)  # an IPv6 address in quotes, in the form that logs have
            return
        (self._new_networks if b"/" in key else self._new_addresses).append(number)
        if not self._is_strict:
            self.values.setdefault(key, value)
            if network is not None:
                self._networks.setdefault(network, value)

    def _split_address_line(self, line: bytes) -> tuple[bytes, bytes] | None:
        """Return the address or network at the start of a line, and its value; None if the line has none."""
        line = line.removeprefix(_BYTE_ORDER_MARK).strip()
        if line.startswith(b'"'):
            pair = _parse_key_value_line(line if not line.endswith(b'"') or b'":' in line else line + b":")
            return pair if pair is not None and _is_address_key(pair[0]) else None
        whole = _REMARK.split(line, maxsplit=1)[0].rstrip()
        head, _, tail = whole.rpartition(b":")
        # `2001:db8::6:1` is one address, unless other lines show that `1` is a value of this list.
        if _is_address_key(whole) and not (tail and tail in self._plain_values and _is_address_key(head)):
            return whole, b""
        end = MAX_NETWORK_BYTES + 1
        while (end := line.rfind(b":", 0, end)) > 0:
            if _is_address_key(line[:end].rstrip()):
                pair = _parse_key_value_line(line[end:])
                return None if pair is None else (line[:end].rstrip(), pair[1])
        return None

    def compile_lookup(
        self, rule_id: int, lookup_type: str, value_pattern: MatchPattern | None, *, tests_address: bool
    ) -> Callable[[bytes], bool]:
        """Return a predicate that looks up an event's field value, and remember that the rule uses this list.

        `lookup_type` is one of `LOOKUPS`. The `*_value` lookups also test the stored value against `value_pattern`;
        without a pattern, no stored value matches. `tests_address` says that the field is `srcip` or `dstip`.
        """
        is_by_address = "address" in lookup_type
        self.rule_ids.append(rule_id)
        self._has_address_lookup |= is_by_address
        self._tests_addresses_alone &= is_by_address or tests_address
        find = self._find_address if is_by_address else self._find_key

        def has_matching_value(key: bytes) -> bool:
            value = find(key)
            return value is not None and value_pattern is not None and value_pattern.test(value)

        if lookup_type == "match_key_value":
            return has_matching_value
        if lookup_type == "address_match_key_value":
            return lambda key: not has_matching_value(key)
        is_negated = lookup_type.startswith("not_")
        return lambda key: (find(key) is None) == is_negated

    def _find_key(self, key: bytes) -> bytes | None:
        value = self.values.get(key)
        if value is not None or not self._networks or b"/" in key:
            return value
        address = _parse_network(key)
        return None if address is None else self._networks.get(address)

    def _find_address(self, text: bytes) -> bytes | None:
        """Return the value of the narrowest key or network that holds the address."""
        key = next((key for key in list_ip_prefix_lookup_keys(text) if key in self.values), None)
        address = _parse_network(text) if self._networks and key != text and b"/" not in text else None
        if address is not None:
            bits, _, number = address
            key_host_bits = bits + 1 if key is None else bits - 8 * key.count(b".")
            for width, host_bits in self._sizes:
                if width == bits and host_bits < key_host_bits:
                    value = self._networks.get((bits, host_bits, number >> host_bits))
                    if value is not None:
                        return value
        return None if key is None else self.values[key]

    def list_idle_lines(self) -> list[int]:
        """Return the numbers of the lines that no rule's lookup can match."""
        idle = self._unreadable + (self._new_addresses if self._is_strict else [])
        if self._tests_addresses_alone:
            idle += self._wrong_addresses
            idle += self._new_networks if self._is_strict or not self._has_address_lookup else []
        return sorted(idle) if self.rule_ids else []

    def list_new_lines(self) -> list[int]:
        """Return the numbers of the lines that match here, and never in Wazuh 4.x."""
        new = self._new_addresses + (self._new_networks if self._has_address_lookup else [])
        return sorted(new) if self.rule_ids and not self._is_strict else []

    def advise(self) -> str:
        """Return the remedy for the lines that cannot match."""
        if self._is_strict:
            return 'with <compatibility>strict, write KEY: or "KEY WITH COLONS":, and a network as 192.0.2.:'
        return 'write KEY: or "KEY WITH COLONS":, and look networks up with address_match_key'


def find_idle_line_warnings(lists: Mapping[str, CdbList]) -> Iterator[Diagnostic]:
    """Yield a warning for each list in use that has lines which cannot match."""
    for name, cdb_list in lists.items():
        if lines := cdb_list.list_idle_lines():
            found = f"{_count_lines(lines)} of this list can never match ({join_first(lines, MAX_NAMED)})"
            yield Diagnostic(
                path=name, line=lines[0], found=found, expected=cdb_list.advise(), is_warning=True
            )


def describe_new_lines(lists: Mapping[str, CdbList]) -> Iterator[str]:
    """Yield a sentence for each list whose rules match on more lines than in Wazuh 4.x."""
    for name, cdb_list in lists.items():
        if lines := cdb_list.list_new_lines():
            yield (
                f"{name}: {_count_lines(lines)} ({join_first(lines, MAX_NAMED)}) can match here, but not in Wazuh 4.x "
                f"or Garrison 0.4.0. Check the responses of the rules that use the list: "
                f"{join_first(sorted(set(cdb_list.rule_ids)), MAX_NAMED)}."
            )


def _count_lines(lines: list[int]) -> str:
    return "1 line" if len(lines) == 1 else f"{len(lines):,} lines"


def _is_address_key(text: bytes) -> bool:
    return _IPV4_KEY.fullmatch(text) is not None or _parse_network(text) is not None


def _parse_network(text: bytes) -> Network | None:
    if len(text) > MAX_NETWORK_BYTES or b"%" in text:
        return None
    try:
        network = ipaddress.ip_network(text.decode("ascii"), strict=False)
    except ValueError:
        return None
    host_bits = network.max_prefixlen - network.prefixlen
    return network.max_prefixlen, host_bits, int(network.network_address) >> host_bits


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
