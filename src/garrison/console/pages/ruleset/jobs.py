"""Rehearsals of unsaved rule files, and the check for silence. Both are jobs that run on all nodes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from garrison.console.page import Page, PageRoute, Redirect, page_route
from garrison.console.ports import ApiFault
from garrison.console.texts.drafts import draft_of_form
from garrison.console.visit import Visit, quote_path_segment

JOBS = "/x/v1/jobs"
ROWS = 200
"""Rows of each table."""


def routes() -> list[PageRoute]:
    """Return the routes. They must precede `/rules/{id}`."""
    return [
        page_route("POST /rules/files/{kind}/{name}/rehearse", start_rehearsal),
        page_route("GET /rules/rehearsals", list_rehearsals),
        page_route("GET /rules/rehearsals/{job}", show_rehearsal),
        page_route("GET /quiet", show_silence_check),
        page_route("POST /quiet", start_silence_check),
        page_route("POST /jobs/{job}/stop", stop_job),
    ]


async def start_rehearsal(visit: Visit) -> Redirect:
    """Start a rehearsal with the editor's text."""
    folder = visit.query["folder"] or f"etc/{visit.parts['kind']}"
    files = {f"{folder}/{visit.parts['name']}": draft_of_form(visit.form).text}
    choices = {name: visit.form[name] for name in ("since", "group") if visit.form[name]}
    answer = await visit.do("POST", "/x/v1/rehearsals", {"files": files, **choices})
    return Redirect(f"/rules/rehearsals/{answer['data']['id']}")


async def list_rehearsals(visit: Visit) -> Page:
    """List the rehearsals that the node keeps."""
    jobs = [job for job in (await visit.get(JOBS))["jobs"] if job["kind"] == "rehearsal"]
    return Page("jobs/rehearsals.html", {"jobs": jobs})


async def show_rehearsal(visit: Visit) -> Page:
    """Show the progress of a rehearsal, and then its result."""
    status = await fetch_rehearsal_status(visit, visit.parts["job"])
    return Page("jobs/rehearsal.html", {"status": status, "rows": ROWS, "bars": format_daily_bars})


async def fetch_rehearsal_status(visit: Visit, job: str) -> Any:
    """Return progress and result of a rehearsal. Raises `ApiFault` 404 for other jobs."""
    status = await visit.get(f"{JOBS}/{quote_path_segment(job)}", wait_for_complete=True)
    if status["job"]["kind"] != "rehearsal":
        raise ApiFault(404, "this job is not a rehearsal")
    return status


def format_daily_bars(days: Sequence[int], top: int, side: int) -> str:
    """Return an SVG path with one bar a day, on the left (0) or right (1) side. A day is 10 wide; `top` is 20 high."""
    return "".join(
        f"M{10 * day + 4 * side + 1},20v-{max(1, 20 * count / top):.1f}h4V20z"
        for day, count in enumerate(days)
        if count
    )


async def show_silence_check(visit: Visit) -> Page:
    """Show the newest check for silence."""
    newest = next(
        (listed_job for listed_job in (await visit.get(JOBS))["jobs"] if listed_job["kind"] == "quiet"), None
    )
    status = newest and await visit.get(f"{JOBS}/{newest['id']}", wait_for_complete=True)
    return Page("jobs/quiet.html", {"status": status, "rows": ROWS})


async def start_silence_check(visit: Visit) -> Redirect:
    """Start a check for silence."""
    await visit.do("POST", "/x/v1/silence-checks", {"since": visit.form["since"] or "30d"})
    return Redirect("/quiet")


async def stop_job(visit: Visit) -> Redirect:
    """Stop a job on all nodes, and return to its page."""
    job = (await visit.do("PUT", f"{JOBS}/{quote_path_segment(visit.parts['job'])}/stop"))["data"]["job"]
    return Redirect("/quiet" if job["kind"] == "quiet" else f"/rules/rehearsals/{job['id']}")
