"""The filter of the agent list, as form fields and as one query line. Pure.

    ?status=active&group=mail        status=active;group=mail
    ?q=group=mail;name~gw            the field group, and name~gw, which has no field

A URL may contain both form fields and a `q` query. The two are combined, and each query condition that a form field can
express is moved into that field.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from urllib.parse import urlencode

from garrison.console.visit import FormFields

API_FIELD_NAMES = {
    "status": "status",
    "node": "node_name",
    "group": "group",
    "version": "version",
    "os": "os.platform",
    "synced": "group_config_status",
    "seen": "lastKeepAlive",
}
"""Maps the field names of the filter form to the field names of the API."""

STATES = ("active", "disconnected", "pending", "never_connected")
SYNCED = ("synced", "not synced")
KEEPALIVE_AGES = ("10m", "1h", "1d", "7d", "30d")
"""The choices of the agent filter's `seen` field. Each choice is a time since the agent's last keepalive."""

_CHOICES: Mapping[str, Sequence[str]] = {"status": STATES, "synced": SYNCED, "seen": KEEPALIVE_AGES}
_OPERATORS = {"version": ("=", "!=", "<", ">"), "seen": (">",)}
_CLAUSE = re.compile(r"([\w.]+)(!=|[=<>~])(.+)", re.DOTALL)
_FORM_FIELD_NAMES = {name: field for field, name in API_FIELD_NAMES.items()}

EXCLUDE_MANAGER_QUERY = "id!=000"
"""A query condition that excludes agent 000, which is the manager."""


@dataclass(frozen=True, slots=True)
class AgentFilter:
    """The filter of the agent list.

    `fields` has a value for every form field, and `rest` holds the query conditions that have no form field.
    """

    fields: Mapping[str, str]
    rest: str
    search: str

    @property
    def line(self) -> str:
        """All filter conditions as one query string in the API's `q` syntax, without the free-text search."""
        return _join_conditions(
            [*(_format_condition(name, value) for name, value in self.fields.items() if value), self.rest]
        )

    @property
    def api_parameters(self) -> dict[str, str]:
        """The `q` and `search` parameters for listing the matching agents through the API."""
        return {"q": _join_conditions([self.line, EXCLUDE_MANAGER_QUERY]), "search": self.search}

    def query_after_id(self, agent_id: str) -> str:
        """Return the filter's query restricted to agents with an ID above `agent_id`, for paging."""
        return _join_conditions([self.line, f"id>{agent_id}"])

    @property
    def address(self) -> str:
        """The URL query string that opens the agent list with this filter. Empty fields are omitted."""
        named = {**self.fields, "q": self.rest, "search": self.search}
        return urlencode({name: value for name, value in named.items() if value})


def parse_agent_filter(query: FormFields) -> AgentFilter:
    """Parse the agent list filter from the query string of a page's URL."""
    field_conditions = [_format_condition(name, query[name]) for name in API_FIELD_NAMES if query[name]]
    fields, rest = dict.fromkeys(API_FIELD_NAMES, ""), []
    for part in _split_conditions(_join_conditions([*field_conditions, query["q"]])):
        name, value = _map_query_condition_to_form_field(part)
        if name and not fields[name]:
            fields[name] = value
        elif part not in rest:
            rest.append(part)
    return AgentFilter(fields, ";".join(rest), query["search"])


def _format_condition(field_name: str, value: str) -> str:
    """Return the API query condition for one form field. `value` may begin with an operator, such as `<4.14.0`."""
    if field_name == "seen":
        return f"{API_FIELD_NAMES[field_name]}>{value}"
    has_operator = value.startswith(_OPERATORS.get(field_name, ()))
    return (
        f"{API_FIELD_NAMES[field_name]}{value}" if has_operator else f"{API_FIELD_NAMES[field_name]}={value}"
    )


def _map_query_condition_to_form_field(condition: str) -> tuple[str, str]:
    """Convert one API query condition, such as `status=active`, to the name and value of a field in the agent filter
    form.

    Return two empty strings if no form field can express the condition.
    """
    match = _CLAUSE.fullmatch(condition)
    name = _FORM_FIELD_NAMES.get(match.group(1), "") if match else ""
    if not match or not name or match.group(2) not in _OPERATORS.get(name, ("=",)):
        return "", ""
    operator, value = match.group(2), match.group(3)
    if name in _CHOICES:
        return (name, value) if value in _CHOICES[name] else ("", "")
    return name, value if operator == "=" else operator + value


def _join_conditions(parts: Sequence[str]) -> str:
    """Join query conditions with AND (`;`), and put conditions that contain OR (`,`) in parentheses."""
    conditions = [part for part in parts if part]
    if len(conditions) < 2:
        return "".join(conditions)
    return ";".join(f"({part})" if _has_top_level_or(part) else part for part in conditions)


def _has_top_level_or(text: str) -> bool:
    return any(sign == "," for _, sign in _find_top_level_query_separators(text))


def _split_conditions(text: str) -> list[str]:
    """Split a query at its top-level AND separators. A query with a top-level OR is not split."""
    if _has_top_level_or(text):
        return [text]
    begin, conditions = 0, []
    for position, _ in _find_top_level_query_separators(text):
        conditions.append(text[begin:position])
        begin = position + 1
    return [part for part in [*conditions, text[begin:]] if part]


def _find_top_level_query_separators(text: str) -> Iterator[tuple[int, str]]:
    """Yield the position and character of each `;` and `,` outside parentheses and brackets."""
    depth = 0
    for position, char in enumerate(text):
        if char in "([":
            depth += 1
        elif char in ")]":
            depth -= 1
        elif char in ";," and depth == 0:
            yield position, char
