"""Saves and deletes the named searches of a list. The cluster keeps them, and `searches.html` shows their menu."""

from __future__ import annotations

from garrison.console.page import Page, PageRoute, Redirect, page_route, safe_local_path
from garrison.console.ports import ApiFault
from garrison.console.session import message
from garrison.console.visit import FormFields, PageData, Visit, quote_path_segment
from garrison.core.severity import SEVERITIES
from garrison.web.answers.notifications import SEARCH_ALERTS, SearchAlert, SearchAlertList
from garrison.web.answers.searches import SEARCHES, SavedSearchList

PERIODS_S = (60, 300, 900, 3600, 6 * 3600, 86_400)


def routes() -> list[PageRoute]:
    """Return the routes of `/searches`."""
    return [
        page_route("POST /searches", save_search),
        page_route("POST /searches/delete", delete_search),
        page_route("GET /searches/alert", show_alert),
        page_route("POST /searches/alert", set_alert),
        page_route("GET /searches/alerts", list_alerts),
        page_route("POST /searches/alerts", end_alert),
    ]


async def fetch_saved_searches(visit: Visit, page: str) -> PageData:
    """Fetch the user's own and the shared searches of a list, such as `alerts`."""
    return await visit.try_get_as(SavedSearchList, SEARCHES, page=page)


async def save_search(visit: Visit) -> Redirect:
    """Save the filters of a list under a name, and return to the list."""
    form = visit.form
    search = {
        "page": form["page"],
        "name": form["name"],
        "query": form["query"],
        "is_shared": bool(form["shared"]),
        "is_pinned": bool(form["pinned"]),
    }
    await visit.call_api("POST", SEARCHES, search)
    visit.notify(message("The search %(name)s was saved.", name=form["name"]))
    return Redirect(safe_local_path(form["back"]))


async def delete_search(visit: Visit) -> Redirect:
    """Delete a saved search, and return to the list."""
    await visit.call_api("DELETE", f"{SEARCHES}/{quote_path_segment(visit.form['id'])}")
    visit.notify(message("The search was deleted."))
    return Redirect(safe_local_path(visit.form["back"]))


async def show_alert(visit: Visit, refusal: ApiFault | None = None) -> Page:
    """Show the form for the alert of one of the user's searches, and the result of its last check."""
    search_id = (visit.form if refusal else visit.query)["id"]
    searches = (await visit.get_as(SavedSearchList, SEARCHES, page="alerts")).affected_items
    search = next((item for item in searches if item.id == search_id and item.is_own), None)
    if search is None:
        raise ApiFault(404, "there is no such search")
    states = await visit.try_get_as(SearchAlertList, SEARCH_ALERTS)
    alert = search.alert or SearchAlert(title=search.name, count=10, period_s=900, severity="high")
    values = {
        "search": search,
        "fields": visit.form if refusal else alert,
        "by": FormFields(search.query)["by"],
        "states": states,
        "periods": sorted({*PERIODS_S, alert.period_s}),
        "severities": SEVERITIES,
        "refusal": refusal,
    }
    return Page("notifications/search.html", values, 400 if refusal else 200)


async def set_alert(visit: Visit) -> Page | Redirect:
    """Set or end the alert of a search. A refused form keeps its values."""
    form, search_id = visit.form, quote_path_segment(visit.form["id"])
    body = {name: form.get_int(name, 0, 10**9) for name in ("count", "period_s")}
    try:
        if form["off"]:
            await visit.call_api("DELETE", f"{SEARCHES}/{search_id}/alert")
        else:
            words = {"title": form["title"], "severity": form["severity"]}
            await visit.call_api("PUT", f"{SEARCHES}/{search_id}/alert", body | words)
    except ApiFault as fault:
        if fault.status != 400:
            raise
        return await show_alert(visit, fault)
    visit.notify(message("The search raises no alert.") if form["off"] else message("The alert is set."))
    return Redirect(f"/searches/alert?id={search_id}")


async def list_alerts(visit: Visit) -> Page:
    """Show the alerts of the user's searches, and to an administrator those of all users."""
    states = await visit.get_as(SearchAlertList, SEARCH_ALERTS)
    return Page(
        "notifications/search_alerts.html", {"states": states.affected_items, "damaged": states.damaged}
    )


async def end_alert(visit: Visit) -> Redirect:
    """End one of the listed alerts."""
    await visit.call_api("DELETE", f"{SEARCHES}/{quote_path_segment(visit.form['id'])}/alert")
    visit.notify(message("The search raises no alert."))
    return Redirect("/searches/alerts")
