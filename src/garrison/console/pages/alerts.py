"""Search and export of alerts and events, and the live stream."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta, tzinfo
from functools import partial
from typing import Any

from msgspec.structs import asdict

from garrison.console.alerts.bars import build_histogram_bars
from garrison.console.alerts.evidence import Evidence, build_evidence, list_sigma_rule_ids, split_shown_value
from garrison.console.alerts.rows import (
    MAX_SHOWN_ELEMENTS,
    PLACEHOLDER_ROW,
    add_rule_translations,
    build_alert_count_rows,
)
from garrison.console.columns import Column, choose_columns
from garrison.console.entities import TextPiece
from garrison.console.languages import ENGLISH, N_, to_utc_text
from garrison.console.page import File, Outcome, Page, PageRoute, Redirect, page_route
from garrison.console.pages.searches import fetch_saved_searches
from garrison.console.ports import ApiAnswer, ApiFault
from garrison.console.translations import load_phrasebook
from garrison.console.visit import (
    JSON,
    MAX_API_LIMIT,
    FormFields,
    PageData,
    Visit,
    decode_json_response,
    encode_query,
)
from garrison.core.tasks import run_concurrently
from garrison.web.answers.alerts import (
    CountTable,
    Histogram,
    RecordPage,
    TopRule,
    list_faults,
)

BARS_BY_PERIOD = {"15m": 60, "1h": 60, "6h": 72, "24h": 96, "7d": 84, "30d": 60, "90d": 90, "365d": 73}
"""The number of bars in the alert histogram for each selectable search period."""
DEFAULT_PERIOD = "24h"
LIVE_SPAN = "15m"
ROWS = 50
MAX_RESULT_WINDOW = 10_000
"""The API returns only this many alerts of one search, over all pages."""
MAX_SORTED_WINDOW = 1_000
"""The same for another order than that of the newest first."""
NEWEST_FIRST = "-timestamp"
MAX_POSTED_CHARS = 1_300_000
"""The JSON of a live alert, whose 200 kB can grow sixfold with escapes."""
ROW_COLUMNS = (
    Column("timestamp", N_("Time"), is_descending_first=True),
    Column("rule.level", N_("Level"), is_descending_first=True),
    Column("rule.id", N_("Rule")),
    Column("agent.name", N_("Agent")),
)
"""The columns whose values an `AlertRow` has. The API supplies the values of all others."""
FIELD_COLUMNS = (
    Column("source.ip", N_("Source address"), is_default=False),
    Column("destination.ip", N_("Destination address"), is_default=False),
    Column("related.user", N_("User"), is_default=False),
    Column("process.name", N_("Program"), is_default=False),
    Column("file.path", N_("File"), is_default=False),
    Column("decoder.name", N_("Decoder"), is_default=False),
)
TITLE_COLUMNS = {
    "alerts": Column("rule.description", N_("Description"), is_required=True),
    "events": Column("full_log", N_("Log"), is_required=True),
}
PLAIN_COLUMNS = choose_columns(
    FormFields(""), [replace(column, is_sortable=False) for column in (*ROW_COLUMNS, TITLE_COLUMNS["alerts"])]
)
"""The columns of a list of alerts that the user cannot change."""
RETRY = b"retry: 500\n\n"
FILTERS = ("level", "rule", "rule_group", "agent", "address", "user", "node", "text", "q")
GROUPS = 20
BRUTE_FORCE = {
    "since": "yesterday",
    "q": "rule.mitre.id~T1110;rule.mitre.id~T1078",
    "by": "user.name,source.ip,agent.name",
}
"""A preset search for successful logins after password guessing.

It matches the rules that are tagged with both MITRE techniques, Brute Force and Valid Accounts.
"""
LEVELS = (3, 5, 7, 10, 12)


def routes() -> list[PageRoute]:
    """Return the routes of `/alerts`."""
    return [
        page_route("GET /alerts", list_alerts),
        page_route("GET /alerts/chart", partial(render_alert_charts_only, "alerts/chart.html")),
        page_route("GET /alerts/pin", partial(render_alert_charts_only, "alerts/pin.html")),
        page_route("POST /alerts/evidence", open_live_alert),
        page_route("GET /alerts/export", export_alerts),
        page_route("GET /alerts/stream", stream_alerts),
    ]


async def list_alerts(visit: Visit) -> Outcome:
    """Show a page of the matching alerts, and a histogram of the alert count over time."""
    query = visit.query
    if query["from"] or query["to"]:
        return Redirect(
            f"/alerts?{query.with_changes(**_convert_times_to_utc(query, visit.reader_locale.zone), offset=None)}"
        )
    if query["since"] == "yesterday":
        return Redirect(
            f"/alerts?{query.with_changes(**_yesterday_period(visit.at, visit.reader_locale.zone))}"
        )
    is_live, kind = query["live"] == "yes", choose_alerts_or_events(query)
    declared = (*ROW_COLUMNS, *FIELD_COLUMNS, TITLE_COLUMNS[kind])
    columns = (
        PLAIN_COLUMNS
        if is_live
        else choose_columns(query, declared, default_sort=NEWEST_FIRST, takes_any_field=True)
    )
    sort = "" if columns.sort == NEWEST_FIRST else columns.sort
    fields = [column.name for column in columns.shown[:-1] if column not in ROW_COLUMNS and not is_live]
    deepest = MAX_SORTED_WINDOW if sort else MAX_RESULT_WINDOW
    offset = 0 if is_live else query.get_int("offset", 0, deepest - ROWS)
    filters = parse_filters_with_period(query, is_live=is_live)
    page = {**filters, "limit": ROWS, "offset": offset or None, "sort": sort, "columns": fields}
    search_response, histogram = await run_concurrently(
        visit.try_get_as(RecordPage, f"/x/v1/{kind}", **page),
        _fetch_histogram(visit, kind, filters),
        name="console.part",
    )
    is_grouped = query["by"] and not is_live
    grouped = (
        await visit.try_get_as(CountTable, f"/x/v1/{kind}/count", **filters, by=query["by"], limit=GROUPS)
        if is_grouped
        else None
    )
    data: RecordPage = search_response.value or RecordPage([], 0, nodes={}, is_complete=False)
    return Page(
        "alerts/list.html",
        {
            **_build_chart_template_values(visit, filters, histogram),
            "found": search_response,
            "grouped": grouped,
            "groups": list(build_alert_count_rows(grouped.value, query["q"]))
            if grouped and grouped.value
            else [],
            "brute_force": BRUTE_FORCE,
            "rows": await fetch_evidence(visit, data.affected_items, is_event=kind == "events"),
            "columns": columns,
            "cells": {
                field: [_split_cell(field, texts) for texts in values]
                for field, values in data.columns.items()
            },
            "is_sorted": bool(sort),
            "saved": await fetch_saved_searches(visit, "alerts"),
            "total": data.total_affected_items,
            "offset": offset,
            "limit": ROWS,
            "deepest": deepest,
            "faults": list_faults(data.nodes),
            "hints": data.hints,
            "is_live": is_live,
            "encoding": visit.encoding,
            "model": PLACEHOLDER_ROW,
            "spans": BARS_BY_PERIOD,
            "levels": LEVELS,
            "nodes": await _fetch_node_names(visit),
        },
    )


async def fetch_evidence(
    visit: Visit, alerts: Sequence[Mapping[str, Any]], *, is_event: bool = False
) -> list[Evidence]:
    """Return the evidence of each alert for the macro in `alerts/evidence.html`, with the notes of its Sigma rules."""
    response = PageData()
    if (rule_ids := list_sigma_rule_ids(alerts)) and visit.session.is_action_allowed("rules:read"):
        response = await visit.try_get(
            "/x/v1/sigma/rules",
            rule_ids=rule_ids,
            select="uuid,explanation,false_positives",
            limit=MAX_API_LIMIT,
        )
    rules = {str(rule["id"]): rule for rule in response.value["affected_items"]} if response.value else {}
    return [build_evidence(alert, rules, is_event=is_event) for alert in alerts]


async def open_live_alert(visit: Visit) -> Page:
    """Render the evidence of an alert that the browser has got from the live stream."""
    text = visit.form["alert"] if len(visit.form["alert"]) <= MAX_POSTED_CHARS else ""
    alert = decode_json_response(
        ApiAnswer(status=200, content=text.encode(), content_type=JSON), visit.encoding
    )
    if not isinstance(alert, dict):
        raise ApiFault(400, "the alert cannot be read")
    (item,) = await fetch_evidence(visit, [alert])
    key = f"live-{visit.form.get_int('key', 0, 10**9)}"
    return Page("alerts/opened.html", {"item": item, "key": key, "query": visit.query})


def _split_cell(field: str, texts: Sequence[str]) -> list[TextPiece]:
    """Return the values of one record in one column, with commas between them."""
    shown = list(dict.fromkeys(texts))[:MAX_SHOWN_ELEMENTS]
    return [piece for text in shown for piece in (TextPiece(", "), *split_shown_value(field, text))][1:]


async def render_alert_charts_only(template: str, visit: Visit) -> Page:
    """Render only the charts of a search, so that the live view and the start page can refresh them."""
    if visit.query["since"] == "yesterday":
        period = _yesterday_period(visit.at, visit.reader_locale.zone)
        visit = replace(visit, query=FormFields(visit.query.with_changes(**period)))
    filters = parse_filters_with_period(visit.query, is_live=visit.query["live"] == "yes")
    histogram = await _fetch_histogram(visit, choose_alerts_or_events(visit.query), filters)
    return Page(template, _build_chart_template_values(visit, filters, histogram))


async def export_alerts(visit: Visit) -> File:
    """Pass the API's export of all matching alerts or events to the browser as a download."""
    query, kind = visit.query, choose_alerts_or_events(visit.query)
    parameters = {
        **parse_filters_with_period(query, is_live=False),
        "format": query["format"] or "csv",
        "partial": query["partial"] or None,
    }
    response = await visit.send_request("GET", f"/x/v1/{kind}/export", encode_query(parameters))
    name = f"{kind}-{visit.at:%Y%m%d-%H%M%S}{'-partial' if query['partial'] else ''}.{parameters['format']}"
    return File(response.stream or response.content, response.content_type, name)


async def stream_alerts(visit: Visit) -> File:
    """Pass the API's live alert stream (server-sent events) to the browser."""
    response = await visit.send_request(
        "GET", "/x/v1/alerts/stream", encode_query(parse_filters(visit.query))
    )
    assert response.stream is not None
    return File(_stream_with_fast_reconnect(response.stream, visit.reader_locale.code), response.content_type)


async def _stream_with_fast_reconnect(events: AsyncIterator[bytes], language: str) -> AsyncIterator[bytes]:
    """Yield a server-sent `retry` line, and then the live alert events with their rule descriptions translated to
    `language`.

    The `retry` line makes the browser reconnect quickly when the stream ends because the API token has expired.
    """
    yield RETRY
    async for chunk in events:
        yield chunk if language == ENGLISH else add_rule_translations(chunk, load_phrasebook(language))


def choose_alerts_or_events(query: FormFields) -> str:
    """Return the record type that the query searches: `"alerts"` or `"events"`. The live view always shows alerts."""
    return "events" if query["kind"] == "events" and query["live"] != "yes" else "alerts"


def parse_filters(query: FormFields) -> dict[str, str | None]:
    """Return the alert search filters in the query string, without the time range."""
    return {name: query[name] or None for name in FILTERS}


def parse_filters_with_period(query: FormFields, *, is_live: bool) -> dict[str, str | None]:
    """Return the alert search filters in the query string, including the time range (`since` and `until`)."""
    since = LIVE_SPAN if is_live else query["since"] or DEFAULT_PERIOD
    return {**parse_filters(query), "since": since, "until": None if is_live else query["until"] or None}


async def _fetch_histogram(visit: Visit, kind: str, filters: Mapping[str, str | None]) -> PageData:
    buckets = BARS_BY_PERIOD.get(str(filters["since"]), BARS_BY_PERIOD["1h"])
    return await visit.try_get_as(Histogram, f"/x/v1/{kind}/histogram", **filters, buckets=buckets)


def _build_chart_template_values(
    visit: Visit, filters: Mapping[str, str | None], histogram: PageData
) -> dict[str, Any]:
    tops: Histogram | None = histogram.value
    link = partial(visit.query.with_changes, offset=None)
    return {
        "query": visit.query,
        "is_events": choose_alerts_or_events(visit.query) == "events",
        "since": filters["since"],
        "until": filters["until"],
        "counted": histogram,
        "bars": build_histogram_bars(histogram.value) if histogram.value else None,
        "top_rules": [
            describe_top_rule(rule) | {"link": link(rule=rule.id)} for rule in (tops.rules if tops else ())
        ],
        "top_agents": [
            {**asdict(agent), "name": agent.name or agent.id, "link": link(agent=agent.id)}
            for agent in (tops.agents if tops else ())
        ],
    }


def describe_top_rule(rule: TopRule) -> dict[str, Any]:
    """Return a frequent rule with a readable `name`: the text of a real alert, if the rule's text has placeholders."""
    is_example = "$(" in rule.description
    name = rule.example if is_example else rule.description
    return {**asdict(rule), "name": name, "is_example": is_example}


async def _fetch_node_names(visit: Visit) -> list[str]:
    """Fetch the names of the cluster's nodes. Return an empty list if the user lacks the permission to see them."""
    response: PageData = await visit.try_get("/cluster/nodes", select="name")
    return [node["name"] for node in response.value["affected_items"]] if response.value else []


def _convert_times_to_utc(query: FormFields, zone: tzinfo) -> dict[str, str | None]:
    """Convert the form's times from the user's time zone to UTC, so that the URL can be shared across time zones."""
    return {
        "from": None,
        "to": None,
        "since": to_utc_text(query["from"], zone) or query["since"],
        "until": to_utc_text(query["to"], zone) or query["until"],
    }


def _yesterday_period(current_time: datetime, zone: tzinfo) -> dict[str, str]:
    today = current_time.astimezone(zone).date()
    return {
        "since": to_utc_text(str(today - timedelta(days=1)), zone),
        "until": to_utc_text(str(today), zone),
    }
