"""The filter of the agent list, as form fields and as one query line. Pure.

    ?status=active&group=mail        status=active;group=mail
    ?q=group=mail;name~gw            the field group, and name~gw, which has no field

An address may contain both forms. They are combined, and each condition with a field moves to its field.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from urllib.parse import urlencode

from garrison.console.visit import FormFields

NAMES = {
    "status": "status",
    "node": "node_name",
    "group": "group",
    "version": "version",
    "os": "os.platform",
    "synced": "group_config_status",
    "seen": "lastKeepAlive",
}
"""Fields of the API by fields of the form."""

STATES = ("active", "disconnected", "pending", "never_connected")
SYNCED = ("synced", "not synced")
SILENT = ("10m", "1h", "1d", "7d", "30d")
"""Times since the last keepalive, as choices of the field `seen`."""

_CHOICES: Mapping[str, Sequence[str]] = {"status": STATES, "synced": SYNCED, "seen": SILENT}
_OPERATORS = {"version": ("=", "!=", "<", ">"), "seen": (">",)}
_CLAUSE = re.compile(r"([\w.]+)(!=|[=<>~])(.+)", re.DOTALL)
_OF_API = {name: field for field, name in NAMES.items()}

OWN = "id!=000"
"""Excludes agent 000, which is the manager."""


@dataclass(frozen=True, slots=True)
class AgentFilter:
    """`fields` has a value for every field of the form. `rest` contains the conditions without a field."""

    fields: Mapping[str, str]
    rest: str
    search: str

    @property
    def line(self) -> str:
        """The complete query without the search text."""
        return _join_conditions(
            [*(_format_condition(name, value) for name, value in self.fields.items() if value), self.rest]
        )

    @property
    def asked(self) -> dict[str, str]:
        """Parameters of the API call."""
        return {"q": _join_conditions([self.line, OWN]), "search": self.search}

    def query_after_id(self, identity: str) -> str:
        """Return the query for the agents after an id."""
        return _join_conditions([self.line, f"id>{identity}"])

    @property
    def address(self) -> str:
        """The shortest query string of this list."""
        named = {**self.fields, "q": self.rest, "search": self.search}
        return urlencode({name: value for name, value in named.items() if value})


def parse_agent_filter(query: FormFields) -> AgentFilter:
    """Return the filter in a page's address."""
    given = [_format_condition(name, query[name]) for name in NAMES if query[name]]
    fields, rest = dict.fromkeys(NAMES, ""), []
    for part in _split_conditions(_join_conditions([*given, query["q"]])):
        name, value = _parse_condition(part)
        if name and not fields[name]:
            fields[name] = value
        elif part not in rest:
            rest.append(part)
    return AgentFilter(fields, ";".join(rest), query["search"])


def _format_condition(name: str, value: str) -> str:
    """Return the condition of a field. Its value may begin with an operator, such as `<4.14.0`."""
    if name == "seen":
        return f"{NAMES[name]}>{value}"
    has_operator = value.startswith(_OPERATORS.get(name, ()))
    return f"{NAMES[name]}{value}" if has_operator else f"{NAMES[name]}={value}"


def _parse_condition(part: str) -> tuple[str, str]:
    """Return the field and the value for a condition, or empty texts if no field fits."""
    match = _CLAUSE.fullmatch(part)
    name = _OF_API.get(match.group(1), "") if match else ""
    if not match or not name or match.group(2) not in _OPERATORS.get(name, ("=",)):
        return "", ""
    operator, value = match.group(2), match.group(3)
    if name in _CHOICES:
        return (name, value) if value in _CHOICES[name] else ("", "")
    return name, value if operator == "=" else operator + value


def _join_conditions(parts: Sequence[str]) -> str:
    """Join conditions that must all be true. Alternatives get parentheses."""
    conditions = [part for part in parts if part]
    if len(conditions) < 2:
        return "".join(conditions)
    return ";".join(f"({part})" if _has_alternatives(part) else part for part in conditions)


def _has_alternatives(text: str) -> bool:
    return any(sign == "," for _, sign in _find_separators(text))


def _split_conditions(text: str) -> list[str]:
    """Split a query into conditions that must all be true. Alternatives stay together."""
    if _has_alternatives(text):
        return [text]
    begin, conditions = 0, []
    for place, _ in _find_separators(text):
        conditions.append(text[begin:place])
        begin = place + 1
    return [part for part in [*conditions, text[begin:]] if part]


def _find_separators(text: str) -> Iterator[tuple[int, str]]:
    """Yield the separators outside parentheses and brackets, with their positions."""
    depth = 0
    for place, sign in enumerate(text):
        if sign in "([":
            depth += 1
        elif sign in ")]":
            depth -= 1
        elif sign in ";," and depth == 0:
            yield place, sign
