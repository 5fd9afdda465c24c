"""Writes the rule that silences another rule for a host, an address, a user or a log location. Pure.

The new rule is a child with level 1 and `no_log`. A child of level 0 would be tried first and hide its more severe
siblings too. Source: docs/protocol/rules.md 3.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

SILENCE_FILE_NAME = "zz_silenced.xml"
"""The file for silencing rules.

Its name sorts last, because files load in name order and a rule must load after its parent.
"""
SILENCE_RULE_IDS = range(119_000, 120_000)
"""The IDs for silencing rules: the end of the custom rule range, which people fill from 100000 upwards."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SilenceScope:
    """The events to silence. All given values must match exactly; empty ones match every event."""

    host: str = ""
    address: str = ""
    user: str = ""
    location: str = ""

    def render_conditions(self) -> Iterator[str]:
        """Yield the XML conditions that restrict a rule to this scope.

        Raises `ValueError` if `address` is neither an IP address nor a network.
        """
        if self.host:
            yield f'<hostname type="pcre2">^{_escape_pattern(self.host)}$</hostname>'
        if self.address:
            network = ipaddress.ip_network(self.address.partition("%")[0], strict=False)
            yield f"<srcip>{network.network_address if network.num_addresses == 1 else network}</srcip>"
        if self.user:
            yield f'<user type="pcre2">^{_escape_pattern(self.user)}$</user>'
        if self.location:
            # The location of an agent's event begins with "(name) address->".
            yield rf'<location type="pcre2">(?:^|-\x3e){_escape_pattern(self.location)}$</location>'


def render_silence_rule(rule_id: int, parent_id: int, scope: SilenceScope, reason: str) -> str:
    """Return the XML of a child rule that suppresses the alerts of `parent_id` within `scope`.

    Raises `ValueError` for an invalid address.
    """
    safe_reason = re.sub(r"[^\w.,:;/#@()，。-]+", " ", reason).strip()
    options = (
        f"<if_sid>{parent_id}</if_sid>",
        *scope.render_conditions(),
        "<options>no_log</options>",
        f"<description>Silences rule {parent_id}{f': {safe_reason}' if safe_reason else '.'}</description>",
    )
    lines = "".join(f"    {option}\n" for option in options)
    return f'<group name="silenced,">\n  <rule id="{rule_id}" level="1">\n{lines}  </rule>\n</group>\n'


def find_free_rule_id(file_text: str, loaded_ids: Iterable[int]) -> int | None:
    """Return the first unused ID in the range for silencing rules, or None if the range is full.

    An ID is used if it occurs in `file_text` or in `loaded_ids`.
    """
    taken = {*loaded_ids, *map(int, re.findall(r"""\sid=["']([0-9]{6})["']""", file_text))}
    return next((number for number in SILENCE_RULE_IDS if number not in taken), None)


def _escape_pattern(text: str) -> str:
    """Return a PCRE2 pattern that matches `text` literally, with hex escapes for characters that are special in rule
    files.
    """
    escaped = re.sub(rb"[^A-Za-z0-9_/:@.-]", lambda byte: rb"\x%02x" % byte[0][0], text.encode())
    return escaped.decode().replace(".", r"\.")
