"""The log test."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from garrison.console.choices import named_agent
from garrison.console.page import Page, PageRoute, page_route
from garrison.console.ports import ApiFault
from garrison.console.texts.logtest_results import LogTestResult, failed_trial, trial_of
from garrison.console.visit import FormFields, Visit

MAX_LOGS = 100
"""Lines of one test."""
FORMATS = ("syslog", "json", "eventchannel", "audit", "command", "full_command", "multi-line")
USUAL_LOCATION = "stdin"


def routes() -> list[PageRoute]:
    """Return the routes of `/logtest`."""
    return [page_route("GET /logtest", form), page_route("POST /logtest", run)]


async def form(visit: Visit) -> Page:
    """Show the empty form."""
    return _page(visit, [], "")


async def run(visit: Visit) -> Page:
    """Test each line as one event. All lines share one session, which the next run continues."""
    token = "" if visit.form["fresh"] else visit.form["token"]
    logs = logs_of(visit.form)
    trials: list[LogTestResult] = []
    for log in logs[:MAX_LOGS]:
        try:
            body = {"log": log, **await origin(visit), "explain": True, **({"token": token} if token else {})}
            # A new session reads the whole ruleset, which may take longer than a call usually has.
            done = await visit.do("POST", "/x/v1/logtest", body, wait_for_complete=True)
        except ApiFault as fault:
            if fault.status in (401, 403):
                raise
            trials.append(failed_trial(log, fault.detail))
            break
        answer: dict[str, Any] = done["data"]
        token = answer["token"]
        trials.append(trial_of(log, answer))
    return _page(visit, trials, token, left_out=max(0, len(logs) - MAX_LOGS))


def _page(visit: Visit, trials: list[LogTestResult], token: str, left_out: int = 0) -> Page:
    return Page("rules/logtest.html", {**tried(visit.form, trials, left_out), "token": token})


# -- what the editor of rules tries too ---------------------------------------------------------------------------------


def logs_of(form: FormFields) -> list[str]:
    """Return the lines of the form that contain a log. The API refuses one that is too long."""
    lines = form.raw("logs").replace("\r\n", "\n").split("\n")
    return [line for line in lines if line.strip()]


def about_logs(form: FormFields) -> dict[str, str]:
    """Return location and format of the form's logs."""
    return {
        "location": form["location"] or USUAL_LOCATION,
        "log_format": form["log_format"] or FORMATS[0],
    }


async def origin(visit: Visit) -> dict[str, str]:
    """Return location and format for the API. Logs of a named agent get the location that a node would give them."""
    about = about_logs(visit.form)
    if visit.form["agent"] not in ("", "000"):
        agent = await named_agent(visit, visit.form["agent"])
        about["location"] = f"[{agent['id']}] ({agent['name']}) {agent['registerIP']}->{about['location']}"
    return about


def tried(form: FormFields, trials: Sequence[LogTestResult], left_out: int = 0) -> dict[str, Any]:
    """Return the values that a page with test logs needs."""
    return {
        **about_logs(form),
        "logs": form.raw("logs"),
        "agent": form["agent"],
        "formats": FORMATS,
        "trials": trials,
        "left_out": left_out,
        "most": MAX_LOGS,
    }
