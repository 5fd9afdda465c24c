"""Vulnerabilities of the fleet and of one host: findings, their reasons, updates, and decisions."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from garrison.console.choices import fetch_names
from garrison.console.page import File, Page, PageRoute, Redirect, page_route, safe_local_path
from garrison.console.pages.agent import fetch_agent
from garrison.console.pages.hosts.host import with_utc_times
from garrison.console.ports import ApiFault
from garrison.console.session import message
from garrison.console.texts.update_command import build_update_command
from garrison.console.visit import Visit, encode_query, quote_path_segment

API = "/x/v1/vulnerabilities"
ROWS, TOP_UPDATES = 25, 5
ACCEPTED_FOR = timedelta(days=30)
_VIEW = ("group", "as_of", "knowledge")
"""Filters that choose the hosts and the moment. All links between the pages keep them."""
_NARROWING = ("search", "package", "severity", "exploited", "fixable", "state")


def routes() -> list[PageRoute]:
    """Return the routes of `/vulnerabilities`."""
    return [
        page_route("GET /vulnerabilities", with_utc_times(list_cves)),
        page_route("GET /vulnerabilities/cves/{cve}", show_cve),
        page_route("GET /vulnerabilities/updates", with_utc_times(list_updates)),
        page_route("GET /vulnerabilities/trend", show_trend),
        page_route("GET /vulnerabilities/hosts", with_utc_times(list_hosts)),
        page_route("GET /vulnerabilities/hosts/{id}", with_utc_times(show_host)),
        page_route("GET /vulnerabilities/hosts/{id}/cves/{cve}", show_explanation),
        page_route("GET /vulnerabilities/hosts/{id}/export", export_findings),
        page_route("GET /vulnerabilities/feeds", list_feeds),
        page_route("GET /vulnerabilities/openvex", export_openvex),
        page_route("GET /vulnerabilities/decisions", list_decisions),
        page_route("POST /vulnerabilities/decisions", save_decision),
        page_route("POST /vulnerabilities/decisions/{decision}/delete", withdraw_decision),
    ]


def _read_filters(visit: Visit, *wanted: str) -> dict[str, Any]:
    return {name: visit.query[name] for name in wanted}


def _read_paging(visit: Visit) -> dict[str, Any]:
    return {"offset": visit.query.whole("offset", 0, 10**7), "limit": ROWS}


async def _fetch_list(visit: Visit, path: str, **fixed: str) -> Any:
    return await visit.get(
        API + path, **{**_read_filters(visit, *_VIEW, *_NARROWING), **_read_paging(visit), **fixed}
    )


async def _fetch_top_updates(visit: Visit, **fixed: str) -> Any:
    return await visit.get(f"{API}/updates", **_read_filters(visit, *_VIEW), limit=TOP_UPDATES, **fixed)


async def _render_page(visit: Visit, name: str, **values: Any) -> Page:
    def address(*parts: str, **query: Any) -> str:
        kept = encode_query({parameter: visit.query[parameter] for parameter in _VIEW} | query)
        return "/".join(["/vulnerabilities", *map(quote_path_segment, parts)]) + (f"?{kept}" if kept else "")

    common = {
        "query": visit.query,
        "as_of": visit.query["as_of"],
        "address": address,
        "update_command": build_update_command,
        "groups": await fetch_names(visit, "/groups"),
        "usual_until": (visit.at + ACCEPTED_FOR).date(),
    }
    return Page(f"vulnerabilities/{name}.html", common | _read_paging(visit) | values)


async def list_cves(visit: Visit) -> Page:
    """Show the CVEs of the fleet, the worst first, and the updates that close most findings."""
    return await _render_page(
        visit,
        "fleet",
        found=await _fetch_list(visit, "", sort=visit.query["sort"]),
        summary=await visit.get(f"{API}/summary", **_read_filters(visit, *_VIEW)),
        updates=await _fetch_top_updates(visit),
        feed=await visit.get(f"{API}/feeds"),
    )


async def show_cve(visit: Visit) -> Page:
    """Show the findings of one CVE, decided ones too, and both ways to close them."""
    cve = visit.parts["cve"]
    findings = await _fetch_list(visit, "/findings", cve=cve, state="all")
    return await _render_page(
        visit, "cve", cve=cve, found=findings, updates=await _fetch_top_updates(visit, cve=cve, state="all")
    )


async def list_updates(visit: Visit) -> Page:
    """Show the updates by the number of findings that they close."""
    return await _render_page(
        visit,
        "updates",
        found=await _fetch_list(visit, "/updates", **_read_filters(visit, "agents_list", "cve")),
    )


async def show_trend(visit: Visit) -> Page:
    """Show the findings of each day. Other pages load the chart from here, because it takes longer than their lists."""
    return await _render_page(
        visit, "trend", trend=await visit.get(f"{API}/trend", **_read_filters(visit, "group", "agents_list"))
    )


async def list_hosts(visit: Visit) -> Page:
    """Show the hosts, the most exposed first."""
    return await _render_page(visit, "hosts", found=await _fetch_list(visit, "/hosts"))


async def show_host(visit: Visit) -> Page:
    """Show the findings of one host, and the packages that cannot be judged."""
    agent = await fetch_agent(visit)
    exposure = await visit.get(f"{API}/hosts", agents_list=agent["id"], **_read_filters(visit, *_VIEW))
    return await _render_page(
        visit,
        "host",
        agent=agent,
        host=next(iter(exposure["affected_items"]), None),
        found=await _fetch_list(visit, "/findings", agents_list=agent["id"]),
        updates=await _fetch_top_updates(visit, agents_list=agent["id"]),
    )


async def show_explanation(visit: Visit) -> Page:
    """Show the way from the installed packages to the verdict."""
    path = (
        f"{API}/hosts/{quote_path_segment(visit.parts['id'])}/cves/{quote_path_segment(visit.parts['cve'])}"
    )
    return await _render_page(
        visit, "explanation", found=await visit.get(path, **_read_filters(visit, "as_of", "knowledge"))
    )


async def export_findings(visit: Visit) -> File:
    """Return the findings of one host as CSV or CycloneDX."""
    agent, query = (
        quote_path_segment(visit.parts["id"]),
        encode_query(_read_filters(visit, "format", "as_of", "knowledge")),
    )
    answer = await visit.send("GET", f"{API}/hosts/{agent}/export", query)
    ending = "csv" if "csv" in answer.content_type else "cdx.json"
    return File(answer.content, answer.content_type, f"vulnerabilities-{agent}.{ending}")


async def list_feeds(visit: Visit) -> Page:
    """Show the sources of the feed with their dates."""
    return await _render_page(visit, "feeds", feed=await visit.get(f"{API}/feeds"))


async def export_openvex(visit: Visit) -> File:
    """Return all decisions as an OpenVEX document."""
    return File(await visit.raw(f"{API}/openvex"), "application/json", "decisions.openvex.json")


async def list_decisions(visit: Visit) -> Page:
    """Show the decisions with their authors."""
    return await _render_page(
        visit, "decisions", found=await visit.get(f"{API}/decisions", **_read_paging(visit))
    )


async def save_decision(visit: Visit) -> Redirect:
    """Save a decision. `scope` is `fleet`, `group:NAME` or `agent:ID`; only an accepted risk has a last day."""
    form = visit.form
    body = {name: form[name] for name in ("cve", "kind", "reason", "package") if form[name]}
    scope, _, member = form["scope"].partition(":")
    if scope in ("agent", "group") and member:
        body[scope] = member
    elif form["scope"] != "fleet":
        raise ApiFault(400, "choose the hosts of the decision")
    if form["kind"] == "accepted" and form["until"]:
        body["until"] = form["until"]
    await visit.do("POST", f"{API}/decisions", body)
    visit.notify(
        message("The decision about %(cve)s was saved. You can withdraw it under Decisions.", cve=form["cve"])
    )
    return Redirect(safe_local_path(form["next"]))


async def withdraw_decision(visit: Visit) -> Redirect:
    """Delete a decision."""
    await visit.do("DELETE", f"{API}/decisions/{quote_path_segment(visit.parts['decision'])}")
    visit.notify(message("The decision was withdrawn."))
    return Redirect(safe_local_path(visit.form["next"]))
