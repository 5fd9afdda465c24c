"""The host inventory endpoints under /x/v1/hosts, which Wazuh does not have.

Each runs in a thread, on one snapshot of the host state store.

docs/hosts.md shows the responses.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial

from garrison.api.agents.items import NEVER, AgentRow
from garrison.api.agents.routes import AGENT, AGENTS
from garrison.api.agents.views import Answer, require_agent_row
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
from garrison.api.http import envelope, formats
from garrison.api.http.envelope import Failures, build_list_response_messages
from garrison.api.http.errors import build_api_error
from garrison.api.http.listing import ListOptions, ListPage
from garrison.api.http.parameters import (
    LIMIT,
    OFFSET,
    SEARCH,
    Parameter,
    build_list_parameters,
    parse_list_options,
)
from garrison.api.http.routes import Call, Route, route
from garrison.api.ports import Api
from garrison.core.rpc import Document
from garrison.hosts.queries import kinds
from garrison.hosts.queries.kinds import INVENTORY_READ, KINDS, SINCE, HostKind
from garrison.hosts.queries.rows import SelectedRows, filter_by_search_term, require_time_within_retention
from garrison.hosts.queries.selection import RowSelection
from garrison.hosts.reader import HostReader
from garrison.hosts.schema import END_OF_TIME, SECOND, to_timestamp_us

RECENT_FILE_CHANGES_S = 3600
"""How many seconds before the requested time a host's activity report looks back for file changes."""

DEFAULT_CHANGE_KINDS = (
    "os packages hotfixes ports users groups services browser_extensions files checks".split()
)
"""The inventory kinds whose changes are listed by default. Processes are left out because they change constantly."""

View = Callable[[Call, Api, HostReader], Answer]


def build_host_routes() -> list[Route]:
    """Return the routes of all host inventory endpoints under /x/v1/hosts."""
    kind = Parameter(name="kind", choices=tuple(KINDS), default="packages")
    match = Parameter(
        name="match", form=TEXT, about="a name with wildcards (*), a port, a file's hash, or openssl < 3.0.15"
    )
    span = (
        time_parameter("from", "the start; by default that of the history"),
        time_parameter("to", "the end"),
        Parameter(name="kinds", choices=tuple(KINDS), is_list=True, default=()),
        OFFSET,
        LIMIT,
    )
    other = Parameter(name="other", form=formats.AGENT_ID, about="compare with this agent")
    by = Parameter(name="by", form=formats.FIELD, is_list=True, about="the counted fields")
    order = Parameter(name="order", choices=("rare", "common"), default="rare")
    rows, page = (kind, match, AS_OF), (OFFSET, LIMIT, SEARCH, QUERY)
    table: tuple[tuple[str, str, View, tuple[Parameter, ...]], ...] = (
        (
            "",
            "search all hosts",
            _search_inventory_of_all_hosts,
            (*rows, AGENTS, *build_list_parameters("distinct q"), QUERY),
        ),
        (
            "/values",
            "values by their number of hosts",
            _count_hosts_by_value,
            (*rows, AGENTS, by, order, *page),
        ),
        ("/{agent_id}", "summary of a host", _get_host_summary, (AS_OF,)),
        (
            "/{agent_id}/items",
            "rows of a host",
            _list_host_inventory_rows,
            (*rows, *build_list_parameters("q"), QUERY),
        ),
        ("/{agent_id}/changes", "changes of a host, newest first", _list_host_changes, span),
        ("/{agent_id}/diff", "differences between two moments or hosts", _diff_host_states, (*span, other)),
        (
            "/{agent_id}/moment",
            "activity on a host",
            _get_host_activity_at_time,
            (time_parameter("at", "the moment"), LIMIT),
        ),
    )
    return [
        route(
            f"GET /x/v1/hosts{path_suffix}",
            INVENTORY_READ,
            summary,
            partial(_run_view_in_thread, view),
            path=[AGENT] if "{" in path_suffix else [],
            query=query,
        )
        for path_suffix, summary, view, query in table
    ]


async def _run_view_in_thread(view: View, call: Call, api: Api) -> Answer:
    return await api.hosts.read(partial(view, call, api), is_fleet_wide="agents_list" in call.values)


def _build_list_response(page: ListPage, failures: Failures | None = None, **extra_data: object) -> Answer:
    response = envelope.build_list_response(
        page.items, failures, build_list_response_messages("items", "were returned"), page.total
    )
    response["data"] |= extra_data
    return response


def _paginate(call: Call, items: list[Document]) -> ListPage:
    return ListPage(items[call.values.get("offset", 0) :][: call["limit"]], len(items))


def _select_inventory_rows_for_request(
    call: Call,
    api: Api,
    host_reader: HostReader,
    failures: Failures,
    host_state: HostState | None = None,
    **extra_fields: kinds.HostField,
) -> SelectedRows:
    kind = KINDS[call["kind"]].with_fields(since=SINCE, **extra_fields)
    call.rights.require_permission_on_any_resource(kind.action)
    agents = (
        [host_state.agent] if host_state else select_permitted_agent_ids(call, api, kind.action, failures)
    )
    selection = build_host_state_row_filter(
        call, kind, agents, as_of=host_state.as_of if host_state else None
    )
    if call["match"] is not None:
        filter_by_search_term(host_reader, selection, call["match"])
    return SelectedRows(host_reader, selection)


def _search_inventory_of_all_hosts(call: Call, api: Api, hosts: HostReader) -> Answer:
    failures = Failures()
    rows = _select_inventory_rows_for_request(call, api, hosts, failures, agent_id=kinds.AGENT)
    page = fetch_row_page(rows, parse_list_options(call.values), "agent_id", ["agent_id"])
    for item in page.items:
        item["agent_id"], item["agent_name"] = get_agent_id_and_name(api, item["agent_id"])
    return _build_list_response(page, failures, total_hosts=rows.count_matching_hosts())


def _count_hosts_by_value(call: Call, api: Api, hosts: HostReader) -> Answer:
    failures = Failures()
    rows = _select_inventory_rows_for_request(call, api, hosts, failures)
    by = call["by"] or rows.kind.identity[:1]
    page = fetch_host_counts_by_value(
        rows, by, parse_list_options(call.values), is_rare_first=call["order"] == "rare"
    )
    for item in page.items:
        named = (get_agent_id_and_name(api, number) for number in item["agents"])
        item["agents"] = [{"id": identity, "name": name} for identity, name in named]
    return _build_list_response(page, failures, total_hosts=rows.count_reporting_agents())


def _require_agent_including_removed(call: Call, api: Api, parameter: str = "agent_id") -> AgentRow:
    """Return the agent whose id is in the named request parameter.

    Removed agents are found too, because their history is retained.

    Raise API error 1701 (unknown agent) or 4000 (permission denied).
    """
    if (agent := api.agents.get_agent_including_removed(call[parameter])) is None or not agent.removed:
        return require_agent_row(call, api, INVENTORY_READ, call[parameter])
    call.rights.require_permission(INVENTORY_READ, (row := AgentRow(agent, NEVER)).rbac_attributes())
    return row


def _select_permitted_inventory_kinds(
    call: Call, default_kinds: Iterable[str], *rows: AgentRow
) -> list[HostKind]:
    """Return the inventory kinds that the caller may read on all given hosts.

    Raise API error 4000 if the `kinds` parameter names a forbidden kind.
    """
    requested = call.values.get("kinds", ())
    for name in set(requested):
        for row in rows:
            call.rights.require_permission(KINDS[name].action, row.rbac_attributes())
    chosen = (KINDS[name] for name in dict.fromkeys(requested or default_kinds))
    return [
        kind for kind in chosen if all(call.rights.allows(kind.action, row.rbac_attributes()) for row in rows)
    ]


def _list_host_inventory_rows(call: Call, api: Api, hosts: HostReader) -> Answer:
    host, kind = _require_agent_including_removed(call, api), KINDS[call["kind"]]
    call.rights.require_permission(kind.action, host.rbac_attributes())
    state = HostHistory(call, api, hosts, host, [kind]).resolve_agent_id_at_time(
        kind, parse_time_parameter(call, "as_of")
    )
    rows = _select_inventory_rows_for_request(call, api, hosts, Failures(), state)
    order = "policy_id,id" if rows.kind.name == "checks" else rows.kind.identity[0]
    return _build_list_response(fetch_row_page(rows, parse_list_options(call.values), order))


def _get_host_summary(call: Call, api: Api, hosts: HostReader) -> Answer:
    host, counts, items = _require_agent_including_removed(call, api), {}, {}
    past = HostHistory(
        call, api, hosts, host, readable := _select_permitted_inventory_kinds(call, KINDS, host)
    )
    for kind in readable:
        agent, as_of = past.resolve_agent_id_at_time(kind, parse_time_parameter(call, "as_of"))
        rows = SelectedRows(
            hosts, build_host_state_row_filter(call, kind.with_fields(since=SINCE), [agent], as_of=as_of)
        )
        counts[kind.name] = rows.count_rows()
        if kind.name in ("os", "hardware", "policies"):
            items[kind.name] = fetch_row_page(
                rows, ListOptions(), "name" if kind.name == "policies" else "-since"
            ).items
    newest = {name: next(iter(items[name]), None) for name in ("os", "hardware")}
    return _build_host_response(host, **newest, policies=items.get("policies", []), counts=counts)


def _build_host_response(host: AgentRow, /, **members: object) -> Answer:
    return envelope.build_data_response({"agent_id": host.agent.id, "agent_name": host.agent.name, **members})


def _parse_time_range(call: Call, hosts: HostReader) -> tuple[int, int | None]:
    start = parse_time_range_start(call, "from", "to")
    return hosts.kept_since if start is None else start, parse_time_parameter(call, "to")


def _find_reported_kinds_and_data_gaps(
    call: Call, selected_kinds: Sequence[HostKind], end: int | None, *histories: HostHistory
) -> tuple[list[HostKind], list[Document]]:
    """Return the inventory kinds (packages, ports ...) that every host had reported by the time `end`, and a list of
    gaps that describe missing data.

    If the request names no `kinds`, a kind that no host reports is not listed as a gap, unless the host reported
    nothing at all.
    """
    unknown = [history.list_unreported_state_kinds(selected_kinds, end) for history in histories]
    reported = [kind for kind in selected_kinds if not any(kind in lacking for lacking in unknown)]
    start, gaps = parse_time_parameter(call, "from"), []
    for history, lacking in zip(histories, unknown, strict=True):
        if len(lacking) < len(selected_kinds) and not call["kinds"]:
            lacking = [kind for kind in lacking if not all(kind in others for others in unknown)]
        gaps += [history.describe_data_gap("no_data", lacking)] if lacking else []
        gaps += history.iter_data_gaps(reported, start, end)
    return reported, gaps


def _build_change_timeline(
    hosts: HostReader, history: HostHistory, selected_kinds: Sequence[HostKind], start: int, end: int | None
) -> tuple[list[Document], bool]:
    """Return a host's inventory changes under all its agent ids, newest first, and whether that list is complete."""
    changes, is_complete, successor = list[Document](), True, None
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


def _list_host_changes(call: Call, api: Api, hosts: HostReader) -> Answer:
    host, (start, end) = _require_agent_including_removed(call, api), _parse_time_range(call, hosts)
    past = HostHistory(
        call, api, hosts, host, chosen := _select_permitted_inventory_kinds(call, DEFAULT_CHANGE_KINDS, host)
    )
    changes, is_complete = _build_change_timeline(hosts, past, chosen, start, end)
    return _build_list_response(
        _paginate(call, changes),
        is_complete=is_complete,
        gaps=_find_reported_kinds_and_data_gaps(call, chosen, end, past)[1],
    )


def _diff_host_states(call: Call, api: Api, hosts: HostReader) -> Answer:
    rows, (start, end), changes = (
        [_require_agent_including_removed(call, api)],
        _parse_time_range(call, hosts),
        [],
    )
    if call["other"] is not None:
        if call["from"] is not None:
            raise build_api_error(1307, "two hosts are compared at one moment; give 'to' without 'from'")
        rows.append(_require_agent_including_removed(call, api, "other"))
    chosen = _select_permitted_inventory_kinds(call, DEFAULT_CHANGE_KINDS, *rows)
    require_time_within_retention(hosts, start)
    require_time_within_retention(hosts, end)
    pasts = [HostHistory(call, api, hosts, row, chosen) for row in rows]
    reported, gaps = _find_reported_kinds_and_data_gaps(call, chosen, end, *pasts)
    for kind in reported:
        before, after = (
            pasts[0].resolve_agent_id_at_time(kind, start if len(pasts) == 1 else end),
            pasts[-1].resolve_agent_id_at_time(kind, end),
        )
        if len(pasts) > 1:
            changes += diff_hosts(hosts, kind, before, after)
        elif before.agent == after.agent:
            changes += diff_host_over_time(hosts, kind, after.agent, before.as_of or 0, after.as_of)
        else:
            changes += diff_across_enrollments(hosts, kind, before, after)
    return _build_list_response(_paginate(call, changes), gaps=gaps)


def _get_host_activity_at_time(call: Call, api: Api, hosts: HostReader) -> Answer:
    host, as_of, now = (
        _require_agent_including_removed(call, api),
        parse_time_parameter(call, "at"),
        to_timestamp_us(call.at),
    )
    at = now if as_of is None else min(as_of, now)
    past = HostHistory(
        call, api, hosts, host, watched := _select_permitted_inventory_kinds(call, ["files"], host)
    )
    states = {
        name: past.resolve_agent_id_at_time(KINDS[name], as_of) for name in ("processes", "ports", "users")
    }
    active = {
        name: RowSelection(KINDS[name].with_fields(since=SINCE), [state.agent], state.as_of)
        for name, state in states.items()
    }
    active["ports"].filter_listening_ports()
    active["users"].conditions.append("r.login_status > 0")
    options = parse_list_options(call.values)
    pages = {
        name: fetch_row_page(SelectedRows(hosts, selection), options, "-since")
        for name, selection in active.items()
    }
    files, _ = _build_change_timeline(hosts, past, watched, at - RECENT_FILE_CHANGES_S * SECOND, as_of)
    pages["files"] = _paginate(call, files)
    lists = {name: {"items": page.items, "total": page.total} for name, page in pages.items()}
    return _build_host_response(host, at=formats.format_timestamp(at // SECOND), **lists)
