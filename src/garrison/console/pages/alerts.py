"""Search and export of alerts and events, and the live stream."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from datetime import datetime, timedelta, tzinfo
from functools import partial
from typing import Any

from garrison.console.alerts.bars import build_histogram_bars
from garrison.console.alerts.rows import (
    MODEL,
    build_group_rows,
    list_node_errors,
    severity_band,
    to_alert_row,
    with_translations,
    without_rule,
)
from garrison.console.languages import ENGLISH, to_utc_text
from garrison.console.page import File, Outcome, Page, PageRoute, Redirect, page_route
from garrison.console.ports import Query
from garrison.console.translations import load_phrasebook
from garrison.console.visit import FormFields, PageData, Visit, encode_query

SPANS = {"15m": 60, "1h": 60, "6h": 72, "24h": 96, "7d": 84, "30d": 60, "90d": 90, "365d": 73}
"""Number of bars for each period of a search."""
USUAL = "24h"
LIVE_SPAN = "15m"
ROWS = 50
DEEPEST = 10_000
"""The API returns no later alerts of one search."""
RETRY = b"retry: 500\n\n"
FILTERS = ("level", "rule", "rule_group", "agent", "address", "user", "node", "text", "q")
GROUPS = 20
BRUTE_FORCE = {
    "since": "yesterday",
    "q": "rule.mitre.id~T1110;rule.mitre.id~T1078",
    "by": "user.name,source.ip,agent.name",
}
"""Logins after guessed passwords: their rules name both techniques, Brute Force and Valid Accounts."""
LEVELS = (3, 5, 7, 10, 12)


def routes() -> list[PageRoute]:
    """Return the routes of `/alerts`."""
    return [
        page_route("GET /alerts", list_alerts),
        page_route("GET /alerts/chart", show_chart),
        page_route("GET /alerts/export", export_alerts),
        page_route("GET /alerts/stream", stream_alerts),
    ]


async def list_alerts(visit: Visit) -> Outcome:
    """Show the newest matching alerts, and their number over time."""
    query = visit.query
    if query["from"] or query["to"]:
        return Redirect(
            f"/alerts?{query.with_changes(**_convert_times_to_utc(query, visit.reader_locale.zone), offset=None)}"
        )
    if query["since"] == "yesterday":
        return Redirect(
            f"/alerts?{query.with_changes(**_yesterday_period(visit.at, visit.reader_locale.zone))}"
        )
    is_live, kind = query["live"] == "yes", parse_record_kind(query)
    offset = 0 if is_live else query.whole("offset", 0, DEEPEST - ROWS)
    wanted = parse_filters_with_period(query, is_live=is_live)
    page = {**wanted, "limit": ROWS, "offset": offset or None}
    search_response, counted = await visit.try_get_all(
        (f"/x/v1/{kind}", page), _build_histogram_request(kind, wanted)
    )
    is_grouped = query["by"] and not is_live
    grouped = (
        await visit.try_get(f"/x/v1/{kind}/count", **wanted, by=query["by"], limit=GROUPS)
        if is_grouped
        else None
    )
    data = search_response.value or {"affected_items": [], "total_affected_items": 0}
    return Page(
        "alerts/list.html",
        {
            **_build_chart_values(visit, wanted, counted),
            "found": search_response,
            "grouped": grouped,
            "groups": list(build_group_rows(grouped.value, query["q"])) if grouped and grouped.value else [],
            "brute_force": BRUTE_FORCE,
            "rows": [to_alert_row(alert, is_event=kind == "events") for alert in data["affected_items"]],
            "total": data["total_affected_items"],
            "offset": offset,
            "limit": ROWS,
            "deepest": DEEPEST,
            "faults": list_node_errors(data),
            "hints": data.get("hints", ()),
            "is_live": is_live,
            "encoding": visit.encoding,
            "model": MODEL,
            "without_rule": without_rule,
            "spans": SPANS,
            "levels": LEVELS,
            "nodes": await _fetch_node_names(visit),
        },
    )


async def show_chart(visit: Visit) -> Page:
    """Return the charts above the list, which the live view updates."""
    wanted = parse_filters_with_period(visit.query, is_live=visit.query["live"] == "yes")
    path, asked = _build_histogram_request(parse_record_kind(visit.query), wanted)
    return Page("alerts/chart.html", _build_chart_values(visit, wanted, await visit.try_get(path, **asked)))


async def export_alerts(visit: Visit) -> File:
    """Forward the API's file of all matches."""
    query, kind = visit.query, parse_record_kind(visit.query)
    asked = {
        **parse_filters_with_period(query, is_live=False),
        "format": query["format"] or "csv",
        "partial": query["partial"] or None,
    }
    answer = await visit.send("GET", f"/x/v1/{kind}/export", encode_query(asked))
    name = f"{kind}-{visit.at:%Y%m%d-%H%M%S}{'-partial' if query['partial'] else ''}.{asked['format']}"
    return File(answer.stream or answer.content, answer.content_type, name)


async def stream_alerts(visit: Visit) -> File:
    """Forward the API's stream of alerts."""
    answer = await visit.send("GET", "/x/v1/alerts/stream", encode_query(parse_filters(visit.query)))
    assert answer.stream is not None
    return File(_stream_with_fast_reconnect(answer.stream, visit.reader_locale.code), answer.content_type)


async def _stream_with_fast_reconnect(events: AsyncIterator[bytes], language: str) -> AsyncIterator[bytes]:
    """Yield the events. The stream ends with each token, so the first line tells the browser to reconnect at once."""
    yield RETRY
    async for part in events:
        yield part if language == ENGLISH else with_translations(part, load_phrasebook(language))


def parse_record_kind(query: FormFields) -> str:
    """Return `alerts` or `events`. The live view has only alerts."""
    return "events" if query["kind"] == "events" and query["live"] != "yes" else "alerts"


def parse_filters(query: FormFields) -> dict[str, str | None]:
    """Return the filters of a search without its period."""
    return {name: query[name] or None for name in FILTERS}


def parse_filters_with_period(query: FormFields, *, is_live: bool) -> dict[str, str | None]:
    """Return all filters of a search."""
    since = LIVE_SPAN if is_live else query["since"] or USUAL
    return {**parse_filters(query), "since": since, "until": None if is_live else query["until"] or None}


def _build_histogram_request(kind: str, wanted: Mapping[str, str | None]) -> tuple[str, Query]:
    """Return path and query of the call that counts alerts over time."""
    return f"/x/v1/{kind}/histogram", {**wanted, "buckets": SPANS.get(str(wanted["since"]), SPANS["1h"])}


def _build_chart_values(visit: Visit, wanted: Mapping[str, str | None], counted: PageData) -> dict[str, Any]:
    tops = counted.value or {"rules": [], "agents": []}
    link = partial(visit.query.with_changes, offset=None)
    return {
        "query": visit.query,
        "is_events": parse_record_kind(visit.query) == "events",
        "since": wanted["since"],
        "until": wanted["until"],
        "counted": counted,
        "bars": build_histogram_bars(counted.value) if counted.value else None,
        "top_rules": [
            {
                **rule,
                "name": rule["description"],
                "band": severity_band(rule["level"]),
                "link": link(rule=rule["id"]),
            }
            for rule in tops["rules"]
        ],
        "top_agents": [
            {**agent, "name": agent["name"] or agent["id"], "band": "", "link": link(agent=agent["id"])}
            for agent in tops["agents"]
        ],
    }


async def _fetch_node_names(visit: Visit) -> list[str]:
    """Return the names of the nodes, or none if the user may not see them."""
    response: PageData = await visit.try_get("/cluster/nodes", select="name")
    return [node["name"] for node in response.value["affected_items"]] if response.value else []


def _convert_times_to_utc(query: FormFields, zone: tzinfo) -> dict[str, str | None]:
    """Convert the form's times from the user's time zone to UTC, so that others can use the address."""
    return {
        "from": None,
        "to": None,
        "since": to_utc_text(query["from"], zone) or query["since"],
        "until": to_utc_text(query["to"], zone) or query["until"],
    }


def _yesterday_period(at: datetime, zone: tzinfo) -> dict[str, str]:
    today = at.astimezone(zone).date()
    return {
        "since": to_utc_text(str(today - timedelta(days=1)), zone),
        "until": to_utc_text(str(today), zone),
    }
