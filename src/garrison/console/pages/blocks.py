"""The list of blocks, and the forms that block an address and isolate a host. Source: docs/active-responses.md."""

from __future__ import annotations

from typing import Any

from garrison.console.page import Page, PageRoute, Redirect, page_route
from garrison.console.ports import ApiFault
from garrison.console.session import error_message, message
from garrison.console.visit import FormFields, Visit, quote_path_segment
from garrison.core.blocks import DEFAULT_TIMEOUT_S, READY_BLOCKS
from garrison.core.log import join_first
from garrison.core.rpc import validate_and_convert
from garrison.web.answers.blocks import BLOCKS, BlockList
from garrison.web.answers.results import Listed

ROWS = 50
MAX_OFFERED_HOSTS = 200
"""Hosts in the form of a new block. With more, the form says so and offers a search."""
ISOLATION_TIMEOUTS_S = (600, 3600, 4 * 3600, 86_400)


def routes() -> list[PageRoute]:
    """Return the routes of `/blocks`."""
    return [
        page_route("GET /blocks", list_blocks),
        page_route("GET /blocks/new", show_new_block),
        page_route("POST /blocks/new", block_address),
        page_route("POST /blocks/lift", lift_block),
        page_route("GET /blocks/isolate", confirm_isolation),
        page_route("POST /blocks/isolate", isolate_host),
        page_route("POST /blocks/release", lift_isolation),
    ]


async def list_blocks(visit: Visit) -> Page:
    """Show one page of the blocks: isolations first, then the newest."""
    query, offset = visit.query, visit.query.get_int("offset", 0, 10**6)
    filters = {name: query[name] for name in ("agent", "search") if query[name]}
    listed = await visit.get_as(BlockList, BLOCKS, offset=offset, limit=ROWS, **filters)
    return Page("blocks/list.html", {"listed": listed, "query": query, "offset": offset, "limit": ROWS})


async def show_new_block(visit: Visit, refusal: ApiFault | None = None) -> Page:
    """Show the form with the active hosts."""
    fields = visit.form if refusal else visit.query
    search = {"search": fields["hosts"]} if fields["hosts"] else {}
    hosts = await visit.get(
        "/agents",
        status="active,pending",
        q="id!=000",
        select="name",
        sort="name",
        limit=MAX_OFFERED_HOSTS,
        **search,
    )
    values = {"hosts": hosts, "fields": fields, "timeouts": list(READY_BLOCKS), "refusal": refusal}
    return Page("blocks/new.html", values, 400 if refusal else 200)


async def block_address(visit: Visit) -> Page | Redirect:
    """Send the block to the ticked hosts. A refused form keeps its values."""
    form = visit.form
    if not form.get_all("agent"):
        return await show_new_block(visit, ApiFault(400, "select at least one host"))
    body = {"address": form["address"], "agents": form.get_all("agent"), "timeout_s": _read_timeout_s(form)}
    try:
        sent = validate_and_convert((await visit.call_api("POST", BLOCKS, body))["data"], Listed[str])
    except ApiFault as fault:
        if fault.status in (401, 403):
            raise
        return await show_new_block(visit, fault)
    if missed := [str(agent_id) for failed in sent.failed_items for agent_id in failed.id]:
        visit.notify(error_message("The order did not reach %(hosts)s.", hosts=join_first(missed, 15)))
    visit.notify(message("The block of %(address)s is ordered.", address=form["address"]))
    return Redirect("/blocks")


async def lift_block(visit: Visit) -> Redirect:
    """Lift a block, or only remove it from the list."""
    forget = {"forget": "true"} if visit.form["forget"] else {}
    await visit.call_api("DELETE", f"{BLOCKS}/{quote_path_segment(visit.form['id'])}", **forget)
    visit.notify(message("The block is no longer listed.") if forget else message("The block is lifted."))
    return Redirect("/blocks")


async def confirm_isolation(visit: Visit, refusal: ApiFault | None = None) -> Page:
    """Ask for the time, and for the host's name as the confirmation."""
    fields = visit.form if refusal else visit.query
    agents = (await visit.get("/agents", agents_list=fields["agent"] or "none"))["affected_items"]
    if not agents:
        raise ApiFault(404, "there is no such agent")
    values: dict[str, Any] = {"agent": agents[0], "fields": fields, "refusal": refusal}
    return Page("blocks/isolate.html", values | {"timeouts": ISOLATION_TIMEOUTS_S}, 400 if refusal else 200)


async def isolate_host(visit: Visit) -> Page | Redirect:
    """Order the isolation, and show the list in which its result appears."""
    form = visit.form
    body = {
        "confirm": form["confirm"],
        "timeout_s": _read_timeout_s(form),
        "incident": form.get_int("incident", 0, 10**9),
    }
    try:
        await visit.call_api("PUT", _get_isolation_path(form), body)
    except ApiFault as fault:
        if fault.status != 400:
            raise
        return await confirm_isolation(visit, fault)
    visit.notify(message("The isolation of %(host)s is ordered.", host=form["confirm"]))
    return Redirect("/blocks")


async def lift_isolation(visit: Visit) -> Redirect:
    """End the isolation of a host."""
    await visit.call_api("DELETE", _get_isolation_path(visit.form))
    visit.notify(message("The isolation is lifted."))
    return Redirect("/blocks")


def _get_isolation_path(form: FormFields) -> str:
    return f"/x/v1/agents/{quote_path_segment(form['agent'])}/isolation"


def _read_timeout_s(form: FormFields) -> int:
    return form.get_int("timeout_s", DEFAULT_TIMEOUT_S, 10**9)
