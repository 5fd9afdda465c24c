"""The pages that start a hunt for indicators and follow it. Source: docs/rehearsal.md."""

from __future__ import annotations

from garrison.console.page import Page, PageRoute, Redirect, page_route
from garrison.console.pages.ruleset.jobs import ROWS, fetch_job_status, list_jobs
from garrison.console.ports import ApiFault
from garrison.console.visit import Visit


def routes() -> list[PageRoute]:
    """Return the routes of `/hunts`."""
    return [
        page_route("GET /hunts", list_hunts),
        page_route("POST /hunts", start_hunt),
        page_route("GET /hunts/{job}", show_hunt),
    ]


async def list_hunts(visit: Visit, fault: ApiFault | None = None) -> Page:
    """Show the form and the hunts that this node has stored. A link can fill the form through its query."""
    fields = visit.form if fault else visit.query
    return Page(
        "jobs/hunts.html", {"jobs": await list_jobs(visit, "hunt"), "fields": fields, "refusal": fault}
    )


async def start_hunt(visit: Visit) -> Page | Redirect:
    """Start a hunt and redirect to its page. A refused list stays in the form."""
    choices = {name: visit.form[name] for name in ("since", "group") if visit.form[name]}
    lines = visit.form.get_raw("indicators").splitlines()
    try:
        response = await visit.call_api("POST", "/x/v1/hunts", {"indicators": lines, **choices})
    except ApiFault as fault:
        if fault.status not in (400, 413):
            raise
        return await list_hunts(visit, fault)
    return Redirect(f"/hunts/{response['data']['id']}")


async def show_hunt(visit: Visit) -> Page:
    """Show the progress of a hunt, or its sightings once it has finished."""
    status = await fetch_job_status(visit, visit.parts["job"], "hunt")
    return Page("jobs/hunt.html", {"status": status, "rows": ROWS})
