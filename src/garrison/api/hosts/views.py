"""The host inventory endpoints under /x/v1/hosts, which Wazuh does not have.

Each runs in a thread, on one snapshot of the host state store.

docs/hosts.md shows the responses.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Annotated, Literal

from msgspec import Meta, Struct, field

from garrison.api.agents.items import NEVER, AgentRow
from garrison.api.agents.routes import AGENTS
from garrison.api.agents.views import require_agent_row
from garrison.api.alerts.filter import QUERY, TEXT
from garrison.api.hosts.arguments import (
    AS_OF,
    build_host_state_row_filter,
    get_agent_id_and_name,
    parse_time_parameter,
    parse_time_range_start,
    select_permitted_agent_ids,
    time_parameter,
)
from garrison.api.hosts.changes_reader import (
    diff_across_enrollments,
    diff_host_over_time,
    diff_hosts,
    list_host_changes,
    list_reenrollment_changes,
)
from garrison.api.hosts.pages import fetch_host_counts_by_value, fetch_row_page
from garrison.api.hosts.past import HostHistory, HostState
from garrison.api.http import formats
from garrison.api.http.envelope import Failures, build_list_response_messages
from garrison.api.http.errors import build_api_error
from garrison.api.http.listing import ListOptions
from garrison.api.http.parameters import (
    LIMIT,
    OFFSET,
    SEARCH,
    Parameter,
    build_list_parameters,
)
from garrison.api.http.routes import Call
from garrison.api.http.typed_routes import TypedRoutes
from garrison.api.ports import Api
from garrison.hosts.queries import kinds
from garrison.hosts.queries.kinds import INVENTORY_READ, KINDS, SINCE, HostKind
from garrison.hosts.queries.rows import SelectedRows, filter_by_search_term, require_time_within_retention
from garrison.hosts.queries.selection import RowSelection
from garrison.hosts.reader import HostReader
from garrison.hosts.schema import END_OF_TIME, SECOND, to_timestamp_us
from garrison.web.answers.hosts import (
    HOSTS,
    ExampleHost,
    FleetRows,
    HostChange,
    HostChanges,
    HostDifferences,
    HostGap,
    HostMoment,
    HostRows,
    HostSummary,
    HostValues,
    MomentList,
)

RECENT_FILE_CHANGES_S = 3600
"""How many seconds before the requested time a host's activity report looks back for file changes."""

DEFAULT_CHANGE_KINDS = (
    "os packages hotfixes ports users groups services browser_extensions files checks".split()
)
"""The inventory kinds whose changes are listed by default. Processes are left out because they change constantly."""

_HOST = f"GET {HOSTS}/{{agent_id}}"
_RETURNED = build_list_response_messages("items", "were returned")
_KIND = Parameter(name="kind", choices=tuple(KINDS), default="packages")
_KINDS = Parameter(name="kinds", choices=tuple(KINDS), is_list=True, default=())

_AgentId = Annotated[str, formats.AGENT_ID, Meta(description="the id of the host's agent, such as 001")]
_Agents = Annotated[tuple[str, ...], AGENTS]
_Page = Annotated[ListOptions, (OFFSET, LIMIT)]

routes = TypedRoutes()


class _Rows(Struct, frozen=True):
    """The parameters that select rows."""

    kind: Annotated[str, _KIND]
    as_of: Annotated[str | None, AS_OF]
    match: Annotated[
        str, TEXT, Meta(description="a name with wildcards (*), a port, a file's hash, or openssl < 3.0.15")
    ] = ""


class _Span(Struct, frozen=True):
    """The parameters that select changes."""

    kinds: Annotated[tuple[str, ...], _KINDS]
    to: Annotated[str | None, time_parameter("to", "the end")]
    start: Annotated[str | None, time_parameter("from", "the start; by default that of the history")] = field(
        name="from"
    )


def _paginate(changes: list[HostChange], page: ListOptions) -> list[HostChange]:
    return changes[page.offset :][: page.limit]


def _select_rows(
    call: Call,
    hosts: HostReader,
    wanted: _Rows,
    options: ListOptions,
    agents: Sequence[int] | None,
    as_of: int | None,
    **extra_fields: kinds.HostField,
) -> SelectedRows:
    kind = KINDS[wanted.kind].with_fields(since=SINCE, **extra_fields)
    selection = build_host_state_row_filter(call, kind, agents, as_of, options)
    if wanted.match:
        filter_by_search_term(hosts, selection, wanted.match)
    return SelectedRows(hosts, selection)


def _select_agents(
    call: Call, api: Api, wanted: _Rows, agent_ids: Sequence[str], failures: Failures
) -> list[int] | None:
    call.rights.require_permission_on_any_resource(action := KINDS[wanted.kind].action)
    return select_permitted_agent_ids(call, api, action, agent_ids, failures)


@routes.add(f"GET {HOSTS}", INVENTORY_READ, "search all hosts", message=_RETURNED)
async def search_all_hosts(
    call: Call,
    api: Api,
    wanted: _Rows,
    agents_list: _Agents,
    options: Annotated[ListOptions, (*build_list_parameters("distinct q"), QUERY)],
) -> FleetRows:
    """Return one page of the matching rows of all hosts."""

    def read(hosts: HostReader) -> FleetRows:
        agents = _select_agents(call, api, wanted, agents_list, failures := Failures())
        as_of = parse_time_parameter(call, "as_of", wanted.as_of)
        rows = _select_rows(call, hosts, wanted, options, agents, as_of, agent_id=kinds.AGENT)
        page = fetch_row_page(rows, options, "agent_id", ["agent_id"])
        for item in page.items:
            item["agent_id"], item["agent_name"] = get_agent_id_and_name(api, item["agent_id"])
        return FleetRows(page.items, page.total, failures.describe(), total_hosts=rows.count_matching_hosts())

    return await api.hosts.read(read, is_fleet_wide=True)


@routes.add(f"GET {HOSTS}/values", INVENTORY_READ, "values by their number of hosts", message=_RETURNED)
async def count_hosts_by_value(
    call: Call,
    api: Api,
    wanted: _Rows,
    agents_list: _Agents,
    options: Annotated[ListOptions, (OFFSET, LIMIT, SEARCH, QUERY)],
    by: Annotated[tuple[Annotated[str, formats.FIELD], ...], Meta(description="the counted fields")] = (),
    order: Literal["rare", "common"] = "rare",
) -> HostValues:
    """Return one page of the values that the fields `by` have in the matching rows."""

    def read(hosts: HostReader) -> HostValues:
        agents = _select_agents(call, api, wanted, agents_list, failures := Failures())
        as_of = parse_time_parameter(call, "as_of", wanted.as_of)
        rows = _select_rows(call, hosts, wanted, options, agents, as_of)
        values, total = fetch_host_counts_by_value(
            rows,
            by or rows.kind.identity[:1],
            options,
            lambda number: ExampleHost(*get_agent_id_and_name(api, number)),
            is_rare_first=order == "rare",
        )
        return HostValues(values, total, failures.describe(), total_hosts=rows.count_reporting_agents())

    return await api.hosts.read(read, is_fleet_wide=True)


def _require_agent_including_removed(call: Call, api: Api, agent_id: str) -> AgentRow:
    """Return the agent with this id. Removed agents are found too, because their history is retained.

    Raise API error 1701 (unknown agent) or 4000 (permission denied).
    """
    if (agent := api.agents.get_agent_including_removed(agent_id)) is None or not agent.removed:
        return require_agent_row(call, api, INVENTORY_READ, agent_id)
    call.rights.require_permission(INVENTORY_READ, (row := AgentRow(agent, NEVER)).rbac_attributes())
    return row


def _select_permitted_inventory_kinds(
    call: Call, requested: Sequence[str], default_kinds: Iterable[str], *rows: AgentRow
) -> list[HostKind]:
    """Return the inventory kinds that the caller may read on all given hosts.

    Raise API error 4000 if a `requested` kind is forbidden.
    """
    for name in set(requested):
        for row in rows:
            call.rights.require_permission(KINDS[name].action, row.rbac_attributes())
    chosen = (KINDS[name] for name in dict.fromkeys(requested or default_kinds))
    return [
        kind for kind in chosen if all(call.rights.allows(kind.action, row.rbac_attributes()) for row in rows)
    ]


@routes.add(_HOST, INVENTORY_READ, "summary of a host")
async def summarize_host(
    call: Call, api: Api, agent_id: _AgentId, as_of: Annotated[str | None, AS_OF]
) -> HostSummary:
    """Return the system, the hardware, the policies and the numbers of rows of one host."""

    def read(hosts: HostReader) -> HostSummary:
        host, counts, items = _require_agent_including_removed(call, api, agent_id), {}, {}
        readable = _select_permitted_inventory_kinds(call, (), KINDS, host)
        past = HostHistory(call, api, hosts, host, readable)
        moment = parse_time_parameter(call, "as_of", as_of)
        for kind in readable:
            state = past.resolve_agent_id_at_time(kind, moment)
            rows = SelectedRows(
                hosts, RowSelection(kind.with_fields(since=SINCE), [state.agent], state.as_of)
            )
            counts[kind.name] = rows.count_rows()
            if kind.name in ("os", "hardware", "policies"):
                order = "name" if kind.name == "policies" else "-since"
                items[kind.name] = fetch_row_page(rows, ListOptions(), order).items
        return HostSummary(
            agent_id=host.agent.id,
            agent_name=host.agent.name,
            os=next(iter(items["os"]), None),
            hardware=next(iter(items["hardware"]), None),
            policies=items.get("policies", []),
            counts=counts,
            gaps=past.list_gaps_at(readable, moment),
        )

    return await api.hosts.read(read)


@routes.add(f"{_HOST}/items", INVENTORY_READ, "rows of a host", message=_RETURNED)
async def list_host_rows(
    call: Call,
    api: Api,
    agent_id: _AgentId,
    wanted: _Rows,
    options: Annotated[ListOptions, (*build_list_parameters("q"), QUERY)],
) -> HostRows:
    """Return one page of the matching rows of one host."""

    def read(hosts: HostReader) -> HostRows:
        host, kind = _require_agent_including_removed(call, api, agent_id), KINDS[wanted.kind]
        call.rights.require_permission(kind.action, host.rbac_attributes())
        past = HostHistory(call, api, hosts, host, [kind])
        as_of = parse_time_parameter(call, "as_of", wanted.as_of)
        state = past.resolve_agent_id_at_time(kind, as_of)
        rows = _select_rows(call, hosts, wanted, options, [state.agent], state.as_of)
        page = fetch_row_page(rows, options, "policy_id,id" if kind.name == "checks" else kind.identity[0])
        return HostRows(page.items, page.total, gaps=past.list_gaps_at([kind], as_of))

    return await api.hosts.read(read)


def _parse_time_range(call: Call, hosts: HostReader, span: _Span) -> tuple[int, int | None]:
    start = parse_time_range_start(call, ("from", span.start), ("to", span.to))
    return hosts.kept_since if start is None else start, parse_time_parameter(call, "to", span.to)


def _find_reported_kinds_and_data_gaps(
    call: Call, span: _Span, selected_kinds: Sequence[HostKind], end: int | None, *histories: HostHistory
) -> tuple[list[HostKind], list[HostGap]]:
    """Return the inventory kinds (packages, ports ...) that every host had reported by the time `end`, and a list of
    gaps that describe missing data.

    If the request names no `kinds`, a kind that no host reports is not listed as a gap, unless the host reported
    nothing at all.
    """
    unknown = [history.list_unreported_state_kinds(selected_kinds, end) for history in histories]
    reported = [kind for kind in selected_kinds if not any(kind in lacking for lacking in unknown)]
    start, gaps = parse_time_parameter(call, "from", span.start), list[HostGap]()
    for history, lacking in zip(histories, unknown, strict=True):
        if len(lacking) < len(selected_kinds) and not span.kinds:
            lacking = [kind for kind in lacking if not all(kind in others for others in unknown)]
        gaps += [history.describe_data_gap("no_data", lacking)] if lacking else []
        gaps += history.iter_data_gaps(reported, start, end)
    return reported, gaps


def _build_change_timeline(
    hosts: HostReader, history: HostHistory, selected_kinds: Sequence[HostKind], start: int, end: int | None
) -> tuple[list[HostChange], bool]:
    """Return a host's inventory changes under all its agent ids, newest first, and whether that list is complete."""
    changes, is_complete, successor = list[HostChange](), True, None
    for agent, last in reversed(history.enrollments):
        if last <= start or not is_complete:
            break
        if successor is not None:
            changes += list_reenrollment_changes(
                hosts, selected_kinds, HostState(agent, last), successor, start, end
            )
        until = end if last == END_OF_TIME else min(last, END_OF_TIME if end is None else end)
        listed, is_complete = list_host_changes(hosts, selected_kinds, agent, start, until)
        changes, successor = changes + listed, agent
    return changes, is_complete


@routes.add(f"{_HOST}/changes", INVENTORY_READ, "changes of a host, newest first", message=_RETURNED)
async def list_changes(call: Call, api: Api, agent_id: _AgentId, span: _Span, page: _Page) -> HostChanges:
    """Return one page of the changes of a host, under all its agent ids."""

    def read(hosts: HostReader) -> HostChanges:
        host = _require_agent_including_removed(call, api, agent_id)
        start, end = _parse_time_range(call, hosts, span)
        chosen = _select_permitted_inventory_kinds(call, span.kinds, DEFAULT_CHANGE_KINDS, host)
        past = HostHistory(call, api, hosts, host, chosen)
        changes, is_complete = _build_change_timeline(hosts, past, chosen, start, end)
        _, gaps = _find_reported_kinds_and_data_gaps(call, span, chosen, end, past)
        return HostChanges(_paginate(changes, page), len(changes), gaps=gaps, is_complete=is_complete)

    return await api.hosts.read(read)


@routes.add(f"{_HOST}/diff", INVENTORY_READ, "differences between two moments or hosts", message=_RETURNED)
async def list_differences(
    call: Call,
    api: Api,
    agent_id: _AgentId,
    span: _Span,
    page: _Page,
    other: Annotated[str, formats.AGENT_ID, Meta(description="compare with this agent")] = "",
) -> HostDifferences:
    """Return one page of the differences between two moments of a host, or between two hosts at one moment."""

    def read(hosts: HostReader) -> HostDifferences:
        rows = [_require_agent_including_removed(call, api, agent_id)]
        start, end = _parse_time_range(call, hosts, span)
        if other:
            if span.start is not None:
                raise build_api_error(1307, "two hosts are compared at one moment; give 'to' without 'from'")
            rows.append(_require_agent_including_removed(call, api, other))
        chosen = _select_permitted_inventory_kinds(call, span.kinds, DEFAULT_CHANGE_KINDS, *rows)
        require_time_within_retention(hosts, start)
        require_time_within_retention(hosts, end)
        pasts = [HostHistory(call, api, hosts, row, chosen) for row in rows]
        reported, gaps = _find_reported_kinds_and_data_gaps(call, span, chosen, end, *pasts)
        changes: list[HostChange] = []
        for kind in reported:
            before = pasts[0].resolve_agent_id_at_time(kind, end if other else start)
            after = pasts[-1].resolve_agent_id_at_time(kind, end)
            if other:
                changes += diff_hosts(hosts, kind, before, after)
            elif before.agent == after.agent:
                changes += diff_host_over_time(hosts, kind, after.agent, before.as_of or 0, after.as_of)
            else:
                changes += diff_across_enrollments(hosts, kind, before, after)
        return HostDifferences(_paginate(changes, page), len(changes), gaps=gaps)

    return await api.hosts.read(read)


@routes.add(f"{_HOST}/moment", INVENTORY_READ, "activity on a host")
async def show_moment(
    call: Call,
    api: Api,
    agent_id: _AgentId,
    at: Annotated[str | None, time_parameter("at", "the moment")],
    options: Annotated[ListOptions, (LIMIT,)],
) -> HostMoment:
    """Return the activity on a host at one time."""

    def read(hosts: HostReader) -> HostMoment:
        host = _require_agent_including_removed(call, api, agent_id)
        as_of, now = parse_time_parameter(call, "at", at), to_timestamp_us(call.at)
        moment = now if as_of is None else min(as_of, now)
        watched = _select_permitted_inventory_kinds(call, (), ["files"], host)
        past = HostHistory(call, api, hosts, host, watched)
        states = {
            name: past.resolve_agent_id_at_time(KINDS[name], as_of)
            for name in ("processes", "ports", "users")
        }
        active = {
            name: RowSelection(KINDS[name].with_fields(since=SINCE), [state.agent], state.as_of)
            for name, state in states.items()
        }
        active["ports"].filter_listening_ports()
        active["users"].conditions.append("r.login_status > 0")
        pages = (fetch_row_page(SelectedRows(hosts, rows), options, "-since") for rows in active.values())
        processes, ports, users = (MomentList(page.items, page.total) for page in pages)
        files, is_complete = _build_change_timeline(
            hosts, past, watched, moment - RECENT_FILE_CHANGES_S * SECOND, as_of
        )
        return HostMoment(
            agent_id=host.agent.id,
            agent_name=host.agent.name,
            at=formats.format_timestamp(moment // SECOND) or "",
            processes=processes,
            ports=ports,
            users=users,
            files=MomentList(_paginate(files, options), len(files), is_complete),
            gaps=past.list_gaps_at([*(KINDS[name] for name in states), *watched], as_of),
        )

    return await api.hosts.read(read)
