"""The conditions of a silence: their text form, their rule elements, and the conditions that an alert offers. Pure.

    host=web-01                          <hostname type="pcre2">^web-01\\z</hostname>
    data.url^=/health                    <url type="pcre2">^/health</url>
    data.win.eventdata.image*=backup     <field name="win.eventdata.image" type="pcre2">backup</field>

Fields below `data` and `syscheck` have the names that alerts show.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from garrison.analysis.event import STATIC_FIELDS
from garrison.analysis.program import COUNT_FIELD
from garrison.analysis.rules.conditions import AGENT_FIELD, dynamic_field
from garrison.analysis.rules.options import END_FIELD, MAX_FIRST_BYTES, RESERVED_FIELDS
from garrison.analysis.syntax import RuleElementNode
from garrison.core.log import printable

MAX_VALUE_CHARS = 1000
"""Maximum length of a condition's value. An alert offers only the beginning of a longer value."""
MAX_OFFERED_FIELDS = 100

EQUALS, STARTS_WITH, CONTAINS = "=", "^=", "*="
MATCHES, MATCHES_NOT = "~", "!~"
"""The operators that stand for a hand-written pattern in the list of silences."""

_ELEMENTS = {
    "host": "hostname",
    "user": "user",
    "location": "location",
    "program": "program_name",
    "log": "regex",
    **{f"data.{name}": name for name in STATIC_FIELDS if not name.endswith("user")},
}
"""Maps each field that has a rule element of its own to that element."""
_FILE_FIELDS = {
    "syscheck.path": "file",
    "syscheck.event": "event_type",
    "syscheck.value_name": "value_name",
    "syscheck.uname_after": "uname",
    "syscheck.sha256_after": "sha256",
    "syscheck.audit.user.name": "user_name",
    "syscheck.audit.process.name": "process_name",
}
"""Maps the fields of a file integrity alert to the names that rules use."""
_ADDRESS_ELEMENTS = ("srcip", "dstip")
_UNTESTABLE = RESERVED_FIELDS | {COUNT_FIELD, END_FIELD}
"""The names that `<field>` cannot test. An alert gets its throttle count only after its rule has matched."""

_CONDITION = re.compile(r"([^=^*]+)([\^*]?=)(.*)", re.DOTALL)
_FIELD_NAME = re.compile(r"data\.([\w.@:/ ()\[\]-]{1,200})")
_LOCATION_START = r"(?:^|-\x3e)"
"""The start of a location. That of an agent's event follows `(name) address->`."""
_WINDOWS_QUOTE = r"\x5c?\x22"
_LITERAL = re.compile(r"\\x5c\?\\x22|\\x5c\{([0-9]{1,4}),[0-9]+\}|\\x([0-9a-f]{2})|\\\.|[A-Za-z0-9_/:@-]")


@dataclass(frozen=True, slots=True)
class Condition:
    """A test of one field of an event."""

    field: str
    operator: str
    value: str


def parse_condition(text: str) -> Condition:
    """Parse `FIELD=VALUE`, `FIELD^=VALUE` or `FIELD*=VALUE`. Raises `ValueError` for any other text."""
    if not (match := _CONDITION.fullmatch(text)):
        raise ValueError(
            f"'{printable(text, 60)}' is not a condition; write FIELD=VALUE, FIELD^=BEGINNING or FIELD*=PART"
        )
    return Condition(match[1].strip(), match[2], match[3])


def render_condition(condition: Condition) -> str:
    """Return the rule element that tests the condition. Raises `ValueError` if no rule can test it."""
    field = condition.field
    element = _ELEMENTS.get(field)
    name = "" if element else _require_dynamic_name(field)
    if not 0 < len(condition.value) <= MAX_VALUE_CHARS:
        raise ValueError(f"{field}: the value must have 1 to {MAX_VALUE_CHARS} characters")
    if element in _ADDRESS_ELEMENTS:
        return f"<{element}>{_require_network(condition)}</{element}>"
    start = "" if condition.operator == CONTAINS else _LOCATION_START if field == "location" else "^"
    end = r"\z" if condition.operator == EQUALS else ""
    pattern = start + _escape_pattern(condition.value, is_windows=name.lower().startswith("win.")) + end
    if element is None:
        return f'<field name="{name}" type="pcre2">{pattern}</field>'
    if len(pattern) > MAX_FIRST_BYTES:
        raise ValueError(f"{field}: the value is too long for a rule; test its beginning or a part of it")
    return f'<{element} type="pcre2">{pattern}</{element}>'


def has_own_element(field: str) -> bool:
    """Return True if a rule can test the field only once, because it joins the texts of repeated elements."""
    return field in _ELEMENTS


def _require_dynamic_name(field: str) -> str:
    if field in _FILE_FIELDS:
        return _FILE_FIELDS[field]
    if (
        _FIELD_NAME.fullmatch(f"data.{field}")
        and field.startswith("agent.")
        and AGENT_FIELD.fullmatch(field.encode())
    ):
        return f"@{field}"
    match = _FIELD_NAME.fullmatch(field)
    lowered = match[1].encode().lower() if match else b""
    if lowered in (b"user", b"srcuser", b"dstuser"):
        raise ValueError(f"a rule cannot test {field} alone; use user, which reads dstuser, else srcuser")
    if not match or lowered in _UNTESTABLE:
        raise ValueError(
            f"a rule cannot test '{printable(field, 60)}'; "
            "use host, user, location, program, log, syscheck.path, agent.groups, or a decoded field such as data.url"
        )
    return (
        f"@log.{match[1]}" if lowered.startswith(b"agent.") and AGENT_FIELD.fullmatch(lowered) else match[1]
    )


def _require_network(condition: Condition) -> str:
    if condition.operator != EQUALS:
        raise ValueError(
            f"{condition.field}: a rule compares whole addresses; use a network such as 10.0.0.0/8"
        )
    try:
        network = ipaddress.ip_network(condition.value.strip().partition("%")[0], strict=False)
    except ValueError:
        network = None
    # A rule reads `::ffff:a.b.c.d` as IPv4, and so never matches an event with this spelling.
    if network is None or getattr(network.network_address, "ipv4_mapped", None):
        raise ValueError(f"'{printable(condition.value, 60)}' is neither an IP address nor a network")
    return str(network.network_address if network.num_addresses == 1 else network)


def _escape_pattern(text: str, *, is_windows: bool) -> str:
    """Return a PCRE2 pattern that matches `text` literally, with hex escapes for all special characters.

    Windows events double each backslash and escape each quote. The pattern accepts `text` with or without that.
    """

    def escape(match: re.Match[bytes]) -> bytes:
        part = match[0]
        if is_windows and part[0] == 0x5C:
            return rb"\x5c{%d,%d}" % (len(part), 2 * len(part))
        if is_windows and part == b'"':
            return _WINDOWS_QUOTE.encode()
        return rb"\." if part == b"." else rb"\x%02x" % part[0] * len(part)

    return re.sub(rb"\\+|[^A-Za-z0-9_/:@-]", escape, text.encode("utf-8", "surrogateescape")).decode()


def read_condition(element: RuleElementNode) -> Condition:
    """Return the condition that a rule element tests. A hand-written pattern keeps its text."""
    name, text = element.name.lower(), element.text.decode("utf-8", "replace")
    if name == "field":
        dynamic = (element.get_attribute("name") or b"").decode("utf-8", "replace")
        field = "syscheck.path" if dynamic == "file" else f"data.{dynamic.removeprefix('@log.')}"
        if dynamic_field(dynamic.encode()).kind == "agent":
            field = dynamic.removeprefix("@")
    else:
        field = next((field for field, own in _ELEMENTS.items() if own == name), f"<{name}>")
    if (element.get_attribute("negate") or b"").lower() == b"yes":
        return Condition(field, MATCHES_NOT, text)
    if name in _ADDRESS_ELEMENTS:
        return Condition(field, EQUALS, text)
    parts = re.fullmatch(rf"(\^|{re.escape(_LOCATION_START)})?(.*?)(\\z|\$)?", text, re.DOTALL)
    assert parts is not None
    start, literal, end = parts.groups()
    if element.get_attribute("type") != b"pcre2" or _LITERAL.sub("", literal) or (end and not start):
        return Condition(field, MATCHES, text)
    value = b"".join(map(_unescape, _LITERAL.finditer(literal))).decode("utf-8", "replace")
    return Condition(field, EQUALS if end else STARTS_WITH if start else CONTAINS, value)


def _unescape(match: re.Match[str]) -> bytes:
    if match[1]:
        return b"\\" * int(match[1])
    if match[2]:
        return bytes.fromhex(match[2])
    return b'"' if match[0] == _WINDOWS_QUOTE else match[0][-1].encode()


def list_offered_conditions(alert: Mapping[str, Any]) -> list[Condition]:
    """Return a condition for each field of the alert that a rule can test. The alert meets all of them."""
    values = dict(_iter_texts(alert, ""))
    is_local = values.get("agent.id") == "000"
    texts = {
        "host": values.get("predecoder.hostname" if is_local else "agent.name"),
        "user": values.get("data.dstuser", values.get("data.srcuser")),
        "program": values.get("predecoder.program_name"),
        "location": values.get("location"),
        **{name: text for name, text in values.items() if name.startswith(("data.", "syscheck."))},
    }
    offered = []
    for field, text in texts.items():
        # A form cannot carry line breaks and bytes that are not UTF-8.
        start = re.split("[\0\r\n\ufffd\ud800-\udfff]", text or "", maxsplit=1)[0][:MAX_VALUE_CHARS]
        condition = Condition(field, EQUALS if start == text else STARTS_WITH, start)
        with suppress(ValueError):
            render_condition(condition)
            offered.append(condition)
    return offered[:MAX_OFFERED_FIELDS]


def _iter_texts(members: Mapping[str, Any], prefix: str) -> Iterator[tuple[str, str]]:
    for name, value in members.items():
        if isinstance(value, str):
            yield prefix + name, value
        elif isinstance(value, dict) and len(prefix) < 200:
            yield from _iter_texts(value, f"{prefix}{name}.")
