"""The page of one incident: its story, the work on it, and its report."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from garrison.console.alerts.evidence import Evidence
from garrison.console.alerts.rows import get_nested
from garrison.console.entities import list_readings
from garrison.console.languages import to_datetime
from garrison.console.page import File, Page, PageRoute, Redirect, page_route
from garrison.console.pages.alerts import fetch_evidence
from garrison.console.pages.hosts.kinds import KINDS
from garrison.console.pages.incidents.chain import build_chain
from garrison.console.pages.incidents.work import (
    STALE_REVISION,
    VERDICTS,
    add_typed_note,
    apply_form,
    fetch_owners,
    read_note,
    read_revisions,
)
from garrison.console.pages.indicators import MAX_VALUES_AT_ONCE
from garrison.console.ports import ApiFault
from garrison.console.session import error_message, message
from garrison.console.visit import Visit, encode_query
from garrison.web.answers.incidents import (
    INCIDENTS,
    ActivityItem,
    AlertsEntry,
    ChangeEntry,
    DetailItem,
    HostItem,
    LoginEntry,
    Story,
    TimelineEntry,
)

MAX_OPENED_ALERTS = 60
"""Example alerts that the activities of a page share. Each activity keeps one, and links to all of its alerts."""
MAX_STEPS = 120
"""Activities in the timeline of a page, the most severe ones. The report has all."""

_LISTABLE = ("Started by", "Target", "Value", "Hash", "Destination address")
"""The titles of the evidence that can hold an indicator. The name of a user or a host only looks like a domain."""


@dataclass(frozen=True, slots=True)
class OpenedActivity:
    """An activity in the timeline, with the evidence of its examples, the search for its alerts, and its silence."""

    at: str
    host: HostItem
    activity: ActivityItem
    evidence: list[Evidence]
    search: str
    silence: dict[str, Any]
    kind: str = "alerts"


ShownEntry = OpenedActivity | LoginEntry | ChangeEntry


def routes() -> list[PageRoute]:
    """Return the routes of `/incidents/{id}`."""
    return [
        page_route("GET /incidents/{id}", show_incident),
        page_route("POST /incidents/{id}", change_incident),
        page_route("GET /incidents/{id}/news", show_news),
        page_route("GET /incidents/{id}/report", download_report),
    ]


def read_incident_id(visit: Visit) -> int:
    """Return the id in the page's path. Raises `ApiFault` 404 if it is no number."""
    text = visit.parts["id"]
    if not (text.isascii() and text.isdigit() and len(text) <= 15):
        raise ApiFault(404, f"there is no incident {text[:60]}")
    return int(text)


async def fetch_story(visit: Visit, number: int) -> Story:
    """Return the API's story of an incident."""
    return await visit.get_as(Story, f"{INCIDENTS}/{number}/story")


async def show_incident(visit: Visit) -> Page | Redirect:
    """Show the story of an incident. A merged incident leads to its successor."""
    story = await fetch_story(visit, read_incident_id(visit))
    if successor := _announce_successor(visit, story):
        return Redirect(f"/incidents/{successor}")
    return await _build_page(visit, story)


async def change_incident(visit: Visit) -> Page | Redirect:
    """Carry out a button. After a refusal, show the present state with the typed note and the colleagues' changes."""
    number, act = read_incident_id(visit), visit.form["act"]
    if act == "split" and not visit.form.get_all("activity"):
        visit.notify(error_message("Select the steps that move into the new incident."))
        return await _build_page(visit, await fetch_story(visit, number), note=read_note(visit.form))
    outcome = await apply_form(visit, {number: read_revisions(visit.form).get(number, 0)})
    if act == "split" and not outcome.failed and not await add_typed_note(visit, number):
        return await _build_page(visit, await fetch_story(visit, number), note=read_note(visit.form))
    if not outcome.failed:
        visit.notify(
            message("Incident #%(id)s is closed.", id=number) if act in VERDICTS else message("Saved.")
        )
        return Redirect(f"/incidents/{max(outcome.changed) if act == 'split' else number}")
    code, reason = next(iter(outcome.failed.values()))
    if code != STALE_REVISION:
        visit.notify(error_message("Refused: %(reason)s", reason=reason))
    typed = {
        "note": read_note(visit.form),
        "is_stale": code == STALE_REVISION,
        "was_closing": act in VERDICTS,
    }
    try:
        story = await fetch_story(visit, number)
        if successor := _announce_successor(visit, story):
            story = await fetch_story(visit, successor)
    except ApiFault as error:
        if error.status in (401, 403, 404):
            raise
        return Page("incidents/unsaved.html", {"form": visit.form, "note": typed["note"]}, 503)
    unseen = story.incident.notes[0 if successor else visit.form.get_int("notes", 0, 10**8) :]
    return await _build_page(visit, story, **typed, unseen=unseen[-10:])


async def show_news(visit: Visit) -> Page:
    """Show a hint if the incident differs from the state `seen`. The page polls this, because a story is costly."""
    incident = (await visit.try_get_as(DetailItem, f"{INCIDENTS}/{read_incident_id(visit)}")).value
    has_news = bool(incident) and _summarize_state(incident) != visit.query["seen"]
    values = {"number": read_incident_id(visit), "seen": visit.query["seen"], "has_news": has_news}
    return Page("incidents/news.html", values)


async def download_report(visit: Visit) -> File:
    """Return the incident's report as a Markdown file."""
    number = read_incident_id(visit)
    content = await visit.get_bytes(f"{INCIDENTS}/{number}/report")
    return File(content, "text/markdown; charset=utf-8", f"incident-{number}.md")


def _announce_successor(visit: Visit, story: Story) -> int:
    """Return the id of the incident that took over this one, and tell the user. Return 0 if there is none."""
    incident = story.incident
    if incident.merged_into:
        visit.notify(message("Incident #%(id)s was merged into this one.", id=incident.id))
    return incident.merged_into


def _summarize_state(incident: DetailItem) -> str:
    return f"{incident.revision}-{incident.alert_count}-{len(incident.notes)}"


async def _build_page(visit: Visit, story: Story, **typed: Any) -> Page:
    steps = [entry for entry in story.timeline if isinstance(entry, AlertsEntry)]
    steps.sort(
        key=lambda entry: (
            not entry.examples,
            entry.activity.is_routine,
            -entry.activity.level,
        )
    )
    left_out = steps[MAX_STEPS:]
    hidden = set(map(id, left_out))
    incident = story.incident
    timeline = await _open_examples(visit, [entry for entry in story.timeline if id(entry) not in hidden])
    activities = [entry for entry in timeline if isinstance(entry, OpenedActivity)]
    notable = [entry.activity for entry in activities if not entry.activity.is_routine]
    values = {
        "here": f"/incidents/{incident.id}",
        "story": story,
        "incident": incident,
        "number": incident.id,
        "seen": _summarize_state(incident),
        "has_news": False,
        "timeline": timeline,
        "earlier_count": next((index for index, entry in enumerate(timeline) if _begins_story(entry)), 0),
        "activities": sorted(activities, key=lambda entry: -entry.activity.level),
        "descriptions": {activity.rule_id: activity.description for activity in reversed(notable)},
        "chain": build_chain(incident),
        "unlisted_count": incident.unlisted_count + sum(entry.activity.count for entry in left_out),
        "owners": await fetch_owners(visit, incident.id),
        "is_internal": bool(visit.form["internal"]),
        "may_update": incident.may_update and visit.session.is_action_allowed("incident:update"),
        "candidates": _list_candidates(incident, (item for entry in activities for item in entry.evidence)),
        "kinds": KINDS,
        "note": "",
        "is_stale": False,
        "was_closing": False,
        **typed,
    }
    return Page("incidents/story.html", values)


def _begins_story(entry: ShownEntry) -> bool:
    """Return False for a login beside the incident, and for routine. A change of a host may be the first trace."""
    return isinstance(entry, ChangeEntry) or (
        isinstance(entry, OpenedActivity) and not entry.activity.is_routine
    )


def _list_candidates(incident: DetailItem, examples: Iterable[Evidence]) -> list[str]:
    """Return the addresses, domains and hashes that an analyst may want to list, without the incident's own hosts."""
    texts = list(incident.addresses)
    own = {link.value for link in incident.links if link.kind == "movement"}
    for item in examples:
        own |= {piece.text for fact in item.where if fact.title == "Agent address" for piece in fact.pieces}
        facts = [
            *filter(None, [item.lead]),
            *(fact for fact in (*item.what, *item.where) if fact.title in _LISTABLE),
        ]
        texts += [piece.text for fact in facts for piece in fact.pieces if piece.is_entity]
        texts += [hit.observed for hit in item.hits]
    readings = (list_readings(text)[-1] for text in dict.fromkeys(texts) if text not in own)
    values = dict.fromkeys(
        entity.value for entity in readings if entity.kind in ("address", "domain", "hash")
    )
    return list(values)[:MAX_VALUES_AT_ONCE]


async def _open_examples(visit: Visit, timeline: Sequence[TimelineEntry]) -> list[ShownEntry]:
    examples = [entry.examples for entry in timeline if isinstance(entry, AlertsEntry) and entry.examples]
    share = max(1, MAX_OPENED_ALERTS // max(1, len(examples)))
    opened = iter(await fetch_evidence(visit, [alert for alerts in examples for alert in alerts[:share]]))
    return [
        OpenedActivity(
            entry.at,
            entry.host,
            entry.activity,
            [next(opened) for _ in entry.examples[:share]],
            _build_alert_search(entry.activity),
            _build_silence_fields(entry.activity, next(iter(entry.examples), {})),
        )
        if isinstance(entry, AlertsEntry)
        else entry
        for entry in timeline
    ]


def _build_alert_search(activity: ActivityItem) -> str:
    last_at = to_datetime(activity.last_at)
    filters = {
        "rule": activity.rule_id,
        "agent": activity.host.id,
        "address": activity.address,
        "since": activity.first_at,
        "until": f"{last_at + timedelta(seconds=1):%Y-%m-%dT%H:%M:%SZ}" if last_at else None,
    }
    return f"/alerts?{encode_query(filters)}"


def _build_silence_fields(activity: ActivityItem, example: Mapping[str, Any]) -> dict[str, Any]:
    """Return the form that rehearses a silence. It tests the address only if the alerts have it as `data.srcip`."""
    has_srcip = get_nested(example, "data", "srcip") == activity.address
    return {
        "rule": activity.rule_id,
        "agent": activity.host.id,
        "host": activity.host.name,
        "location": example.get("location", ""),
        "address": activity.address if has_srcip else "",
        "alert": example.get("id", ""),
    }
