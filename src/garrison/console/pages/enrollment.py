"""Enrollment of agents: commands to copy, manual keys, and the newest agents."""

from __future__ import annotations

from typing import Any

from garrison.console.choices import fetch_names
from garrison.console.page import Page, PageRoute, page_route
from garrison.console.ports import ApiFault
from garrison.console.visit import FormFields, PageData, Visit
from garrison.core.version import PROTOCOL

SYSTEMS = ("deb", "rpm", "windows", "macos", "container")
WAYS = ("package", "garrison")
"""The package of a stock agent, or the Garrison agent."""
OF_OWN_AGENT = ("deb", "rpm")
"""Systems that support the Garrison agent."""
RECENT = 15


def routes() -> list[PageRoute]:
    """Return the routes of `/enroll`."""
    return [
        page_route("GET /enroll", show_enrollment),
        page_route("POST /enroll/password", reveal_password),
        page_route("POST /enroll/key", make_key),
    ]


async def show_enrollment(visit: Visit) -> Page:
    """Show the form with its commands. With `only=recent`, show only the newest agents, for updates of the page."""
    if visit.query["only"] == "recent":
        return Page("agents/enroll_recent.html", {"recent": await _fetch_recent_agents(visit)})
    return await _render_page(visit, visit.query)


async def reveal_password(visit: Visit) -> Page:
    """Show the password in the commands. This needs a form, because the journal records it."""
    return await _render_page(visit, visit.form, is_revealed=True)


async def make_key(visit: Visit) -> Page:
    """Create an agent and show its key with the commands. Only this page shows them."""
    name, ip = visit.form["name"], visit.form["ip"] or "any"
    made = (await visit.do("POST", "/agents", {"name": name, "ip": ip}))["data"]
    selection = _read_command_options(visit.form, await _fetch_node_addresses(visit))
    order = {
        "os": selection["os"],
        "address": selection["address"],
        "way": "key",
        "agent_id": made["id"],
        "reveal": True,
    }
    steps = await _fetch_commands(visit, order) if selection["address"] else None
    return await _render_page(visit, visit.form, made={"name": name, **made, "steps": steps})


def _read_command_options(given: FormFields, addresses: list[str]) -> dict[str, str]:
    """Return the options of the commands. The default address is the first node, with the others as fallbacks."""
    system = given["os"] if given["os"] in SYSTEMS else SYSTEMS[0]
    falls_back = len(addresses) > 1 and (given["fallbacks"] == "yes" or not given["address"])
    return {
        "os": system,
        "way": given["way"] if given["way"] in WAYS and system in OF_OWN_AGENT else WAYS[0],
        "address": given["address"] or (addresses[0] if addresses else ""),
        "fallbacks": "yes" if falls_back else "",
        "group": given["group"] or "default",
        "name": given["host"],
    }


async def _fetch_node_addresses(visit: Visit) -> list[str]:
    cluster = await visit.try_get("/x/v1/topology")
    return [node["address"] for node in cluster.value["view"]["nodes"]] if cluster.value else []


async def _render_page(
    visit: Visit, given: FormFields, *, is_revealed: bool = False, made: dict[str, Any] | None = None
) -> Page:
    addresses = await _fetch_node_addresses(visit)
    selection = _read_command_options(given, addresses)
    trust = await _fetch_trust_status(visit, selection)
    if trust is not None and trust.value and not trust.value["reason"]:
        selection["verify_manager"] = "yes" if given["verify_manager"] == "yes" else ""
    order: dict[str, Any] = {name: value for name, value in selection.items() if value}
    order |= {name: True for name in ("fallbacks", "verify_manager") if selection.get(name)}
    if is_revealed:
        order["reveal"] = True
    return Page(
        "agents/enroll.html",
        {
            "selection": selection,
            "package_version": PROTOCOL,
            "has_own": selection["os"] in OF_OWN_AGENT,
            "addresses": addresses,
            "trust": trust,
            "groups": await fetch_names(visit, "/groups"),
            "commands": await _fetch_commands(visit, order) if selection["address"] else None,
            "made": made,
            # An address that somebody gave is tried; one that is only proposed costs no time.
            "reach": await visit.try_get("/x/v1/enrollment/reach", address=selection["address"])
            if given["address"]
            else None,
            "recent": await _fetch_recent_agents(visit),
        },
    )


async def _fetch_trust_status(visit: Visit, selection: dict[str, str]) -> PageData | None:
    """Return whether agents can verify this cluster when they enroll."""
    if not selection["address"]:
        return None
    falls_back = "true" if selection["fallbacks"] else "false"
    return await visit.try_get("/x/v1/enrollment/trust", address=selection["address"], fallbacks=falls_back)


async def _fetch_commands(visit: Visit, order: dict[str, Any]) -> PageData:
    try:
        return PageData((await visit.do("POST", "/x/v1/enrollment/commands", order))["data"])
    except ApiFault as fault:
        if fault.status == 401:
            raise
        return PageData(fault=fault)


async def _fetch_recent_agents(visit: Visit) -> PageData:
    part = await visit.try_get("/x/v1/enrollment/recent")
    return part if part.value is None else PageData(part.value["affected_items"][:RECENT])
