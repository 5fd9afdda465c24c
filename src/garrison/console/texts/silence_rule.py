"""Writes the rule that silences another rule for a host, an address, a user or a log location. Pure.

The new rule is a child with level 1 and `no_log`. A child of level 0 would be tried first and hide its more severe
siblings too. Source: docs/protocol/rules.md 3.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

FILE = "zz_silenced.xml"
"""Files load in the order of their names, and a rule must load after its parent."""
IDS = range(119_000, 120_000)
"""The end of the range for custom rules, which people fill from 100000 upwards."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SilenceScope:
    """The events to silence. All given values must match exactly; empty ones match every event."""

    host: str = ""
    address: str = ""
    user: str = ""
    location: str = ""

    def conditions(self) -> Iterator[str]:
        """Yield the rule's options. Raises `ValueError` if `address` is neither an IP address nor a network."""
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


def render_silence_rule(number: int, parent: int, scope: SilenceScope, reason: str) -> str:
    """Return the text of rule `number` in its own group. Raises `ValueError` for an invalid address."""
    words = re.sub(r"[^\w.,:;/#@()，。-]+", " ", reason).strip()
    options = (
        f"<if_sid>{parent}</if_sid>",
        *scope.conditions(),
        "<options>no_log</options>",
        f"<description>Silences rule {parent}{f': {words}' if words else '.'}</description>",
    )
    lines = "".join(f"    {option}\n" for option in options)
    return f'<group name="silenced,">\n  <rule id="{number}" level="1">\n{lines}  </rule>\n</group>\n'


def find_free_id(file: str, loaded: Iterable[int]) -> int | None:
    """Return the first id that neither the file's text nor a loaded rule has; None if all are taken."""
    taken = {*loaded, *map(int, re.findall(r"""\sid=["']([0-9]{6})["']""", file))}
    return next((number for number in IDS if number not in taken), None)


def _escape_pattern(text: str) -> str:
    """Return a pattern for exactly these bytes, without characters that have a meaning in rule files."""
    escaped = re.sub(rb"[^A-Za-z0-9_/:@.-]", lambda byte: rb"\x%02x" % byte[0][0], text.encode())
    return escaped.decode().replace(".", r"\.")
