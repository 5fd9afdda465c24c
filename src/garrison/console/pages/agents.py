"""The list of agents: filters, CSV files, and orders to many agents."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from functools import partial
from typing import Any

from garrison.console.agents import bulk_order as agent_order
from garrison.console.agents.bulk_order import BulkOrder
from garrison.console.agents.bulk_runner import BulkCall, BulkProgress
from garrison.console.agents.filter import AgentFilter, filter_of
from garrison.console.agents.item import complete_agent
from garrison.console.choices import names
from garrison.console.languages import CHINESE
from garrison.console.page import File, Outcome, Page, PageRoute, Redirect, page_route
from garrison.console.pages.lost_agents import lost_of
from garrison.console.session import TranslatedText, error_message, message
from garrison.console.tables import MARK, as_csv
from garrison.console.visit import FormFields, Visit, path_part, query_text, values_of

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
        page_route("GET /agents", agents),
        page_route("GET /agents.csv", as_file),
        page_route("GET /agents/selected", selected),
        page_route("POST /agents/selected", give),
        page_route("GET /agents/progress", progress),
    ]


async def agents(visit: Visit) -> Page:
    """Show the list. If the API refuses the filter, the page shows the reason and keeps the fields."""
    wanted = filter_of(visit.query)
    offset = visit.query.whole("offset", 0, 10**8)
    limit = visit.query.whole("limit", ROWS, MAX_ROWS) or ROWS
    asked: dict[str, Any] = {
        **wanted.asked,
        "sort": visit.query["sort"],
        "offset": offset,
        "limit": limit,
    }
    found = await visit.try_get("/agents", **asked)
    rows = [complete_agent(each) for each in found.value["affected_items"]] if found.value else []
    return Page(
        "agents/list.html",
        {
            "found": found,
            "agents": rows,
            "lost": await lost_of(visit, rows),
            "call": f"GET /agents?{query_text(asked)}",
            "wanted": wanted,
            "known": {
                "nodes": await names(visit, "/cluster/nodes"),
                "groups": await names(visit, "/groups"),
            },
            "query": visit.query,
            "offset": offset,
            "limit": limit,
        },
    )


# -- a file -------------------------------------------------------------------------------------------------------------


async def as_file(visit: Visit) -> File:
    """Return the agents of the filter as a CSV stream, sorted by id."""
    wanted = filter_of(visit.query)
    first = await _some(visit, wanted, "000")
    mark = MARK if visit.reader_locale.code == CHINESE else b""
    return File(_lines(visit, wanted, first, mark), "text/csv; charset=utf-8", "agents.csv")


async def _lines(
    visit: Visit, wanted: AgentFilter, found: Sequence[dict[str, Any]], mark: bytes
) -> AsyncIterator[bytes]:
    yield mark + as_csv([COLUMNS])
    while found:
        yield as_csv([[_cell(agent, name) for name in COLUMNS] for agent in found])
        found = await _some(visit, wanted, found[-1]["id"]) if len(found) == ROWS_AT_ONCE else ()


async def _some(visit: Visit, wanted: AgentFilter, after: str) -> Sequence[dict[str, Any]]:
    """Return the next agents after an id. Deleted agents therefore cannot shift others out of the file."""
    asked: dict[str, Any] = {
        "q": wanted.line_after(after),
        "search": wanted.search,
        "select": COLUMNS,
        "limit": ROWS_AT_ONCE,
    }
    answer = await visit.send("GET", "/agents", query_text(asked))
    found: Sequence[dict[str, Any]] = values_of(answer)["data"]["affected_items"]
    return found


def _cell(agent: dict[str, Any], name: str) -> object:
    first, _, second = name.partition(".")
    value = agent.get(first, "")
    if second:
        value = value.get(second, "") if value else ""
    return " ".join(value) if isinstance(value, list) else value


# -- orders to many -----------------------------------------------------------------------------------------------------


async def selected(visit: Visit) -> Outcome:
    """Show the effect of an order before its confirmation."""
    act, group = visit.query["act"], visit.query["group"]
    back = f"/agents?{filter_of(FormFields(visit.query['list'])).address}"
    found, total = await _selection(visit)
    if act not in agent_order.ACTS or not found:
        visit.notify(error_message("No agent is selected. Select agents first."))
        return Redirect(back)
    needs_group = act in ("assign", "unassign")
    return Page(
        "agents/selected.html",
        {
            "plan": agent_order.plan(act, found, group=group, with_active=bool(visit.query["active"])),
            "groups": await names(visit, "/groups") if needs_group else [],
            "is_ready": bool(group) or not needs_group,
            "left_out": total - len(found),
            "back": back,
            "query": visit.query,
        },
    )


async def _selection(visit: Visit) -> tuple[Sequence[dict[str, Any]], int]:
    """Return the marked agents, or with `all` those of the filter, and their total number."""
    if visit.query["all"]:
        asked: dict[str, Any] = filter_of(FormFields(visit.query["list"])).asked
    else:
        marked = [each for each in visit.query.all("id") if each.isascii() and each.isdigit()]
        if not marked:
            return (), 0
        asked = {"agents_list": marked}
    data = await visit.get(
        "/agents", **asked, select="name,status,group,lastKeepAlive", limit=agent_order.MAX_SELECTED
    )
    return data["affected_items"], data["total_affected_items"]


async def give(visit: Visit) -> Redirect:
    """Carry out the order and return to the list or to the agent's page."""
    order = agent_order.sent_order(visit.form)
    back = f"/agents?{filter_of(FormFields(visit.form['list'])).address}"
    if order is None:
        visit.notify(error_message("No agent is selected. Select agents first."))
        return Redirect(back)
    if len(order.ids) > agent_order.MAX_IN_A_CALL:
        return _give_many(visit, order, back)
    data = await _call(visit, order)
    done, failed = data["total_affected_items"], data["failed_items"]
    visit.notify(_done(order, visit.reader_locale.number(done)))
    for each in failed[:3]:
        ids = ", ".join(each["id"][:10]) + ("…" if len(each["id"]) > 10 else "")
        visit.notify(
            error_message("Not done for %(ids)s: %(reason)s", ids=ids, reason=each["error"]["message"])
        )
    one = visit.form["at"]
    return Redirect(f"/agents/{path_part(one)}" if one and order.act != "delete" else back)


async def _call(visit: Visit, order: BulkOrder) -> Any:
    return (await visit.do(order.method, order.path, **order.query(), wait_for_complete=True))["data"]


def _give_many(visit: Visit, order: BulkOrder, back: str) -> Redirect:
    """Start an order of several calls and show its progress. Each session runs one such order at a time."""
    former = visit.session.progress
    if former is not None and not former.is_over:
        visit.notify(error_message("Your last order is still running. Wait until it is finished."))
        return Redirect("/agents/progress")
    found = BulkProgress(act=order.act, group=order.group, total=len(order.ids), back=back)
    visit.session.progress = found
    visit.orders.start(found, [BulkCall(part.ids, partial(_call, visit, part)) for part in order.parts()])
    return Redirect("/agents/progress")


async def progress(visit: Visit) -> Outcome:
    """Show the progress of the session's last long order."""
    found = visit.session.progress
    return Redirect("/agents") if found is None else Page("agents/progress.html", {"progress": found})


def _done(order: BulkOrder, count: str) -> TranslatedText:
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
