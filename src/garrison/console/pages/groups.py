"""Groups, and the editor of their agent.conf."""

from __future__ import annotations

from typing import Any

from garrison.console.page import File, Outcome, Page, PageRoute, Redirect, page_route
from garrison.console.ports import ApiFault
from garrison.console.session import message
from garrison.console.texts.differences import diff_texts
from garrison.console.texts.drafts import (
    ConcurrentEdit,
    TextDraft,
    draft_of_file,
    draft_of_form,
    merge_drafts,
)
from garrison.console.texts.group_conf import find_conflicts
from garrison.console.visit import CHANGED, WHOLE_LIST, PageData, Visit, quote_path_segment

ROWS = 100
CONF = "agent.conf"
XML = "application/xml"
MAX_SHOWN_BYTES = 1 << 20
"""The largest file that opens in the editor."""


def routes() -> list[PageRoute]:
    """Return the routes of `/groups`."""
    return [
        page_route("GET /groups", list_groups),
        page_route("POST /groups", create_group),
        page_route("GET /groups/{group}", show_group),
        page_route("POST /groups/{group}", save_draft),
        page_route("POST /groups/{group}/check", check_draft),
        page_route("POST /groups/{group}/delete", delete_group),
        page_route("GET /groups/{group}/files/{file}", show_group_file),
    ]


async def list_groups(visit: Visit) -> Page:
    """Show all groups with their number of agents."""
    offset = visit.query.whole("offset", 0, 10**6)
    asked = {"search": visit.query["search"], "sort": visit.query["sort"]}
    return Page(
        "agents/groups.html",
        {
            "found": await visit.get("/groups", **asked, offset=offset, limit=ROWS),
            "query": visit.query,
            "offset": offset,
            "limit": ROWS,
        },
    )


async def create_group(visit: Visit) -> Redirect:
    """Create a group and open its editor."""
    name = visit.form["name"]
    await visit.do("POST", "/groups", {"group_id": name})
    visit.notify(
        message("The group %(group)s was created. It has no settings and no agents yet.", group=name)
    )
    return Redirect(f"/groups/{quote_path_segment(name)}")


async def delete_group(visit: Visit) -> Redirect:
    """Delete the group with its files."""
    name = visit.parts["group"]
    await visit.do("DELETE", "/groups", groups_list=name)
    visit.notify(message("The group %(group)s was deleted.", group=name))
    return Redirect("/groups")


async def show_group_file(visit: Visit) -> Outcome:
    """Show one file of the group if it is text, else send it as a download."""
    name, of_group = visit.parts["file"], visit.parts["group"]
    content = await visit.raw(
        f"/groups/{quote_path_segment(of_group)}/files/{quote_path_segment(name)}", raw=True
    )
    draft = draft_of_file(content) if len(content) <= MAX_SHOWN_BYTES else None
    if visit.query["save"] or draft is None:
        return File(content, "application/octet-stream", name)
    return Page("agents/group_file.html", {"group": of_group, "file": name, "text": draft.text})


# -- the editor ---------------------------------------------------------------------------------------------------------


async def show_group(visit: Visit) -> Page:
    """Show the editor with the saved text. With `only=step`, show only the agents' state, for updates."""
    if visit.query["only"] == "step":
        return Page(
            "agents/group_step.html", {"group": visit.parts["group"], "step": await _fetch_sync_counts(visit)}
        )
    draft = draft_of_file(await _fetch_saved_file(visit) or b"")
    findings = await _validate_draft(visit, draft) if draft else None
    return await _render_editor(visit, draft, findings, is_saved=True)


async def check_draft(visit: Visit) -> Page:
    """Check the text without saving it."""
    draft = draft_of_form(visit.form)
    return await _render_editor(visit, draft, await _validate_draft(visit, draft))


async def save_draft(visit: Visit, *, is_first: bool = True) -> Outcome:
    """Save the text. If another person has saved since the beginning, show both changes merged instead."""
    name, draft = visit.parts["group"], draft_of_form(visit.form)
    now = await _fetch_saved_file(visit)
    theirs = draft_of_file(now or b"")
    if theirs is None:
        fault = ApiFault(409, "the saved file is not UTF-8, so this editor would damage it")
        return await _render_editor(
            visit, draft, await _validate_draft(visit, draft), refusal=fault, status=409
        )
    if theirs.started != draft.started and theirs.text != draft.text:
        return await _render_both_changes(visit, draft, theirs)
    path, content = f"/groups/{quote_path_segment(name)}/configuration", draft.text.encode("utf-8", "replace")
    try:
        await visit.replace(path, now, content, XML)
    except ApiFault as fault:
        if fault.status == 401:
            raise
        if fault.status == CHANGED and is_first:  # between our look and the writing: look again
            return await save_draft(visit, is_first=False)
        return await _render_editor(
            visit, draft, await _validate_draft(visit, draft), refusal=fault, status=409
        )
    visit.notify(message("Saved. The agents get it with one of their next keepalives."))
    return Redirect(f"/groups/{quote_path_segment(name)}")


async def _render_both_changes(visit: Visit, draft: TextDraft, theirs: TextDraft) -> Page:
    """Show the editor with both changes in one text."""
    both, other = merge_drafts(draft, theirs)
    return await _render_editor(visit, both, await _validate_draft(visit, both), other=other, status=409)


async def _fetch_saved_file(visit: Visit) -> bytes | None:
    """Return the saved file, or None if the group has none."""
    try:
        return await visit.raw(f"/groups/{quote_path_segment(visit.parts['group'])}/files/{CONF}", raw=True)
    except ApiFault as fault:
        if fault.code != 1006:
            raise
        return None


async def _validate_draft(visit: Visit, draft: TextDraft) -> PageData:
    """Return the result of `/x/v1/validate` for the draft."""
    try:
        content = draft.text.encode("utf-8", "replace")
        return PageData((await visit.do("POST", "/x/v1/validate", content, kind=CONF))["data"]["faults"])
    except ApiFault as fault:
        if fault.status == 401:
            raise
        return PageData(fault=fault)


async def _render_editor(
    visit: Visit,
    draft: TextDraft | None,
    findings: PageData | None,
    *,
    other: ConcurrentEdit | None = None,
    refusal: ApiFault | None = None,
    is_saved: bool = False,
    status: int = 200,
) -> Page:
    """Return the editor's page. `other` is another person's change. Checks while typing leave out the rest."""
    name = visit.parts["group"]
    path = f"/groups/{quote_path_segment(name)}"
    is_whole = not visit.form["only"]
    values: dict[str, Any] = {
        "group": name,
        "draft": draft,
        "findings": findings,
        "change": diff_texts(draft.base, draft.text) if draft else None,
        "other": other,
        "refusal": refusal,
        "is_whole": is_whole,
        "is_saved": is_saved,
        "merged": await _preview_agent_config(visit, draft) if draft else None,
    }
    if is_whole:
        changes = await visit.try_get("/x/v1/files/versions", file=f"etc/shared/{name}/{CONF}", limit=1)
        values |= {
            "step": await _fetch_sync_counts(visit),
            "files": await visit.try_get(f"{path}/files", limit=WHOLE_LIST),
            "last": changes.value["affected_items"][0]
            if changes.value and changes.value["affected_items"]
            else None,
        }
    return Page("agents/group.html", values, status)


async def _fetch_sync_counts(visit: Visit) -> PageData:
    """Return the number of agents in the group, of active ones, and of those with the newest files."""
    asked = {"fields": ["status", "group_config_status"], "q": f"group={visit.parts['group']};id!=000"}
    part = await visit.try_get("/agents/stats/distinct", **asked)
    if part.value is None:
        return part
    counts = {"total": 0, "active": 0, "synced": 0}
    for row in part.value["affected_items"]:
        is_active = row["status"] == "active"
        counts["total"] += row["count"]
        counts["active"] += row["count"] * is_active
        counts["synced"] += row["count"] * (is_active and row["group_config_status"] == "synced")
    return PageData(counts)


async def _preview_agent_config(visit: Visit, draft: TextDraft) -> PageData | None:
    """Return the texts that the chosen agent gets, with the draft instead of the saved file."""
    wanted = visit.form["agent"] or visit.query["agent"]
    if not wanted:
        return None
    part = await visit.try_get("/agents", agents_list=wanted, select="name,group")
    if part.value is None:
        return part
    if not part.value["affected_items"]:
        return PageData(fault=ApiFault(404, f"there is no agent {wanted}"))
    agent = part.value["affected_items"][0]
    texts = {}
    for group_name in agent.get("group", []):
        if group_name == visit.parts["group"]:
            texts[group_name] = draft.text
            continue
        try:
            saved = draft_of_file(
                await visit.raw(f"/groups/{quote_path_segment(group_name)}/files/{CONF}", raw=True)
            )
            texts[group_name] = saved.text if saved else ""
        except ApiFault as fault:
            return PageData(fault=fault)
    return PageData({"agent": agent, "texts": texts, "conflicts": find_conflicts(texts)})
