"""The JSON objects of agents, their fields, and the filters of lists. Pure.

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
from garrison.core.times import parse_duration
from garrison.query.checks import FieldKind
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus
from garrison.wire.keepalive import Keepalive, decode_keepalive

MANAGER_ID = "000"
FOREVER_S = 253402300799.0
"""The last second of the year 9999, which is the manager's last keepalive in 4.x."""

STATES = ("active", "pending", "never_connected", "disconnected")
SYNCED, NOT_SYNCED = "synced", "not synced"


NEVER = AgentStatus(id="")
"""The status of an agent that never connected."""


class AgentRow(NamedTuple):
    """One agent with its status. `manager` is the host of the node that it reports to.

    It is a tuple because a list may build one for each agent, and a tuple takes half the time of a frozen dataclass.
    """

    agent: Agent
    status: AgentStatus
    manager: str = ""

    @property
    def state(self) -> str:
        """The connection state, one of STATES."""
        return self.status.state

    @property
    def is_manager(self) -> bool:
        """True for the manager itself, agent 000."""
        return self.agent.id == MANAGER_ID

    def facts(self) -> Facts:
        """The properties that rights refer to."""
        return {"agent:id": (self.agent.id,), "agent:group": self.agent.groups}


def manager_row(host_name: str, node: str, uname: str = "", added_at: float = 0.0) -> AgentRow:
    """The manager itself as agent 000. `uname` describes its host in the format of a keepalive."""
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


def whole_seconds(at: float) -> float | None:
    """Seconds since 1970 in the precision of comparisons; None for never."""
    return float(int(at)) if at else None


_SECONDS: dict[str, Callable[[AgentRow], float | None]] = {
    "dateAdd": lambda row: whole_seconds(row.agent.added_at),
    "lastKeepAlive": lambda row: whole_seconds(row.status.last_keepalive),
    "disconnection_time": lambda row: whole_seconds(row.status.disconnected_at),
}
"""Dates as seconds since 1970, because comparing 100,000 texts would be slow."""


DATES = tuple(_SECONDS)


def _date_getter(name: str) -> Callable[[AgentRow], str | None]:
    seconds = _SECONDS[name]
    return lambda row: format_timestamp(seconds(row) or 0.0)


def _node_name(row: AgentRow) -> str:
    return row.status.node or "unknown"


def _config_status(row: AgentRow) -> str:
    return SYNCED if row.status.group_synced or row.is_manager else NOT_SYNCED


_READ: dict[str, tuple[FieldKind, Callable[[AgentRow], Any]]] = {
    "id": (FieldKind.NUMBER, attrgetter("agent.id")),
    "name": (FieldKind.TEXT, attrgetter("agent.name")),
    "ip": (FieldKind.TEXT, lambda row: row.status.address or row.agent.ip),
    "registerIP": (FieldKind.TEXT, attrgetter("agent.ip")),
    "status": (FieldKind.TEXT, attrgetter("status.state")),
    "status_code": (FieldKind.NUMBER, attrgetter("status.status_code")),
    "version": (FieldKind.VERSION, attrgetter("status.version")),
    "manager": (FieldKind.TEXT, lambda row: row.manager or None),
    "node_name": (FieldKind.TEXT, _node_name),
    "group": (FieldKind.MANY, lambda row: list(row.agent.groups) or None),
    "group_config_status": (FieldKind.TEXT, _config_status),
    "configSum": (FieldKind.TEXT, attrgetter("status.config_sum")),
    "mergedSum": (FieldKind.TEXT, attrgetter("status.merged_sum")),
    **{name: (FieldKind.DATE, _date_getter(name)) for name in _SECONDS},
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
FIELDS = {name: kind for name, (kind, _) in _READ.items()}


def read_agent_field(row: AgentRow, name: str) -> Any:
    """One field; None when the agent has none."""
    return _READ[name][1](row)


def agent_object(row: AgentRow) -> dict[str, Any]:
    """The agent's JSON object, without unknown values."""
    fields: dict[str, Any] = {}
    system: dict[str, Any] = {}
    for name, (_, read_field) in _READ.items():
        if name.startswith("os."):
            system[name[3:]] = read_field(row)
        else:
            fields[name] = read_field(row)
    return remove_nulls({**fields, "os": system})


_DATE_SIGNS = frozenset("0123456789-:t+")
_DATE_MARKS = frozenset("-:")
_DAY_S = 86400
"""Days in UTC all have this length."""


def is_of_date(wanted: str) -> bool:
    """True for a text that looks like a part of a date.

    Digits alone do not count: people search them in names and addresses, not in the seconds of a keepalive.
    """
    return _DATE_SIGNS.issuperset(wanted) and not _DATE_MARKS.isdisjoint(wanted)


def date_test(wanted: str) -> Callable[[int], bool]:
    """A test whether the text of `moment` contains the text in lower case. Each day and each time is formatted once."""
    left, is_both, right = wanted.partition("t")

    def day(number: int) -> bool:
        text = (format_timestamp(number * _DAY_S + 1) or "")[:10]
        return text.endswith(left) if is_both else left in text

    def time(seconds: int) -> bool:
        text = f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}+00:00"
        return text.startswith(right) if is_both else left in text

    days, times = ValueCache(day), ValueCache(time)

    def test(at: int) -> bool:
        number, seconds = divmod(at, _DAY_S)
        if is_both:
            return bool(at) and days[number] and times[seconds]
        return bool(at) and (days[number] or times[seconds])

    return test


_SEARCHED = ("status", "group_config_status", "node_name", "manager", "version", "configSum", "mergedSum", "os.name",
             "os.version", "os.platform", "os.codename", "os.arch")  # fmt: skip


def shared_search_text(row: AgentRow) -> str:
    """The searchable text that an agent may share with others, in lower case."""
    texts = [text for name in _SEARCHED if (text := read_agent_field(row, name))]
    return "\0".join([*texts, *row.agent.groups]).lower()


def own_search_text(agent: Agent, status: AgentStatus) -> str:
    """The searchable text that belongs to one agent alone, in lower case."""
    uname = status.os_uname or status.uname or ""
    return f"{agent.id}\0{agent.name}\0{agent.ip}\0{status.address or ''}\0{uname}".lower()


def _contains_text(row: AgentRow, wanted: str) -> bool:
    """True when some field contains the text."""
    if wanted in own_search_text(row.agent, row.status) or wanted in shared_search_text(row):
        return True
    return is_of_date(wanted) and any(
        map(date_test(wanted), (int(get(row) or 0) for get in _SECONDS.values()))
    )


_GETTERS: dict[str, Callable[[AgentRow], Any]] = {**_SECONDS, "group": lambda row: row.agent.groups or None}


def field_getter(name: str) -> Callable[[AgentRow], Any]:
    """A function that reads a field for comparisons: dates as seconds since 1970, groups as a tuple."""
    return _GETTERS.get(name) or _READ[name][1]


SHAPE: ListShape[AgentRow] = ListShape(
    fields=FIELDS,
    read=read_agent_field,
    build=agent_object,
    ident="id",
    order="+id",
    is_database=True,
    holds=_contains_text,
    getter=field_getter,
)


def counts(states: Mapping[str, int]) -> dict[str, int]:
    """Number of agents by state, with all states named and the sum under `total`."""
    names = ("active", "disconnected", "never_connected", "pending")
    return {**{name: states.get(name, 0) for name in names}, "total": sum(states.values())}


def count_by_fields(
    tally: Mapping[tuple[Any, ...], int], fields: Iterable[str], *, missing: str | None = "N/A"
) -> list[dict[str, Any]]:
    """Number of agents by combination of fields, the most frequent first. `missing` None leaves incomplete ones out."""
    names, texts = tuple(fields), Counter[tuple[str, ...]]()
    for values, count in tally.items():
        if missing is not None or None not in values:
            texts[
                tuple(_format_field(value, name, missing) for name, value in zip(names, values, strict=True))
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


def _format_field(value: Any, name: str, missing: str | None) -> str:
    if value is None:
        return missing or ""
    if name in _SECONDS:
        return format_timestamp(value) or ""
    return ",".join(value) if isinstance(value, tuple) else str(value)


def count_group_members(tally: Mapping[tuple[Any, ...], int]) -> dict[str, int]:
    """Number of agents by group, computed from the counts of their lists of groups."""
    member_counts = Counter[str]()
    for (groups,), count in tally.items():
        member_counts.update(dict.fromkeys(groups or (), count))
    return dict(sorted(member_counts.items()))


def parse_force_option(body: Mapping[str, Any]) -> ReplaceAfter | None:
    """The option `force` in the format of the registry's command; None when it is off."""
    force = body.get("force", {})
    disconnected = force.get("disconnected_time", {})
    times = (disconnected.get("value", "1h"), force.get("after_registration_time", "1h"))
    if not force.get("enabled", True):
        return None
    disconnected_s = int(parse_duration(times[0])) if disconnected.get("enabled", True) else 0
    return ReplaceAfter(
        disconnected_time_s=disconnected_s, after_registration_time_s=int(parse_duration(times[1]))
    )
