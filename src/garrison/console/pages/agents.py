"""The list of agents: filters, CSV files, and orders to many agents."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from functools import partial
from typing import Any

from garrison.console.agents import bulk_order as agent_order
from garrison.console.agents.bulk_order import BulkOrder
from garrison.console.agents.bulk_runner import BulkCall, BulkProgress
from garrison.console.agents.filter import AgentFilter, parse_agent_filter
from garrison.console.agents.item import complete_agent
from garrison.console.choices import fetch_names
from garrison.console.languages import CHINESE
from garrison.console.page import File, Outcome, Page, PageRoute, Redirect, page_route
from garrison.console.pages.lost_agents import fetch_loss_times
from garrison.console.session import TranslatedText, error_message, message
from garrison.console.tables import MARK, as_csv
from garrison.console.visit import FormFields, Visit, decode_json_response, encode_query, quote_path_segment

ROWS, MAX_ROWS = 50, 500
"""Rows of a page: by default, and at most."""
ROWS_AT_ONCE = 10_000

COLUMNS = (
    "id name ip status node_name group version os.name os.version os.platform dateAdd lastKeepAlive "
    "group_config_status"
).split()
"""Columns of the CSV file. They have the API's names in every language, for programs."""


def routes() -> list[PageRoute]:
    """Return the routes of `/agents`, except those of one agent."""
    return [
        page_route("GET /agents", list_agents),
        page_route("GET /agents.csv", export_csv),
        page_route("GET /agents/selected", preview_bulk_action),
        page_route("POST /agents/selected", run_bulk_action),
        page_route("GET /agents/progress", show_progress),
    ]


async def list_agents(visit: Visit) -> Page:
    """Show the list. If the API refuses the filter, the page shows the reason and keeps the fields."""
    wanted = parse_agent_filter(visit.query)
    offset = visit.query.whole("offset", 0, 10**8)
    limit = visit.query.whole("limit", ROWS, MAX_ROWS) or ROWS
    asked: dict[str, Any] = {
        **wanted.asked,
        "sort": visit.query["sort"],
        "offset": offset,
        "limit": limit,
    }
    response = await visit.try_get("/agents", **asked)
    rows = [complete_agent(agent) for agent in response.value["affected_items"]] if response.value else []
    return Page(
        "agents/list.html",
        {
            "found": response,
            "agents": rows,
            "lost": await fetch_loss_times(visit, rows),
            "call": f"GET /agents?{encode_query(asked)}",
            "wanted": wanted,
            "known": {
                "nodes": await fetch_names(visit, "/cluster/nodes"),
                "groups": await fetch_names(visit, "/groups"),
            },
            "query": visit.query,
            "offset": offset,
            "limit": limit,
        },
    )


# -- a file -------------------------------------------------------------------------------------------------------------


async def export_csv(visit: Visit) -> File:
    """Return the agents of the filter as a CSV stream, sorted by id."""
    wanted = parse_agent_filter(visit.query)
    first = await _fetch_agents_after(visit, wanted, "000")
    mark = MARK if visit.reader_locale.code == CHINESE else b""
    return File(_stream_csv_lines(visit, wanted, first, mark), "text/csv; charset=utf-8", "agents.csv")


async def _stream_csv_lines(
    visit: Visit, wanted: AgentFilter, found: Sequence[dict[str, Any]], mark: bytes
) -> AsyncIterator[bytes]:
    yield mark + as_csv([COLUMNS])
    while found:
        yield as_csv([[_format_cell(agent, name) for name in COLUMNS] for agent in found])
        found = (
            await _fetch_agents_after(visit, wanted, found[-1]["id"]) if len(found) == ROWS_AT_ONCE else ()
        )


async def _fetch_agents_after(visit: Visit, wanted: AgentFilter, after: str) -> Sequence[dict[str, Any]]:
    """Return the next agents after an id. Deleted agents therefore cannot shift others out of the file."""
    asked: dict[str, Any] = {
        "q": wanted.query_after_id(after),
        "search": wanted.search,
        "select": COLUMNS,
        "limit": ROWS_AT_ONCE,
    }
    answer = await visit.send("GET", "/agents", encode_query(asked))
    batch: Sequence[dict[str, Any]] = decode_json_response(answer)["data"]["affected_items"]
    return batch


def _format_cell(agent: dict[str, Any], name: str) -> object:
    first, _, second = name.partition(".")
    value = agent.get(first, "")
    if second:
        value = value.get(second, "") if value else ""
    return " ".join(value) if isinstance(value, list) else value


# -- orders to many -----------------------------------------------------------------------------------------------------


async def preview_bulk_action(visit: Visit) -> Outcome:
    """Show the effect of an order before its confirmation."""
    act, group = visit.query["act"], visit.query["group"]
    back = f"/agents?{parse_agent_filter(FormFields(visit.query['list'])).address}"
    selected_agents, total = await _fetch_selected_agents(visit)
    if act not in agent_order.ACTS or not selected_agents:
        visit.notify(error_message("No agent is selected. Select agents first."))
        return Redirect(back)
    needs_group = act in ("assign", "unassign")
    return Page(
        "agents/selected.html",
        {
            "plan": agent_order.plan(
                act, selected_agents, group=group, with_active=bool(visit.query["active"])
            ),
            "groups": await fetch_names(visit, "/groups") if needs_group else [],
            "is_ready": bool(group) or not needs_group,
            "left_out": total - len(selected_agents),
            "back": back,
            "query": visit.query,
        },
    )


async def _fetch_selected_agents(visit: Visit) -> tuple[Sequence[dict[str, Any]], int]:
    """Return the marked agents, or with `all` those of the filter, and their total number."""
    if visit.query["all"]:
        asked: dict[str, Any] = parse_agent_filter(FormFields(visit.query["list"])).asked
    else:
        marked = [agent_id for agent_id in visit.query.all("id") if agent_id.isascii() and agent_id.isdigit()]
        if not marked:
            return (), 0
        asked = {"agents_list": marked}
    data = await visit.get(
        "/agents", **asked, select="name,status,group,lastKeepAlive", limit=agent_order.MAX_SELECTED
    )
    return data["affected_items"], data["total_affected_items"]


async def run_bulk_action(visit: Visit) -> Redirect:
    """Carry out the order and return to the list or to the agent's page."""
    order = agent_order.parse_bulk_form(visit.form)
    back = f"/agents?{parse_agent_filter(FormFields(visit.form['list'])).address}"
    if order is None:
        visit.notify(error_message("No agent is selected. Select agents first."))
        return Redirect(back)
    if len(order.ids) > agent_order.MAX_IN_A_CALL:
        return _start_bulk_job(visit, order, back)
    data = await _send_bulk_request(visit, order)
    done, failed = data["total_affected_items"], data["failed_items"]
    visit.notify(_make_success_message(order, visit.reader_locale.number(done)))
    for failure in failed[:3]:
        ids = ", ".join(failure["id"][:10]) + ("…" if len(failure["id"]) > 10 else "")
        visit.notify(
            error_message("Not done for %(ids)s: %(reason)s", ids=ids, reason=failure["error"]["message"])
        )
    one = visit.form["at"]
    return Redirect(f"/agents/{quote_path_segment(one)}" if one and order.act != "delete" else back)


async def _send_bulk_request(visit: Visit, order: BulkOrder) -> Any:
    return (await visit.do(order.method, order.path, **order.query(), wait_for_complete=True))["data"]


def _start_bulk_job(visit: Visit, order: BulkOrder, back: str) -> Redirect:
    """Start an order of several calls and show its progress. Each session runs one such order at a time."""
    former = visit.session.progress
    if former is not None and not former.is_over:
        visit.notify(error_message("Your last order is still running. Wait until it is finished."))
        return Redirect("/agents/progress")
    bulk_progress = BulkProgress(act=order.act, group=order.group, total=len(order.ids), back=back)
    visit.session.progress = bulk_progress
    visit.orders.start(
        bulk_progress,
        [BulkCall(part.ids, partial(_send_bulk_request, visit, part)) for part in order.parts()],
    )
    return Redirect("/agents/progress")


async def show_progress(visit: Visit) -> Outcome:
    """Show the progress of the session's last long order."""
    bulk_progress = visit.session.progress
    return (
        Redirect("/agents")
        if bulk_progress is None
        else Page("agents/progress.html", {"progress": bulk_progress})
    )


def _make_success_message(order: BulkOrder, count: str) -> TranslatedText:
    match order.act:
        case "restart":
            return message("Agents that restart now: %(count)s", count=count)
        case "reconnect":
            return message("Agents that reconnect now: %(count)s", count=count)
        case "assign":
            return message("Agents added to the group %(group)s: %(count)s", count=count, group=order.group)
        case "unassign":
            return message(
                "Agents removed from the group %(group)s: %(count)s", count=count, group=order.group
            )
    return message("Agents deleted: %(count)s", count=count)
