"""Silences a noisy rule in three steps: generate an exception rule, rehearse (backtest) it on past events, and save it
after confirmation.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

from garrison.console.page import Page, PageRoute, Redirect, page_route
from garrison.console.pages.ruleset.jobs import ROWS, fetch_rule_backtest_status, format_daily_bars
from garrison.console.pages.ruleset.rules import fetch_sigma_rule
from garrison.console.ports import ApiFault
from garrison.console.session import error_message, message
from garrison.console.texts.rule_items import find_effective_rule
from garrison.console.texts.rule_texts import append_rule_text
from garrison.console.texts.silence_rule import (
    SILENCE_FILE_NAME,
    SILENCE_RULE_IDS,
    SilenceScope,
    find_free_rule_id,
    render_silence_rule,
)
from garrison.console.visit import FormFields, Visit, encode_query

FOLDER = "etc/rules"
API_PATH = f"/rules/files/{SILENCE_FILE_NAME}"
SCOPE = ("host", "address", "user", "location")
FIELDS = ("rule", *SCOPE, "since", "reason")
MAX_REASON_CHARS = 200
"""The maximum length of the reason for silencing a rule. Even in Chinese, it must fit into a rule's description."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SilenceDraft:
    """A generated silencing rule that is not saved yet.

    `before` is the current content of the rule file, or None if the file does not exist. `after` is the content with
    the new rule appended.
    """

    number: int
    text: str
    before: bytes | None
    after: str


def routes() -> list[PageRoute]:
    """Return the routes of `/rules/silence`. They must be registered before `/rules/{id}`."""
    return [
        page_route("GET /rules/silence", show_silence_rule_preview),
        page_route("POST /rules/silence/preview", start_silence_rule_backtest),
        page_route("POST /rules/silence", save_silence_rule),
    ]


async def start_silence_rule_backtest(visit: Visit) -> Redirect:
    """Start a rehearsal (backtest) of the silencing rule and redirect to the preview.

    A form with an `agent` field was submitted by the button on an alert. The rule is then limited by default to the
    alert's host, or to its log location for agent 000.
    """
    parameters = {name: visit.form[name] for name in FIELDS}
    if visit.form["agent"]:
        # Devices that send syslog all count as agent 000, and only the location tells them apart.
        parameters["host" if visit.form["agent"] == "000" else "location"] = ""
    draft = await _build_silence_rule_draft(visit, FormFields(urlencode(parameters)))
    body = {"files": {f"{FOLDER}/{SILENCE_FILE_NAME}": draft.after}, "since": parameters["since"] or "7d"}
    try:
        parameters["job"] = (await visit.call_api("POST", "/x/v1/rehearsals", body))["data"]["id"]
    except ApiFault as error:
        if error.status == 401:
            raise
        visit.notify(error_message("The effect on past events is unknown: %(reason)s", reason=error.detail))
    return Redirect(f"/rules/silence?{encode_query(parameters)}")


async def show_silence_rule_preview(visit: Visit) -> Page:
    """Show the silencing rule with its effect on past events, and ask for confirmation."""
    query = visit.query
    return Page(
        "rules/silence.html",
        {
            "query": query,
            "rule": await _fetch_rule_to_silence(visit, query),
            "draft": await _build_silence_rule_draft(visit, query),
            "scope": {name: query[name] for name in SCOPE},
            "shown": _encode_scope_as_query_string(query),
            "file": f"{FOLDER}/{SILENCE_FILE_NAME}",
            "status": await fetch_rule_backtest_status(visit, query["job"]) if query["job"] else None,
            "rows": ROWS,
            "bars": format_daily_bars,
            "max_reason": MAX_REASON_CHARS,
        },
    )


async def save_silence_rule(visit: Visit) -> Redirect:
    """Append the silencing rule to its file on all nodes.

    The API refuses if someone else changes the file concurrently.

    If the user edited the conditions after the preview, nothing is saved and a new preview starts. The saved rule
    therefore never silences more alerts than the preview showed.
    """
    if visit.form["shown"] != _encode_scope_as_query_string(visit.form):
        visit.notify(
            error_message(
                "Nothing was saved, because you changed the conditions. Check the new effect, then confirm."
            )
        )
        return await start_silence_rule_backtest(visit)
    draft = await _build_silence_rule_draft(visit, visit.form)
    overwrite = True if draft.before is not None else None
    await visit.upload_if_unchanged(
        API_PATH, draft.before, draft.after.encode(), overwrite=overwrite, wait_for_complete=True
    )
    visit.notify(
        message(
            "Rule %(id)s now silences these alerts. To undo this, delete the rule from this file.",
            id=draft.number,
        )
    )
    return Redirect(
        f"/rules/files/rules/{SILENCE_FILE_NAME}?{urlencode({'folder': FOLDER, 'rule': draft.number})}"
    )


def _encode_scope_as_query_string(fields: FormFields) -> str:
    return urlencode({name: fields[name] for name in SCOPE if fields[name]})


async def _fetch_rule_to_silence(visit: Visit, fields: FormFields) -> Any:
    rule_id = fields.get_int("rule", 0, 10**9)
    versions = (await visit.get("/rules", rule_ids=rule_id))["affected_items"]
    return find_effective_rule(versions) if versions else await fetch_sigma_rule(visit, rule_id)


async def _build_silence_rule_draft(visit: Visit, fields: FormFields) -> SilenceDraft:
    parent = await _fetch_rule_to_silence(visit, fields)
    response = await visit.send_request(
        "GET", API_PATH, encode_query({"raw": True, "relative_dirname": FOLDER})
    )
    before = None if "json" in response.content_type else response.content
    try:
        saved = (before or b"").decode()
    except UnicodeDecodeError as error:
        raise ApiFault(409, f"{SILENCE_FILE_NAME} is not UTF-8, so the console cannot change it") from error
    loaded = await visit.get(
        "/rules",
        q=f"id>{SILENCE_RULE_IDS.start - 1};id<{SILENCE_RULE_IDS.stop}",
        select="id",
        limit=2 * len(SILENCE_RULE_IDS),
    )
    rule_id = find_free_rule_id(saved, (loaded_rule["id"] for loaded_rule in loaded["affected_items"]))
    if rule_id is None:
        raise ApiFault(409, f"all rule ids from {SILENCE_RULE_IDS[0]} to {SILENCE_RULE_IDS[-1]} are in use")
    scope = SilenceScope(**{name: fields[name] for name in SCOPE})
    try:
        text = render_silence_rule(rule_id, parent["id"], scope, fields["reason"][:MAX_REASON_CHARS])
    except ValueError as error:
        raise ApiFault(400, f"'{scope.address[:60]}' is neither an IP address nor a network") from error
    return SilenceDraft(number=rule_id, text=text, before=before, after=append_rule_text(saved, text)[0])
