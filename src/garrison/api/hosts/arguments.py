"""The parameters that all operations on host states share, and their meaning. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from garrison.api.agents.views import select_rows
from garrison.api.alerts import filter as alert_filter
from garrison.api.http import formats
from garrison.api.http.envelope import Failures
from garrison.api.http.errors import failure
from garrison.api.http.parameters import Parameter
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.hosts.queries.kinds import AGENT, HostKind
from garrison.hosts.queries.selection import RowSelection
from garrison.hosts.schema import SECOND, agent_number, format_agent_id
from garrison.query import list_filter
from garrison.query.syntax import SEARCH, Dialect


def time_parameter(name: str, about: str) -> Parameter:
    """Return a parameter for a time."""
    return Parameter(
        name=name, form=formats.TIME, about=f"{about}: an ISO time, a span before now (7d), or now"
    )


AS_OF = time_parameter("as_of", "the state at this time")


def parse_time_parameter(call: Call, name: str) -> int | None:
    """Return the moment of a parameter; None for the present. Error 1412."""
    text = call.values.get(name)
    return None if text in (None, "now") else round(alert_filter.parameter_time(text, name, call.at) * SECOND)


def parse_start_parameter(call: Call, name: str, end: str) -> int | None:
    """Return the moment at which a time span starts; None without the parameter. Error 1412."""
    if call.values.get(name) is None:
        return None
    start, until = parse_time_parameter(call, name), parse_time_parameter(call, end)
    start = round(call.at.timestamp() * SECOND) if start is None else start
    if until is not None and start > until:
        raise failure(1412, f"'{name}' is later than '{end}'")
    return start


def readable_agents(call: Call, api: Api, action: str, failures: Failures) -> list[int] | None:
    """Return the numbers of the call's agents on which the action is allowed; None for all. Call it in a thread."""
    given = [call["agent_id"]] if "agent_id" in call.values else call["agents_list"]
    if not given and call.rights.allows_all(action, "agent:id"):
        return None
    return [agent_number(row.agent.id) for row in select_rows(call, api, action, given, failures)]


def build_selection(
    call: Call,
    kind: HostKind,
    agents: Sequence[int] | None,
    dialect: Dialect = SEARCH,
    *,
    as_of: int | None = None,
) -> RowSelection:
    """Return the rows that pass `as_of`, `q` and `search`. The argument replaces the call's `as_of`.

    Errors 1407 to 1409, 1412."""
    selection = RowSelection(kind, agents, as_of or parse_time_parameter(call, "as_of"))
    if text := call.values.get("q"):
        selection.require(list_filter.parse(text, dialect), call.at, dialect)
    if text := call.values.get("search"):
        selection.require_text(text, (field for field in kind.fields.values() if field is not AGENT))
    return selection


def identity_of(api: Api, number: int) -> tuple[str, str]:
    """Return the id and the name of an agent."""
    agent = api.agents.record(identity := format_agent_id(number))
    return identity, agent.name if agent else ""
