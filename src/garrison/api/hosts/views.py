"""The operations under /x/v1/hosts, all of them our own. Each runs in a thread, on one view of the store.

docs/hosts.md shows the answers.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial

from garrison.api.agents.items import NEVER, AgentRow
from garrison.api.agents.routes import AGENT, AGENTS
from garrison.api.agents.views import Answer, required_row
from garrison.api.alerts.filter import QUERY, TEXT
from garrison.api.hosts.arguments import (
    AS_OF,
    build_selection,
    identity_of,
    parse_start_parameter,
    parse_time_parameter,
    readable_agents,
    time_parameter,
)
from garrison.api.hosts.changes_reader import (
    enrollment_changes,
    enrollment_differences,
    host_changes,
    host_differences,
    time_differences,
)
from garrison.api.hosts.pages import fetch_row_page, fetch_value_page
from garrison.api.hosts.past import HostPast, HostState
from garrison.api.http import envelope, formats
from garrison.api.http.envelope import Failures, result_texts
from garrison.api.http.errors import failure
from garrison.api.http.listing import ListOptions, ListPage
from garrison.api.http.parameters import LIMIT, OFFSET, SEARCH, Parameter, list_parameters, parse_list_options
from garrison.api.http.routes import Call, Route, route
from garrison.api.ports import Api
from garrison.core.rpc import Document
from garrison.hosts.queries import kinds
from garrison.hosts.queries.kinds import INVENTORY_READ, KINDS, SINCE, HostKind
from garrison.hosts.queries.rows import SelectedRows, apply_match, require_retained
from garrison.hosts.queries.selection import RowSelection
from garrison.hosts.reader import HostReader
from garrison.hosts.schema import END_OF_TIME, SECOND, to_timestamp_us

RECENT_S = 3600
"""File changes before an alert."""

LASTING = "os packages hotfixes ports users groups services browser_extensions files checks".split()
"""The kinds whose changes are listed by default. Processes come and go."""

View = Callable[[Call, Api, HostReader], Answer]


def host_routes() -> list[Route]:
    """All operations under /x/v1/hosts."""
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
        ("", "search all hosts", _search_hosts, (*rows, AGENTS, *list_parameters("distinct q"), QUERY)),
        (
            "/values",
            "values by their number of hosts",
            _count_hosts_by_value,
            (*rows, AGENTS, by, order, *page),
        ),
        ("/{agent_id}", "summary of a host", _get_host_summary, (AS_OF,)),
        ("/{agent_id}/items", "rows of a host", _list_host_items, (*rows, *list_parameters("q"), QUERY)),
        ("/{agent_id}/changes", "changes of a host, newest first", _list_host_changes, span),
        ("/{agent_id}/diff", "differences between two moments or hosts", _diff_host_states, (*span, other)),
        (
            "/{agent_id}/moment",
            "activity on a host",
            _get_activity_at_time,
            (time_parameter("at", "the moment"), LIMIT),
        ),
    )
    return [
        route(
            f"GET /x/v1/hosts{end}",
            INVENTORY_READ,
            about,
            partial(_run_view_in_thread, view),
            path=[AGENT] if "{" in end else [],
            query=query,
        )
        for end, about, view, query in table
    ]


async def _run_view_in_thread(view: View, call: Call, api: Api) -> Answer:
    return await api.hosts.read(partial(view, call, api), is_fleet="agents_list" in call.values)


def _build_list_response(page: ListPage, failures: Failures | None = None, **more: object) -> Answer:
    answer = envelope.list_result(page.items, failures, result_texts("items", "were returned"), page.total)
    answer["data"] |= more
    return answer


def _paginate(call: Call, items: list[Document]) -> ListPage:
    return ListPage(items[call.values.get("offset", 0) :][: call["limit"]], len(items))


def _select_matching_rows(
    call: Call,
    api: Api,
    hosts: HostReader,
    failures: Failures,
    state: HostState | None = None,
    **more: kinds.HostField,
) -> SelectedRows:
    kind = KINDS[call["kind"]].with_fields(since=SINCE, **more)
    call.rights.require_on_any_resource(kind.action)
    agents = [state.agent] if state else readable_agents(call, api, kind.action, failures)
    selection = build_selection(call, kind, agents, as_of=state.as_of if state else None)
    if call["match"] is not None:
        apply_match(hosts, selection, call["match"])
    return SelectedRows(hosts, selection)


def _search_hosts(call: Call, api: Api, hosts: HostReader) -> Answer:
    failures = Failures()
    rows = _select_matching_rows(call, api, hosts, failures, agent_id=kinds.AGENT)
    page = fetch_row_page(rows, parse_list_options(call.values), "agent_id", ["agent_id"])
    for item in page.items:
        item["agent_id"], item["agent_name"] = identity_of(api, item["agent_id"])
    return _build_list_response(page, failures, total_hosts=rows.count_hosts())


def _count_hosts_by_value(call: Call, api: Api, hosts: HostReader) -> Answer:
    failures = Failures()
    rows = _select_matching_rows(call, api, hosts, failures)
    by = call["by"] or rows.kind.identity[:1]
    page = fetch_value_page(rows, by, parse_list_options(call.values), is_rare_first=call["order"] == "rare")
    for item in page.items:
        named = (identity_of(api, number) for number in item["agents"])
        item["agents"] = [{"id": identity, "name": name} for identity, name in named]
    return _build_list_response(page, failures, total_hosts=rows.count_reporting())


def _require_host(call: Call, api: Api, parameter: str = "agent_id") -> AgentRow:
    """Return the agent of a parameter. A removed agent counts, because its past stays. Errors 1701, 4000."""
    if (agent := api.agents.record(call[parameter])) is None or not agent.removed:
        return required_row(call, api, INVENTORY_READ, call[parameter])
    call.rights.require(INVENTORY_READ, (row := AgentRow(agent, NEVER)).facts())
    return row


def _select_readable_kinds(call: Call, default: Iterable[str], *rows: AgentRow) -> list[HostKind]:
    """Return the kinds that the caller may read on all hosts; error 4000 when `kinds` names another one."""
    given = call.values.get("kinds", ())
    for name in set(given):
        for row in rows:
            call.rights.require(KINDS[name].action, row.facts())
    chosen = (KINDS[name] for name in dict.fromkeys(given or default))
    return [kind for kind in chosen if all(call.rights.allows(kind.action, row.facts()) for row in rows)]


def _list_host_items(call: Call, api: Api, hosts: HostReader) -> Answer:
    host, kind = _require_host(call, api), KINDS[call["kind"]]
    call.rights.require(kind.action, host.facts())
    state = HostPast(call, api, hosts, host, [kind]).state(kind, parse_time_parameter(call, "as_of"))
    rows = _select_matching_rows(call, api, hosts, Failures(), state)
    order = "policy_id,id" if rows.kind.name == "checks" else rows.kind.identity[0]
    return _build_list_response(fetch_row_page(rows, parse_list_options(call.values), order))


def _get_host_summary(call: Call, api: Api, hosts: HostReader) -> Answer:
    host, counts, items = _require_host(call, api), {}, {}
    past = HostPast(call, api, hosts, host, readable := _select_readable_kinds(call, KINDS, host))
    for kind in readable:
        agent, as_of = past.state(kind, parse_time_parameter(call, "as_of"))
        rows = SelectedRows(hosts, build_selection(call, kind.with_fields(since=SINCE), [agent], as_of=as_of))
        counts[kind.name] = rows.count()
        if kind.name in ("os", "hardware", "policies"):
            items[kind.name] = fetch_row_page(
                rows, ListOptions(), "name" if kind.name == "policies" else "-since"
            ).items
    newest = {name: next(iter(items[name]), None) for name in ("os", "hardware")}
    return _build_host_response(host, **newest, policies=items.get("policies", []), counts=counts)


def _build_host_response(host: AgentRow, /, **members: object) -> Answer:
    return envelope.data_result({"agent_id": host.agent.id, "agent_name": host.agent.name, **members})


def _parse_time_range(call: Call, hosts: HostReader) -> tuple[int, int | None]:
    start = parse_start_parameter(call, "from", "to")
    return hosts.kept_since if start is None else start, parse_time_parameter(call, "to")


def _find_reported_kinds(
    call: Call, chosen: Sequence[HostKind], end: int | None, *pasts: HostPast
) -> tuple[list[HostKind], list[Document]]:
    """Return the kinds that all hosts had reported by `end`, and the gaps of an answer about them.

    A default kind that no host reports is no gap, unless all kinds are missing.
    """
    unknown = [past.unknown(chosen, end) for past in pasts]
    known = [kind for kind in chosen if not any(kind in lacking for lacking in unknown)]
    start, gaps = parse_time_parameter(call, "from"), []
    for past, lacking in zip(pasts, unknown, strict=True):
        if len(lacking) < len(chosen) and not call["kinds"]:
            lacking = [kind for kind in lacking if not all(kind in others for others in unknown)]
        gaps += [past.gap("no_data", lacking)] if lacking else []
        gaps += past.gaps(known, start, end)
    return known, gaps


def _build_timeline(
    hosts: HostReader, past: HostPast, chosen: Sequence[HostKind], start: int, end: int | None
) -> tuple[list[Document], bool]:
    """Return the changes under all ids of a host, newest first, and False when older ones are missing."""
    changes, is_complete, successor = list[Document](), True, None
    for agent, last in reversed(past.enrollments):
        if last <= start or not is_complete:
            break
        if successor is not None:
            changes += enrollment_changes(hosts, chosen, HostState(agent, last), successor, start, end)
        until = end if last == END_OF_TIME else min(last, END_OF_TIME if end is None else end)
        listed, is_complete = host_changes(hosts, chosen, agent, start, until)
        changes, successor = changes + listed, agent
    return changes, is_complete


def _list_host_changes(call: Call, api: Api, hosts: HostReader) -> Answer:
    host, (start, end) = _require_host(call, api), _parse_time_range(call, hosts)
    past = HostPast(call, api, hosts, host, chosen := _select_readable_kinds(call, LASTING, host))
    changes, is_complete = _build_timeline(hosts, past, chosen, start, end)
    return _build_list_response(
        _paginate(call, changes),
        is_complete=is_complete,
        gaps=_find_reported_kinds(call, chosen, end, past)[1],
    )


def _diff_host_states(call: Call, api: Api, hosts: HostReader) -> Answer:
    rows, (start, end), changes = [_require_host(call, api)], _parse_time_range(call, hosts), []
    if call["other"] is not None:
        if call["from"] is not None:
            raise failure(1307, "two hosts are compared at one moment; give 'to' without 'from'")
        rows.append(_require_host(call, api, "other"))
    chosen = _select_readable_kinds(call, LASTING, *rows)
    require_retained(hosts, start)
    require_retained(hosts, end)
    pasts = [HostPast(call, api, hosts, row, chosen) for row in rows]
    known, gaps = _find_reported_kinds(call, chosen, end, *pasts)
    for kind in known:
        before, after = pasts[0].state(kind, start if len(pasts) == 1 else end), pasts[-1].state(kind, end)
        if len(pasts) > 1:
            changes += host_differences(hosts, kind, before, after)
        elif before.agent == after.agent:
            changes += time_differences(hosts, kind, after.agent, before.as_of or 0, after.as_of)
        else:
            changes += enrollment_differences(hosts, kind, before, after)
    return _build_list_response(_paginate(call, changes), gaps=gaps)


def _get_activity_at_time(call: Call, api: Api, hosts: HostReader) -> Answer:
    host, as_of, now = _require_host(call, api), parse_time_parameter(call, "at"), to_timestamp_us(call.at)
    at = now if as_of is None else min(as_of, now)
    past = HostPast(call, api, hosts, host, watched := _select_readable_kinds(call, ["files"], host))
    states = {name: past.state(KINDS[name], as_of) for name in ("processes", "ports", "users")}
    active = {
        name: RowSelection(KINDS[name].with_fields(since=SINCE), [state.agent], state.as_of)
        for name, state in states.items()
    }
    active["ports"].require_listening()
    active["users"].conditions.append("r.login_status > 0")
    options = parse_list_options(call.values)
    pages = {
        name: fetch_row_page(SelectedRows(hosts, selection), options, "-since")
        for name, selection in active.items()
    }
    files, _ = _build_timeline(hosts, past, watched, at - RECENT_S * SECOND, as_of)
    pages["files"] = _paginate(call, files)
    lists = {name: {"items": page.items, "total": page.total} for name, page in pages.items()}
    return _build_host_response(host, at=formats.format_timestamp(at // SECOND), **lists)
