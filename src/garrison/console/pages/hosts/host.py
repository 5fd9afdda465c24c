"""Console pages for one host's inventory, now or at an earlier time: summary, inventory lists, timeline of changes, and
comparisons.

A new tab needs a route whose handler returns `render_host_page`, and a line in `templates/hosts/host.html`.
"""

from __future__ import annotations

from datetime import timedelta
from functools import partial
from typing import Any

from garrison.console.choices import find_agent_by_id_or_name
from garrison.console.languages import to_datetime, to_utc_text
from garrison.console.page import Handler, Outcome, Page, PageRoute, Redirect, page_route
from garrison.console.pages.agent import fetch_agent_from_url_id
from garrison.console.pages.hosts.kinds import KINDS
from garrison.console.ports import ApiFault
from garrison.console.visit import PageData, Visit
from garrison.web.answers.hosts import HOSTS, HostChanges, HostDifferences, HostMoment, HostRows, HostSummary

ROWS, RECENT_CHANGES = 50, 8
MAX_RESULT_WINDOW = 100_000
"""The API returns only this many rows of one list, over all pages."""
RESULTS = ("failed", "passed", "not applicable")
AFTER_ALERT_S = 2
"""Seconds added to an alert's time when the console shows the host's state at that alert.

The change that raised the alert is stored slightly after the alert's timestamp.
"""


def routes() -> list[PageRoute]:
    """Return the routes of `/hosts/{id}`."""
    tabs: dict[str, Handler] = {
        f"/{kind.tab}": partial(show_host_inventory_tab, kind.tab) for kind in KINDS.values() if kind.tab
    }
    tabs |= {
        "": show_summary,
        "/timeline": show_timeline,
        "/compare": show_host_state_diff,
        "/moment": show_host_state_at_time,
    }
    return [
        page_route(f"GET /hosts/{{id}}{tab}", with_utc_redirect(handler)) for tab, handler in tabs.items()
    ]


def with_utc_redirect(handler: Handler) -> Handler:
    """Wrap a page handler so that local times in the URL are first converted to UTC by a redirect.

    The resulting URL can be shared across time zones.
    """

    async def redirect_to_utc_or_call_handler(visit: Visit) -> Outcome:
        times = {name: to_utc_text(visit.query[name], visit.reader_locale.zone) for name in ("as_of", "from")}
        changed = {name: text for name, text in times.items() if text and text != visit.query[name]}
        if changed:
            return Redirect(f"{visit.path}?{visit.query.with_changes(**changed)}")
        return await handler(visit)

    return redirect_to_utc_or_call_handler


def parse_paging(visit: Visit) -> dict[str, int]:
    """Return the `offset` and `limit` for the requested page of a list."""
    return {"offset": visit.query.get_int("offset", 0, MAX_RESULT_WINDOW - ROWS), "limit": ROWS}


async def render_host_page(visit: Visit, template: str, **values: Any) -> Page:
    """Render one tab of the host that the URL names. `template` must extend `hosts/host.html`."""
    shared = {
        "agent": await fetch_agent_from_url_id(visit),
        "query": visit.query,
        "as_of": visit.query["as_of"],
        "kinds": KINDS,
    }
    return Page(template, {**shared, **parse_paging(visit), **values})


async def _fetch_host_data(
    visit: Visit, result_type: type[object], api_path_suffix: str, **query: Any
) -> PageData:
    return await visit.try_get_as(
        result_type, f"{HOSTS}/{(await fetch_agent_from_url_id(visit))['id']}{api_path_suffix}", **query
    )


async def show_summary(visit: Visit) -> Page:
    """Show a host's operating system, hardware, inventory counts, SCA scores, and latest changes."""
    as_of = visit.query["as_of"]
    host_summary = await _fetch_host_data(visit, HostSummary, "", as_of=as_of)
    changes = await _fetch_host_data(visit, HostChanges, "/changes", to=as_of, limit=RECENT_CHANGES)
    return await render_host_page(visit, "hosts/summary.html", found=host_summary, changes=changes)


async def show_host_inventory_tab(tab: str, visit: Visit) -> Page:
    """Show a host's inventory items of one kind, such as packages, on the given tab. Failed SCA checks come first."""
    query = visit.query
    choices = [name for name, kind in KINDS.items() if kind.tab == tab]
    kind = query["kind"] if query["kind"] in choices else choices[0]
    conditions = [
        f"{name}={query[name]}" for name in ("policy_id", "result") if query[name] and kind == "checks"
    ]
    response = await _fetch_host_data(
        visit,
        HostRows,
        "/items",
        kind=kind,
        as_of=query["as_of"],
        search=query["search"],
        match=query["match"],
        q=";".join(conditions),
        sort=query["sort"] or ("result,id" if kind == "checks" else KINDS[kind].key),
        **parse_paging(visit),
    )
    return await render_host_page(
        visit, "hosts/items.html", found=response, kind=kind, choices=choices, results=RESULTS
    )


async def show_timeline(visit: Visit) -> Page:
    """Show the changes of a host's state, newest first."""
    period = {"from": visit.query["from"], "to": visit.query["as_of"]}
    changes = await _fetch_host_data(
        visit, HostChanges, "/changes", **period, kinds=visit.query["kind"], **parse_paging(visit)
    )
    return await render_host_page(visit, "hosts/timeline.html", found=changes)


async def show_host_state_diff(visit: Visit) -> Page:
    """Compare a host's state with its state at an earlier time, or with the host in the `other` parameter."""
    query, other = visit.query, None
    day_before = (to_datetime(query["as_of"]) or visit.at) - timedelta(days=1)
    period = {"from": query["from"] or to_utc_text(day_before.isoformat()), "to": query["as_of"]}
    try:
        other = await find_agent_by_id_or_name(visit, query["other"]) if query["other"] else None
    except ApiFault as error:
        if error.status != 404:
            raise
        comparison = PageData(fault=error)
    else:
        sides = {"other": other["id"], "to": period["to"]} if other else period
        comparison = await _fetch_host_data(
            visit, HostDifferences, "/diff", **sides, kinds=query["kind"], **parse_paging(visit)
        )
    return await render_host_page(
        visit, "hosts/compare.html", found=comparison, other=other, begin=period["from"]
    )


async def show_host_state_at_time(visit: Visit) -> Outcome:
    """Show a host's processes, listening ports, logins and recently changed files at one point in time.

    If the `after` parameter gives the time of an alert or change, redirect to the host's state just after that time.
    """
    if alert_at := to_datetime(visit.query["after"]):
        as_of = (alert_at + timedelta(seconds=AFTER_ALERT_S)).isoformat()
        return Redirect(f"{visit.path}?{visit.query.with_changes(after=None, as_of=to_utc_text(as_of))}")
    snapshot = await _fetch_host_data(
        visit, HostMoment, "/moment", at=visit.query["as_of"] or "now", limit=ROWS
    )
    return await render_host_page(visit, "hosts/moment.html", found=snapshot)
