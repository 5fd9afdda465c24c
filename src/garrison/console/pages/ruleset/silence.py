"""Silences a noisy rule in three steps: write the exception, rehearse it on past events, and save it on request."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

from garrison.console.page import Page, PageRoute, Redirect, page_route
from garrison.console.pages.ruleset.jobs import ROWS, fetch_rehearsal_status, format_daily_bars
from garrison.console.pages.ruleset.rules import fetch_sigma_rule
from garrison.console.ports import ApiFault
from garrison.console.session import error_message, message
from garrison.console.texts.rule_items import find_effective_rule
from garrison.console.texts.rule_texts import with_copy
from garrison.console.texts.silence_rule import FILE, IDS, SilenceScope, find_free_id, render_silence_rule
from garrison.console.visit import FormFields, Visit, encode_query

FOLDER = "etc/rules"
API_PATH = f"/rules/files/{FILE}"
SCOPE = ("host", "address", "user", "location")
FIELDS = ("rule", *SCOPE, "since", "reason")
MAX_REASON = 200
"""Characters. In Chinese they must still fit into a rule's description."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SilenceDraft:
    """A new rule, and its file before (None: no file) and after."""

    number: int
    text: str
    before: bytes | None
    after: str


def routes() -> list[PageRoute]:
    """Return the routes. They must precede `/rules/{id}`."""
    return [
        page_route("GET /rules/silence", show_preview),
        page_route("POST /rules/silence/preview", start_preview),
        page_route("POST /rules/silence", save_silence_rule),
    ]


async def start_preview(visit: Visit) -> Redirect:
    """Start the rehearsal. The button of an alert sends its `agent`, which selects the narrowest usual scope."""
    wanted = {name: visit.form[name] for name in FIELDS}
    if visit.form["agent"]:
        # Devices that send syslog all count as agent 000, and only the location tells them apart.
        wanted["host" if visit.form["agent"] == "000" else "location"] = ""
    draft = await _build_draft(visit, FormFields(urlencode(wanted)))
    body = {"files": {f"{FOLDER}/{FILE}": draft.after}, "since": wanted["since"] or "7d"}
    try:
        wanted["job"] = (await visit.do("POST", "/x/v1/rehearsals", body))["data"]["id"]
    except ApiFault as fault:
        if fault.status == 401:
            raise
        visit.notify(error_message("The effect on past events is unknown: %(reason)s", reason=fault.detail))
    return Redirect(f"/rules/silence?{encode_query(wanted)}")


async def show_preview(visit: Visit) -> Page:
    """Show the new rule with its effect on the past, and ask."""
    query = visit.query
    return Page(
        "rules/silence.html",
        {
            "query": query,
            "rule": await _fetch_parent_rule(visit, query),
            "draft": await _build_draft(visit, query),
            "scope": {name: query[name] for name in SCOPE},
            "shown": _encode_scope(query),
            "file": f"{FOLDER}/{FILE}",
            "status": await fetch_rehearsal_status(visit, query["job"]) if query["job"] else None,
            "rows": ROWS,
            "bars": format_daily_bars,
            "max_reason": MAX_REASON,
        },
    )


async def save_silence_rule(visit: Visit) -> Redirect:
    """Add the rule to the file on all nodes. The API refuses if somebody else writes the file at the same time.

    Conditions that were edited after the preview get a new preview, so that nobody silences more than the page showed.
    """
    if visit.form["shown"] != _encode_scope(visit.form):
        visit.notify(
            error_message(
                "Nothing was saved, because you changed the conditions. Check the new effect, then confirm."
            )
        )
        return await start_preview(visit)
    draft = await _build_draft(visit, visit.form)
    overwrite = True if draft.before is not None else None
    await visit.replace(
        API_PATH, draft.before, draft.after.encode(), overwrite=overwrite, wait_for_complete=True
    )
    visit.notify(
        message(
            "Rule %(id)s now silences these alerts. To undo this, delete the rule from this file.",
            id=draft.number,
        )
    )
    return Redirect(f"/rules/files/rules/{FILE}?{urlencode({'folder': FOLDER, 'rule': draft.number})}")


def _encode_scope(fields: FormFields) -> str:
    return urlencode({name: fields[name] for name in SCOPE if fields[name]})


async def _fetch_parent_rule(visit: Visit, fields: FormFields) -> Any:
    number = fields.whole("rule", 0, 10**9)
    versions = (await visit.get("/rules", rule_ids=number))["affected_items"]
    return find_effective_rule(versions) if versions else await fetch_sigma_rule(visit, number)


async def _build_draft(visit: Visit, fields: FormFields) -> SilenceDraft:
    parent = await _fetch_parent_rule(visit, fields)
    answer = await visit.send("GET", API_PATH, encode_query({"raw": True, "relative_dirname": FOLDER}))
    before = None if "json" in answer.content_type else answer.content
    try:
        saved = (before or b"").decode()
    except UnicodeDecodeError as error:
        raise ApiFault(409, f"{FILE} is not UTF-8, so the console cannot change it") from error
    loaded = await visit.get("/rules", q=f"id>{IDS.start - 1};id<{IDS.stop}", select="id", limit=2 * len(IDS))
    number = find_free_id(saved, (loaded_rule["id"] for loaded_rule in loaded["affected_items"]))
    if number is None:
        raise ApiFault(409, f"all rule ids from {IDS[0]} to {IDS[-1]} are in use")
    scope = SilenceScope(**{name: fields[name] for name in SCOPE})
    try:
        text = render_silence_rule(number, parent["id"], scope, fields["reason"][:MAX_REASON])
    except ValueError as error:
        raise ApiFault(400, f"'{scope.address[:60]}' is neither an IP address nor a network") from error
    return SilenceDraft(number=number, text=text, before=before, after=with_copy(saved, text)[0])
