"""The log test."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from garrison.console.choices import find_agent_by_id_or_name
from garrison.console.page import Page, PageRoute, page_route
from garrison.console.ports import ApiFault
from garrison.console.texts.logtest_results import LogTestResult, make_failed_result, parse_logtest_result
from garrison.console.visit import FormFields, Visit

MAX_LOGS = 100
"""Lines of one test."""
FORMATS = ("syslog", "json", "eventchannel", "audit", "command", "full_command", "multi-line")
USUAL_LOCATION = "stdin"


def routes() -> list[PageRoute]:
    """Return the routes of `/logtest`."""
    return [page_route("GET /logtest", show_form), page_route("POST /logtest", run)]


async def show_form(visit: Visit) -> Page:
    """Show the empty form."""
    return _render_page(visit, [], "")


async def run(visit: Visit) -> Page:
    """Test each line as one event. All lines share one session, which the next run continues."""
    token = "" if visit.form["fresh"] else visit.form["token"]
    logs = parse_log_lines(visit.form)
    trials: list[LogTestResult] = []
    for log in logs[:MAX_LOGS]:
        try:
            body = {
                "log": log,
                **await resolve_log_origin(visit),
                "explain": True,
                **({"token": token} if token else {}),
            }
            # A new session reads the whole ruleset, which may take longer than a call usually has.
            done = await visit.do("POST", "/x/v1/logtest", body, wait_for_complete=True)
        except ApiFault as fault:
            if fault.status in (401, 403):
                raise
            trials.append(make_failed_result(log, fault.detail))
            break
        answer: dict[str, Any] = done["data"]
        token = answer["token"]
        trials.append(parse_logtest_result(log, answer))
    return _render_page(visit, trials, token, left_out=max(0, len(logs) - MAX_LOGS))


def _render_page(visit: Visit, trials: list[LogTestResult], token: str, left_out: int = 0) -> Page:
    return Page("rules/logtest.html", {**build_logtest_values(visit.form, trials, left_out), "token": token})


# -- what the editor of rules tries too ---------------------------------------------------------------------------------


def parse_log_lines(form: FormFields) -> list[str]:
    """Return the lines of the form that contain a log. The API refuses one that is too long."""
    lines = form.raw("logs").replace("\r\n", "\n").split("\n")
    return [line for line in lines if line.strip()]


def parse_location_and_format(form: FormFields) -> dict[str, str]:
    """Return location and format of the form's logs."""
    return {
        "location": form["location"] or USUAL_LOCATION,
        "log_format": form["log_format"] or FORMATS[0],
    }


async def resolve_log_origin(visit: Visit) -> dict[str, str]:
    """Return location and format for the API. Logs of a named agent get the location that a node would give them."""
    about = parse_location_and_format(visit.form)
    if visit.form["agent"] not in ("", "000"):
        agent = await find_agent_by_id_or_name(visit, visit.form["agent"])
        about["location"] = f"[{agent['id']}] ({agent['name']}) {agent['registerIP']}->{about['location']}"
    return about


def build_logtest_values(
    form: FormFields, trials: Sequence[LogTestResult], left_out: int = 0
) -> dict[str, Any]:
    """Return the values that a page with test logs needs."""
    return {
        **parse_location_and_format(form),
        "logs": form.raw("logs"),
        "agent": form["agent"],
        "formats": FORMATS,
        "trials": trials,
        "left_out": left_out,
        "most": MAX_LOGS,
    }
