"""The search over all hosts. Without a search, the page lists the rarest values, because intruders are rare."""

from __future__ import annotations

from garrison.console.page import Page, PageRoute, page_route
from garrison.console.pages.hosts.host import HOSTS, parse_paging, with_utc_times
from garrison.console.pages.hosts.kinds import KINDS
from garrison.console.visit import Visit

SEARCHED = [name for name, kind in KINDS.items() if kind.example]
VARIANTS = 10


def routes() -> list[PageRoute]:
    """Return the route of `/hosts`."""
    return [page_route("GET /hosts", with_utc_times(search_hosts))]


async def search_hosts(visit: Visit) -> Page:
    """Show the matching hosts below the variants of the match, or all values of a kind."""
    query, rows = visit.query, parse_paging(visit)
    name = query["kind"] if query["kind"] in SEARCHED else SEARCHED[0]
    kind, order = KINDS[name], "common" if query["order"] == "common" else "rare"
    wanted = {
        "kind": name,
        "match": query["match"] or ("*" if name == "ports" else ""),  # a match finds only listening ports
        "as_of": query["as_of"],
        "q": "result=failed" if name == "checks" else "",  # all hosts have the same checks
    }
    by = [kind.key, kind.variant] if query["match"] and kind.variant else [kind.key]
    counting = {**wanted, "by": by, "order": order}
    if query["match"]:
        values, matching_hosts = await visit.try_get_all(
            (f"{HOSTS}/values", {**counting, "limit": VARIANTS}), (HOSTS, {**wanted, **rows})
        )
    else:
        values, matching_hosts = await visit.try_get(f"{HOSTS}/values", **counting, **rows), None
    shown = {"query": query, "as_of": query["as_of"], "kinds": KINDS, "choices": SEARCHED, "kind": name}
    return Page(
        "hosts/fleet.html",
        {**shown, **rows, "by": by, "order": order, "counted": values, "found": matching_hosts},
    )
