"""Console pages for the vulnerabilities of the fleet and of one host: findings, their explanations, package updates and
triage decisions.
"""

from __future__ import annotations

from datetime import timedelta
from typing import Any

from garrison.console.choices import fetch_names_for_dropdown
from garrison.console.page import File, Page, PageRoute, Redirect, page_route, safe_local_path
from garrison.console.pages.agent import fetch_agent_from_url_id
from garrison.console.pages.hosts.host import with_utc_redirect
from garrison.console.ports import ApiFault
from garrison.console.session import message
from garrison.console.texts.update_command import build_update_command
from garrison.console.visit import Visit, encode_query, quote_path_segment

API = "/x/v1/vulnerabilities"
ROWS, TOP_UPDATES = 25, 5
ACCEPTED_FOR = timedelta(days=30)
_SCOPE_FILTERS = ("group", "as_of", "knowledge")
"""The query parameters that select the hosts and the point in time.

All links between the vulnerability pages preserve them.
"""
_FINDING_FILTERS = ("search", "package", "severity", "exploited", "fixable", "state")


def routes() -> list[PageRoute]:
    """Return the routes of `/vulnerabilities`."""
    return [
        page_route("GET /vulnerabilities", with_utc_redirect(list_cves)),
        page_route("GET /vulnerabilities/cves/{cve}", show_cve),
        page_route("GET /vulnerabilities/updates", with_utc_redirect(list_package_updates)),
        page_route("GET /vulnerabilities/trend", show_trend),
        page_route("GET /vulnerabilities/hosts", with_utc_redirect(list_hosts_by_exposure)),
        page_route("GET /vulnerabilities/hosts/{id}", with_utc_redirect(show_host_vulnerabilities)),
        page_route("GET /vulnerabilities/hosts/{id}/cves/{cve}", show_cve_verdict_explanation),
        page_route("GET /vulnerabilities/hosts/{id}/export", export_findings),
        page_route("GET /vulnerabilities/feeds", list_feeds),
        page_route("GET /vulnerabilities/openvex", export_openvex),
        page_route("GET /vulnerabilities/decisions", list_triage_decisions),
        page_route("POST /vulnerabilities/decisions", save_triage_decision),
        page_route("POST /vulnerabilities/decisions/{decision}/delete", withdraw_triage_decision),
    ]


def _read_query_filters(visit: Visit, *names: str) -> dict[str, Any]:
    return {name: visit.query[name] for name in names}


def _read_offset_and_limit(visit: Visit) -> dict[str, Any]:
    return {"offset": visit.query.get_int("offset", 0, 10**7), "limit": ROWS}


async def _fetch_filtered_vulnerability_list(visit: Visit, api_subpath: str, **overrides: str) -> Any:
    return await visit.get(
        API + api_subpath,
        **{
            **_read_query_filters(visit, *_SCOPE_FILTERS, *_FINDING_FILTERS),
            **_read_offset_and_limit(visit),
            **overrides,
        },
    )


async def _fetch_top_package_updates(visit: Visit, **filters: str) -> Any:
    return await visit.get(
        f"{API}/updates", **_read_query_filters(visit, *_SCOPE_FILTERS), limit=TOP_UPDATES, **filters
    )


async def _render_vulnerability_page(visit: Visit, template_name: str, **values: Any) -> Page:
    def build_url_with_scope_filters(*parts: str, **query: Any) -> str:
        query_string = encode_query(
            {parameter: visit.query[parameter] for parameter in _SCOPE_FILTERS} | query
        )
        return "/".join(["/vulnerabilities", *map(quote_path_segment, parts)]) + (
            f"?{query_string}" if query_string else ""
        )

    common = {
        "query": visit.query,
        "as_of": visit.query["as_of"],
        "address": build_url_with_scope_filters,
        "update_command": build_update_command,
        "groups": await fetch_names_for_dropdown(visit, "/groups"),
        "usual_until": (visit.at + ACCEPTED_FOR).date(),
    }
    return Page(f"vulnerabilities/{template_name}.html", common | _read_offset_and_limit(visit) | values)


async def list_cves(visit: Visit) -> Page:
    """Show the CVEs found on all hosts, worst first, and the package updates that fix the most findings."""
    return await _render_vulnerability_page(
        visit,
        "fleet",
        found=await _fetch_filtered_vulnerability_list(visit, "", sort=visit.query["sort"]),
        summary=await visit.get(f"{API}/summary", **_read_query_filters(visit, *_SCOPE_FILTERS)),
        updates=await _fetch_top_package_updates(visit),
        feed=await visit.get(f"{API}/feeds"),
    )


async def show_cve(visit: Visit) -> Page:
    """Show all findings of one CVE, including triaged findings.

    The page offers two ways to close them: a package update or a triage decision.
    """
    cve = visit.parts["cve"]
    findings = await _fetch_filtered_vulnerability_list(visit, "/findings", cve=cve, state="all")
    return await _render_vulnerability_page(
        visit,
        "cve",
        cve=cve,
        found=findings,
        updates=await _fetch_top_package_updates(visit, cve=cve, state="all"),
    )


async def list_package_updates(visit: Visit) -> Page:
    """Show the package updates, ranked by the number of vulnerability findings that they fix."""
    return await _render_vulnerability_page(
        visit,
        "updates",
        found=await _fetch_filtered_vulnerability_list(
            visit, "/updates", **_read_query_filters(visit, "agents_list", "cve")
        ),
    )


async def show_trend(visit: Visit) -> Page:
    """Show the chart of vulnerability findings per day.

    The chart is slow to compute, so other pages load it from this route in a separate request.
    """
    return await _render_vulnerability_page(
        visit,
        "trend",
        trend=await visit.get(f"{API}/trend", **_read_query_filters(visit, "group", "agents_list")),
    )


async def list_hosts_by_exposure(visit: Visit) -> Page:
    """Show the hosts, ranked by their numbers of exploited, critical and high vulnerability findings."""
    return await _render_vulnerability_page(
        visit, "hosts", found=await _fetch_filtered_vulnerability_list(visit, "/hosts")
    )


async def show_host_vulnerabilities(visit: Visit) -> Page:
    """Show the vulnerability findings of one host, and its packages that cannot be evaluated."""
    agent = await fetch_agent_from_url_id(visit)
    exposure = await visit.get(
        f"{API}/hosts", agents_list=agent["id"], **_read_query_filters(visit, *_SCOPE_FILTERS)
    )
    return await _render_vulnerability_page(
        visit,
        "host",
        agent=agent,
        host=next(iter(exposure["affected_items"]), None),
        found=await _fetch_filtered_vulnerability_list(visit, "/findings", agents_list=agent["id"]),
        updates=await _fetch_top_package_updates(visit, agents_list=agent["id"]),
    )


async def show_cve_verdict_explanation(visit: Visit) -> Page:
    """Show how the verdict for one CVE on one host follows from the installed packages."""
    path = (
        f"{API}/hosts/{quote_path_segment(visit.parts['id'])}/cves/{quote_path_segment(visit.parts['cve'])}"
    )
    return await _render_vulnerability_page(
        visit, "explanation", found=await visit.get(path, **_read_query_filters(visit, "as_of", "knowledge"))
    )


async def export_findings(visit: Visit) -> File:
    """Return the vulnerability findings of one host as CSV or CycloneDX."""
    agent, query = (
        quote_path_segment(visit.parts["id"]),
        encode_query(_read_query_filters(visit, "format", "as_of", "knowledge")),
    )
    response = await visit.send_request("GET", f"{API}/hosts/{agent}/export", query)
    extension = "csv" if "csv" in response.content_type else "cdx.json"
    return File(response.content, response.content_type, f"vulnerabilities-{agent}.{extension}")


async def list_feeds(visit: Visit) -> Page:
    """Show the sources of the vulnerability feed with their dates."""
    return await _render_vulnerability_page(visit, "feeds", feed=await visit.get(f"{API}/feeds"))


async def export_openvex(visit: Visit) -> File:
    """Return all vulnerability triage decisions as an OpenVEX download."""
    return File(await visit.get_bytes(f"{API}/openvex"), "application/json", "decisions.openvex.json")


async def list_triage_decisions(visit: Visit) -> Page:
    """Show the vulnerability triage decisions with their authors."""
    return await _render_vulnerability_page(
        visit, "decisions", found=await visit.get(f"{API}/decisions", **_read_offset_and_limit(visit))
    )


async def save_triage_decision(visit: Visit) -> Redirect:
    """Save a triage decision about a CVE.

    The form's `scope` is `fleet`, `group:NAME` or `agent:ID`. Only an accepted risk has an expiry date.
    """
    form = visit.form
    body = {name: form[name] for name in ("cve", "kind", "reason", "package") if form[name]}
    scope, _, member = form["scope"].partition(":")
    if scope in ("agent", "group") and member:
        body[scope] = member
    elif form["scope"] != "fleet":
        raise ApiFault(400, "choose the hosts of the decision")
    if form["kind"] == "accepted" and form["until"]:
        body["until"] = form["until"]
    await visit.call_api("POST", f"{API}/decisions", body)
    visit.notify(
        message("The decision about %(cve)s was saved. You can withdraw it under Decisions.", cve=form["cve"])
    )
    return Redirect(safe_local_path(form["next"]))


async def withdraw_triage_decision(visit: Visit) -> Redirect:
    """Delete a triage decision about a CVE."""
    await visit.call_api("DELETE", f"{API}/decisions/{quote_path_segment(visit.parts['decision'])}")
    visit.notify(message("The decision was withdrawn."))
    return Redirect(safe_local_path(visit.form["next"]))
