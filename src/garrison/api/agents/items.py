"""Builds the JSON objects of agents for API responses, and defines the agent fields that lists can filter, sort and
search. Pure.

Source: docs/protocol/http-api.md 1.13, 2.2.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from operator import attrgetter
from typing import Any, NamedTuple

from garrison.access.rights import Facts
from garrison.api.http.envelope import remove_nulls
from garrison.api.http.formats import format_timestamp
from garrison.api.http.listing import ListShape, ValueCache
from garrison.cluster.rpc.agents import ReplaceAfter
from garrison.core import version
from garrison.core.text import fold_case
from garrison.core.times import DAY_S, parse_duration
from garrison.hosts.schema import agent_id_to_number, derive_node_host_id
from garrison.query.checks import FieldKind
from garrison.registry.model import Agent
from garrison.registry.source import IS_SOURCE
from garrison.registry.statuses.model import AgentStatus
from garrison.wire.keepalive import Keepalive, decode_keepalive

MANAGER_ID = "000"
FOREVER_S = 253402300799.0
"""The last second of the year 9999, which is the manager's last keepalive in 4.x."""

STATES = ("active", "pending", "never_connected", "disconnected")
SYNCED, NOT_SYNCED = "synced", "not synced"


NEVER = AgentStatus(id="")
"""The placeholder status of an agent that never connected."""


class AgentRow(NamedTuple):
    """One agent with its connection status. `manager` is the host name of the node to which the agent reports.

    This is a tuple because a listing may build a row for every agent, and a tuple is built twice as fast as a frozen
    dataclass.
    """

    agent: Agent
    status: AgentStatus
    manager: str = ""
    mask_sum: Callable[[str], str] = str
    """The result of `make_sum_mask` for the caller."""

    @property
    def state(self) -> str:
        """The connection state, one of STATES, or `source`."""
        return self.status.state if self.agent.source is None else "source"

    @property
    def unreachable_code(self) -> int:
        """The API error code for an order that cannot reach this row."""
        return 1703 if self.is_manager else 1707 if self.agent.source is None else IS_SOURCE

    @property
    def is_manager(self) -> bool:
        """True for the manager itself, agent 000."""
        return self.agent.id == MANAGER_ID

    @property
    def host_number(self) -> int:
        """The number under which the host states have this agent."""
        return agent_id_to_number(derive_node_host_id(self.status.node) if self.is_manager else self.agent.id)

    def rbac_attributes(self) -> Facts:
        """Return the agent's id and groups as the resource attributes that RBAC policies match."""
        return {"agent:id": (self.agent.id,), "agent:group": self.agent.groups}


def build_manager_row(host_name: str, node: str, uname: str = "", added_at: float = 0.0) -> AgentRow:
    """Return the row that lists the manager itself as agent 000.

    `uname` describes its host in the format of an agent keepalive.
    """
    host = decode_keepalive(f"{uname}\n") or Keepalive()
    agent = Agent(id=MANAGER_ID, name=host_name, ip="127.0.0.1", key="", added_at=added_at)
    status = AgentStatus(
        id=MANAGER_ID,
        state="active",
        node=node,
        version=f"Wazuh v{version.PROTOCOL}",
        address="127.0.0.1",
        last_keepalive=FOREVER_S,
        group_synced=True,
        os_name=host.os_name,
        os_version=host.os_version,
        os_major=host.os_major,
        os_minor=host.os_minor,
        os_codename=host.os_codename,
        os_platform=host.os_platform,
        os_uname=host.os_uname,
        os_arch=host.os_arch,
    )
    return AgentRow(agent, status, host_name)


def truncate_to_whole_seconds(timestamp: float) -> float | None:
    """Truncate a Unix timestamp to whole seconds for comparisons. Return None for 0, which means never."""
    return float(int(timestamp)) if timestamp else None


_TIMESTAMP_GETTERS: dict[str, Callable[[AgentRow], float | None]] = {
    "dateAdd": lambda row: truncate_to_whole_seconds(row.agent.added_at),
    "lastKeepAlive": lambda row: truncate_to_whole_seconds(row.status.last_keepalive),
    "disconnection_time": lambda row: truncate_to_whole_seconds(row.status.disconnected_at),
}
"""Getters for an agent's date fields as Unix seconds, because comparing 100,000 date strings would be slow."""


DATES = tuple(_TIMESTAMP_GETTERS)


def _make_formatted_date_getter(name: str) -> Callable[[AgentRow], str | None]:
    seconds = _TIMESTAMP_GETTERS[name]
    return lambda row: format_timestamp(seconds(row) or 0.0)


def _node_name_or_unknown(row: AgentRow) -> str:
    return row.status.node or "unknown"


def _group_config_sync_status(row: AgentRow) -> str:
    return SYNCED if row.status.group_synced or row.is_manager else NOT_SYNCED


_FIELD_READERS: dict[str, tuple[FieldKind, Callable[[AgentRow], Any]]] = {
    "id": (FieldKind.NUMBER, attrgetter("agent.id")),
    "name": (FieldKind.TEXT, attrgetter("agent.name")),
    "ip": (FieldKind.TEXT, lambda row: row.status.address or row.agent.ip),
    "registerIP": (FieldKind.TEXT, attrgetter("agent.ip")),
    "status": (FieldKind.TEXT, attrgetter("state")),
    "status_code": (FieldKind.NUMBER, attrgetter("status.status_code")),
    "version": (FieldKind.VERSION, attrgetter("status.version")),
    "manager": (FieldKind.TEXT, lambda row: row.manager or None),
    "node_name": (FieldKind.TEXT, _node_name_or_unknown),
    "group": (FieldKind.MANY, lambda row: list(row.agent.groups) or None),
    "group_config_status": (FieldKind.TEXT, _group_config_sync_status),
    "configSum": (FieldKind.TEXT, lambda row: row.status.config_sum and row.mask_sum(row.status.config_sum)),
    "mergedSum": (FieldKind.TEXT, lambda row: row.status.merged_sum and row.mask_sum(row.status.merged_sum)),
    **{name: (FieldKind.DATE, _make_formatted_date_getter(name)) for name in _TIMESTAMP_GETTERS},
    "os.name": (FieldKind.TEXT, attrgetter("status.os_name")),
    "os.version": (FieldKind.VERSION, attrgetter("status.os_version")),
    "os.platform": (FieldKind.TEXT, attrgetter("status.os_platform")),
    "os.codename": (FieldKind.TEXT, attrgetter("status.os_codename")),
    "os.major": (FieldKind.TEXT, attrgetter("status.os_major")),
    "os.minor": (FieldKind.TEXT, attrgetter("status.os_minor")),
    "os.uname": (FieldKind.TEXT, lambda row: row.status.os_uname or row.status.uname),
    "os.arch": (FieldKind.TEXT, attrgetter("status.os_arch")),
    "os.build": (FieldKind.TEXT, attrgetter("status.os_build")),
}
FIELDS = {name: kind for name, (kind, _) in _FIELD_READERS.items()}


def read_agent_field(row: AgentRow, name: str) -> Any:
    """Return the value of an agent's API field `name`, or None if the agent has no such value."""
    return _FIELD_READERS[name][1](row)


def build_agent_json(row: AgentRow) -> dict[str, Any]:
    """Return the JSON object of an agent for API responses, without null values."""
    fields: dict[str, Any] = {}
    system: dict[str, Any] = {}
    for name, (_, read_field) in _FIELD_READERS.items():
        if name.startswith("os."):
            system[name[3:]] = read_field(row)
        else:
            fields[name] = read_field(row)
    return remove_nulls({**fields, "os": system})


_DATE_SIGNS = frozenset("0123456789-:t+")
_DATE_MARKS = frozenset("-:")


def looks_like_date_part(search_text: str) -> bool:
    """Return True if the search text looks like part of an ISO timestamp.

    Text of digits alone gives False, because users then mean a name or an address, not a time.
    """
    return _DATE_SIGNS.issuperset(search_text) and not _DATE_MARKS.isdisjoint(search_text)


def make_date_search_predicate(search_text: str) -> Callable[[int], bool]:
    """Return a predicate that is true if a Unix timestamp's lower-case ISO form contains `search_text`.

    Results are cached per day and time of day.
    """
    left, is_both, right = search_text.partition("t")

    def day_matches(number: int) -> bool:
        text = (format_timestamp(number * DAY_S + 1) or "")[:10]
        return text.endswith(left) if is_both else left in text

    def time_matches(seconds: int) -> bool:
        text = f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}+00:00"
        return text.startswith(right) if is_both else left in text

    days, times = ValueCache(day_matches), ValueCache(time_matches)

    def timestamp_matches(timestamp: int) -> bool:
        number, seconds = divmod(timestamp, DAY_S)
        if is_both:
            return bool(timestamp) and days[number] and times[seconds]
        return bool(timestamp) and (days[number] or times[seconds])

    return timestamp_matches


_SEARCHED = ("status", "group_config_status", "node_name", "manager", "version", "configSum", "mergedSum", "os.name",
             "os.version", "os.platform", "os.codename", "os.arch")  # fmt: skip


def shared_search_text(row: AgentRow) -> str:
    """Join an agent's status, version, OS, groups and similar fields into one lower-case string for text search.

    Many agents have the same values in these fields.
    """
    texts = [text for name in _SEARCHED if (text := read_agent_field(row, name))]
    return fold_case("\0".join([*texts, *row.agent.groups]))


def unique_search_text(agent: Agent, status: AgentStatus) -> str:
    """Join an agent's id, name, addresses and uname into one lower-case string for text search."""
    uname = status.os_uname or status.uname or ""
    return fold_case(f"{agent.id}\0{agent.name}\0{agent.ip}\0{status.address or ''}\0{uname}")


def _any_agent_field_contains(row: AgentRow, search_text: str) -> bool:
    """Return True if any searchable field of the agent contains the lower-case `search_text`."""
    if search_text in unique_search_text(row.agent, row.status) or search_text in shared_search_text(row):
        return True
    return looks_like_date_part(search_text) and any(
        map(
            make_date_search_predicate(search_text),
            (int(get(row) or 0) for get in _TIMESTAMP_GETTERS.values()),
        )
    )


_GETTERS: dict[str, Callable[[AgentRow], Any]] = {
    **_TIMESTAMP_GETTERS,
    "group": lambda row: row.agent.groups or None,
}


def field_getter(name: str) -> Callable[[AgentRow], Any]:
    """Return a function that reads an agent field in comparable form: dates as Unix seconds, groups as a tuple."""
    return _GETTERS.get(name) or _FIELD_READERS[name][1]


SHAPE: ListShape[AgentRow] = ListShape(
    fields=FIELDS,
    read=read_agent_field,
    build=build_agent_json,
    ident="id",
    order="+id",
    is_database=True,
    holds=_any_agent_field_contains,
    getter=field_getter,
)


def summarize_state_counts(count_by_state: Mapping[str, int]) -> dict[str, int]:
    """Return the number of agents in each connection state, including zeros, and their sum under `total`."""
    names = ("active", "disconnected", "never_connected", "pending")
    return {**{name: count_by_state.get(name, 0) for name in names}, "total": sum(count_by_state.values())}


def count_by_fields(
    counts_by_values: Mapping[tuple[Any, ...], int], fields: Iterable[str], *, missing: str | None = "N/A"
) -> list[dict[str, Any]]:
    """Return one JSON object with an agent count for each combination of field values, most frequent first.

    `missing` is the text shown for an absent value. If it is None, combinations with absent values are omitted.
    """
    names, texts = tuple(fields), Counter[tuple[str, ...]]()
    for values, count in counts_by_values.items():
        if missing is not None or None not in values:
            texts[
                tuple(
                    _format_agent_field_value(value, name, missing)
                    for name, value in zip(names, values, strict=True)
                )
            ] += count
    combinations = []
    for key, count in sorted(texts.items(), key=lambda pair: (-pair[1], pair[0])):
        one: dict[str, Any] = {}
        for name, value in zip(names, key, strict=True):
            head, _, tail = name.partition(".")
            if tail:
                one.setdefault(head, {})[tail] = value
            else:
                one[name] = value
        combinations.append({**one, "count": count})
    return combinations


def _format_agent_field_value(value: Any, field_name: str, missing_placeholder: str | None) -> str:
    if value is None:
        return missing_placeholder or ""
    if field_name in _TIMESTAMP_GETTERS:
        return format_timestamp(value) or ""
    return ",".join(value) if isinstance(value, tuple) else str(value)


def count_group_members(counts_by_groups: Mapping[tuple[Any, ...], int]) -> dict[str, int]:
    """Return the number of agents in each group, given the number of agents for each combination of groups."""
    member_counts = Counter[str]()
    for (groups,), count in counts_by_groups.items():
        member_counts.update(dict.fromkeys(groups or (), count))
    return dict(sorted(member_counts.items()))


def parse_force_option(body: Mapping[str, Any]) -> ReplaceAfter | None:
    """Parse the request's `force` option into the conditions for replacing an existing agent; None unless it
    says `enabled: true`.
    """
    force = body.get("force", {})
    disconnected = force.get("disconnected_time", {})
    times = (disconnected.get("value", "1h"), force.get("after_registration_time", "1h"))
    if not force.get("enabled"):
        return None
    disconnected_s = int(parse_duration(times[0])) if disconnected.get("enabled", True) else 0
    return ReplaceAfter(
        disconnected_time_s=disconnected_s, after_registration_time_s=int(parse_duration(times[1]))
    )
