"""The pages of indicator feeds, single values and databases of places. Source: docs/indicators.md."""

from __future__ import annotations

import secrets
from base64 import b64encode
from typing import Any

from garrison.console.page import Page, PageRoute, Redirect, page_route, safe_local_path
from garrison.console.ports import ApiFault
from garrison.console.session import error_message, message
from garrison.console.visit import FormFields, Visit, quote_path_segment
from garrison.web.answers.customers import GROUP_SETTINGS, ListedSettings
from garrison.web.answers.indicators import INDICATORS, FeedStatus, Preset, SingleValue
from garrison.web.answers.places import DATABASES, ListedDatabase
from garrison.web.answers.results import Listed

ROWS = 50
MAX_VALUES_AT_ONCE = 30
"""Single values in one form. Each is one change of the cluster."""
UPLOAD_CHUNK_BYTES = 256 << 10

_SHOWN_AGAIN = ("source", "name", "format", "auth", "header", "tags", "hours", "days", "is_own", "replace")
"""The fields that a refused form keeps. The URL is not among them, because it can hold a key too."""


def routes() -> list[PageRoute]:
    """Return the routes of `/indicators`."""
    return [
        page_route("GET /indicators", list_feeds),
        page_route("GET /indicators/new", show_new_feed),
        page_route("POST /indicators/new", add_feed),
        page_route("GET /indicators/feeds/{name}", show_feed),
        page_route("POST /indicators/feeds/{name}/update", update_feed),
        page_route("POST /indicators/feeds/{name}/remove", remove_feed),
        page_route("GET /indicators/values", list_values),
        page_route("POST /indicators/values", add_values),
        page_route("POST /indicators/values/remove", remove_value),
    ]


async def list_feeds(visit: Visit) -> Page:
    """Show the feeds and the databases of places."""
    feeds = await visit.get_as(Listed[FeedStatus], f"{INDICATORS}/feeds")
    databases = await visit.try_get_as(Listed[ListedDatabase], DATABASES)
    return Page("indicators/feeds.html", {"feeds": feeds.affected_items, "databases": databases})


async def show_feed(visit: Visit) -> Page:
    """Show the status of one feed, with the lines that were skipped."""
    return Page("indicators/feed.html", {"feed": await visit.get_as(FeedStatus, _get_feed_path(visit))})


async def show_new_feed(visit: Visit, refusal: ApiFault | None = None) -> Page:
    """Show the presets, or the form for a URL or a file."""
    if not visit.session.is_action_allowed("manager:update_config"):
        raise ApiFault(403, "you may not manager:update_config this")
    fields = visit.form if refusal else visit.query
    presets = await visit.try_get_as(Listed[Preset], f"{INDICATORS}/presets")
    values = {"fields": {name: fields[name] for name in _SHOWN_AGAIN}, "presets": presets, "refusal": refusal}
    return Page("indicators/new.html", values, 400 if refusal else 200)


async def add_feed(visit: Visit) -> Page | Redirect:
    """Add a feed, and show its page while the first update runs."""
    form = visit.form
    try:
        await visit.call_api("POST", f"{INDICATORS}/feeds", _read_new_feed(form) | await _upload_file(visit))
    except ApiFault as fault:
        if fault.status in (401, 403):
            raise
        return await show_new_feed(visit, fault)
    return Redirect(f"/indicators/feeds/{quote_path_segment(form['name'])}")


def _read_new_feed(form: FormFields) -> dict[str, Any]:
    if form["source"] == "preset":
        return {"name": form["name"], "preset": form["name"]}
    members = {
        **{name: form[name] for name in ("url", "format", "key")},
        **{name: bool(form[name]) for name in ("is_own", "replace")},
        "auth": f"header:{form['header']}" if form["auth"] == "header" else form["auth"],
        "tags": form["tags"].replace(",", " ").split(),
        "interval_s": form.get_int("hours", 0, 10**6) * 3600,
        "expire_after_s": form.get_int("days", 0, 10**6) * 86_400,
    }
    return {"name": form["name"]} | {name: value for name, value in members.items() if value}


async def _upload_file(visit: Visit) -> dict[str, str]:
    """Send the form's file, and return the member that names it. A form without a file gives no member."""
    if (content := visit.form.files.get("file")) is None:
        return {}
    if not content:
        raise ApiFault(400, "the file is empty")
    upload = secrets.token_hex(8)
    for offset in range(0, len(content), UPLOAD_CHUNK_BYTES):
        chunk = b64encode(content[offset : offset + UPLOAD_CHUNK_BYTES]).decode()
        await visit.call_api("PUT", f"{INDICATORS}/uploads/{upload}", {"content": chunk, "offset": offset})
    return {"upload": upload}


async def update_feed(visit: Visit) -> Redirect:
    """Start an update from the feed's URL, or from the form's file."""
    order = {"force": bool(visit.form["force"]), **await _upload_file(visit)}
    await visit.call_api("POST", f"{_get_feed_path(visit)}/updates", order)
    return Redirect(visit.path.removesuffix("/update"))


async def remove_feed(visit: Visit) -> Redirect:
    """Remove a feed with its key."""
    await visit.call_api("DELETE", _get_feed_path(visit))
    visit.notify(message("The feed %(name)s is removed.", name=visit.parts["name"]))
    return Redirect("/indicators")


def _get_feed_path(visit: Visit) -> str:
    return f"{INDICATORS}/feeds/{quote_path_segment(visit.parts['name'])}"


async def fetch_customers(visit: Visit) -> list[str]:
    """Return the customers for which the user can list a value; none without the right to read groups."""
    listed = await visit.try_get_as(Listed[ListedSettings], GROUP_SETTINGS)
    return [item.group for item in listed.value.affected_items if item.is_customer] if listed.value else []


async def list_values(visit: Visit) -> Page:
    """Show one page of the single values, newest first."""
    items = (await visit.get_as(Listed[SingleValue], f"{INDICATORS}/values")).affected_items
    offset = visit.query.get_int("offset", 0, len(items))
    page = {
        "query": visit.query,
        "offset": offset,
        "limit": ROWS,
        "total": len(items),
        "customers": await fetch_customers(visit),
    }
    return Page("indicators/values.html", {"items": items[offset : offset + ROWS], **page})


async def add_values(visit: Visit) -> Redirect:
    """List the form's values, and return to its page. One refused value does not stop the others."""
    form, listed = visit.form, 0
    values = list(dict.fromkeys(map(str.strip, form.get_all("value"))))
    if not 0 < len(values) <= MAX_VALUES_AT_ONCE:
        raise ApiFault(400, f"select 1 to {MAX_VALUES_AT_ONCE} values")
    shared = {name: form[name] for name in ("note", "expires") if form[name]}
    shared |= {"customer": form["customer"]} if form["customer"] not in ("", "*") else {}
    refusals: list[str] = []
    for value in values:
        body = {"value": value, "incident": form.get_int("incident", 0, 10**9), **shared}
        body |= {"is_for_all": True} if form["all"] else {}
        try:
            await visit.call_api("POST", f"{INDICATORS}/values", body)
        except ApiFault as fault:
            if fault.status != 400:  # the other values would fail in the same way
                if not listed:
                    raise
                refusals.append(fault.detail)
                break
            refusals.append(fault.detail)
        else:
            listed += 1
    if listed:
        visit.notify(message("Listed %(count)s of %(total)s values.", count=listed, total=len(values)))
    if refusals:
        visit.notify(error_message("Refused: %(reason)s", reason="; ".join(dict.fromkeys(refusals))))
    return Redirect(safe_local_path(form["back"]))


async def remove_value(visit: Visit) -> Redirect:
    """Remove a single value."""
    whose = {"customer": visit.form["customer"]} if visit.form["customer"] else {}
    await visit.call_api("DELETE", f"{INDICATORS}/values", value=visit.form["value"], **whose)
    visit.notify(message("%(value)s is no longer a single value.", value=visit.form["value"]))
    return Redirect("/indicators/values")
