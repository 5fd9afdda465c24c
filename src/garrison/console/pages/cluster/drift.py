"""Differences between nodes, and the versions of the pushed configuration."""

from __future__ import annotations

from garrison.console.page import Page, PageRoute, page_route
from garrison.console.visit import Visit, path_part


def routes() -> list[PageRoute]:
    """Return the routes of `/drift`."""
    return [
        page_route("GET /drift", drift),
        page_route("GET /drift/file", file),
        page_route("GET /drift/version/{number}", version),
    ]


async def drift(visit: Visit) -> Page:
    """Show unwanted differences, and allowed ones on request."""
    shows_all = visit.query["all"] == "yes"
    found = await visit.get("/x/v1/drift", all=shows_all)
    both = [*found["settings"], *found["files"]]
    return Page(
        "cluster/drift.html",
        {
            "found": found,
            "shows_all": shows_all,
            "settings": [each for each in found["settings"] if not each["may"]],
            "files": [each for each in found["files"] if not each["may"]],
            "may": [each for each in both if each["may"]],
            "versions": await visit.try_get("/x/v1/config/versions", limit=20),
        },
    )


async def file(visit: Visit) -> Page:
    """Show the difference of one file on a node."""
    found = await visit.get("/x/v1/drift/diff", node=visit.query["node"], file=visit.query["file"])
    return Page(
        "cluster/drift_file.html", {"title": f"{found['node']}: {found['file']}", "diff": found["diff"]}
    )


async def version(visit: Visit) -> Page:
    """Show the changes of one version of the pushed configuration."""
    found = await visit.get(f"/x/v1/config/versions/{path_part(visit.parts['number'])}/diff")
    return Page("cluster/drift_file.html", {"title": f"#{found['version']}", "diff": found["diff"]})
