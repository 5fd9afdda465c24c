"""Groups, and the editor of their agent.conf."""

from __future__ import annotations

from typing import Any

from garrison.console.page import File, Outcome, Page, PageRoute, Redirect, page_route
from garrison.console.ports import ApiFault
from garrison.console.session import message
from garrison.console.texts.differences import differences
from garrison.console.texts.drafts import (
    ConcurrentEdit,
    TextDraft,
    draft_of_file,
    draft_of_form,
    merge_drafts,
)
from garrison.console.texts.group_conf import conflicts
from garrison.console.visit import CHANGED, WHOLE_LIST, PageData, Visit, path_part

ROWS = 100
CONF = "agent.conf"
XML = "application/xml"
MAX_SHOWN_BYTES = 1 << 20
"""The largest file that opens in the editor."""


def routes() -> list[PageRoute]:
    """Return the routes of `/groups`."""
    return [
        page_route("GET /groups", groups),
        page_route("POST /groups", add),
        page_route("GET /groups/{group}", group),
        page_route("POST /groups/{group}", save),
        page_route("POST /groups/{group}/check", check),
        page_route("POST /groups/{group}/delete", delete),
        page_route("GET /groups/{group}/files/{file}", file),
    ]


async def groups(visit: Visit) -> Page:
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


async def add(visit: Visit) -> Redirect:
    """Create a group and open its editor."""
    name = visit.form["name"]
    await visit.do("POST", "/groups", {"group_id": name})
    visit.notify(
        message("The group %(group)s was created. It has no settings and no agents yet.", group=name)
    )
    return Redirect(f"/groups/{path_part(name)}")


async def delete(visit: Visit) -> Redirect:
    """Delete the group with its files."""
    name = visit.parts["group"]
    await visit.do("DELETE", "/groups", groups_list=name)
    visit.notify(message("The group %(group)s was deleted.", group=name))
    return Redirect("/groups")


async def file(visit: Visit) -> Outcome:
    """Show one file of the group if it is text, else send it as a download."""
    name, of_group = visit.parts["file"], visit.parts["group"]
    content = await visit.raw(f"/groups/{path_part(of_group)}/files/{path_part(name)}", raw=True)
    draft = draft_of_file(content) if len(content) <= MAX_SHOWN_BYTES else None
    if visit.query["save"] or draft is None:
        return File(content, "application/octet-stream", name)
    return Page("agents/group_file.html", {"group": of_group, "file": name, "text": draft.text})


# -- the editor ---------------------------------------------------------------------------------------------------------


async def group(visit: Visit) -> Page:
    """Show the editor with the saved text. With `only=step`, show only the agents' state, for updates."""
    if visit.query["only"] == "step":
        return Page("agents/group_step.html", {"group": visit.parts["group"], "step": await _step(visit)})
    draft = draft_of_file(await _saved(visit) or b"")
    findings = await _findings(visit, draft) if draft else None
    return await _editor(visit, draft, findings, is_saved=True)


async def check(visit: Visit) -> Page:
    """Check the text without saving it."""
    draft = draft_of_form(visit.form)
    return await _editor(visit, draft, await _findings(visit, draft))


async def save(visit: Visit, *, is_first: bool = True) -> Outcome:
    """Save the text. If another person has saved since the beginning, show both changes merged instead."""
    name, draft = visit.parts["group"], draft_of_form(visit.form)
    now = await _saved(visit)
    theirs = draft_of_file(now or b"")
    if theirs is None:
        fault = ApiFault(409, "the saved file is not UTF-8, so this editor would damage it")
        return await _editor(visit, draft, await _findings(visit, draft), refusal=fault, status=409)
    if theirs.started != draft.started and theirs.text != draft.text:
        return await _both(visit, draft, theirs)
    path, content = f"/groups/{path_part(name)}/configuration", draft.text.encode("utf-8", "replace")
    try:
        await visit.replace(path, now, content, XML)
    except ApiFault as fault:
        if fault.status == 401:
            raise
        if fault.status == CHANGED and is_first:  # between our look and the writing: look again
            return await save(visit, is_first=False)
        return await _editor(visit, draft, await _findings(visit, draft), refusal=fault, status=409)
    visit.notify(message("Saved. The agents get it with one of their next keepalives."))
    return Redirect(f"/groups/{path_part(name)}")


async def _both(visit: Visit, draft: TextDraft, theirs: TextDraft) -> Page:
    """Show the editor with both changes in one text."""
    both, other = merge_drafts(draft, theirs)
    return await _editor(visit, both, await _findings(visit, both), other=other, status=409)


async def _saved(visit: Visit) -> bytes | None:
    """Return the saved file, or None if the group has none."""
    try:
        return await visit.raw(f"/groups/{path_part(visit.parts['group'])}/files/{CONF}", raw=True)
    except ApiFault as fault:
        if fault.code != 1006:
            raise
        return None


async def _findings(visit: Visit, draft: TextDraft) -> PageData:
    """Return the result of `/x/v1/validate` for the draft."""
    try:
        content = draft.text.encode("utf-8", "replace")
        return PageData((await visit.do("POST", "/x/v1/validate", content, kind=CONF))["data"]["faults"])
    except ApiFault as fault:
        if fault.status == 401:
            raise
        return PageData(fault=fault)


async def _editor(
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
    path = f"/groups/{path_part(name)}"
    is_whole = not visit.form["only"]
    values: dict[str, Any] = {
        "group": name,
        "draft": draft,
        "findings": findings,
        "change": differences(draft.base, draft.text) if draft else None,
        "other": other,
        "refusal": refusal,
        "is_whole": is_whole,
        "is_saved": is_saved,
        "merged": await _merged(visit, draft) if draft else None,
    }
    if is_whole:
        changes = await visit.try_get("/x/v1/files/versions", file=f"etc/shared/{name}/{CONF}", limit=1)
        values |= {
            "step": await _step(visit),
            "files": await visit.try_get(f"{path}/files", limit=WHOLE_LIST),
            "last": changes.value["affected_items"][0]
            if changes.value and changes.value["affected_items"]
            else None,
        }
    return Page("agents/group.html", values, status)


async def _step(visit: Visit) -> PageData:
    """Return the number of agents in the group, of active ones, and of those with the newest files."""
    asked = {"fields": ["status", "group_config_status"], "q": f"group={visit.parts['group']};id!=000"}
    part = await visit.try_get("/agents/stats/distinct", **asked)
    if part.value is None:
        return part
    found = {"total": 0, "active": 0, "synced": 0}
    for each in part.value["affected_items"]:
        is_active = each["status"] == "active"
        found["total"] += each["count"]
        found["active"] += each["count"] * is_active
        found["synced"] += each["count"] * (is_active and each["group_config_status"] == "synced")
    return PageData(found)


async def _merged(visit: Visit, draft: TextDraft) -> PageData | None:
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
    for each in agent.get("group", []):
        if each == visit.parts["group"]:
            texts[each] = draft.text
            continue
        try:
            saved = draft_of_file(await visit.raw(f"/groups/{path_part(each)}/files/{CONF}", raw=True))
            texts[each] = saved.text if saved else ""
        except ApiFault as fault:
            return PageData(fault=fault)
    return PageData({"agent": agent, "texts": texts, "conflicts": conflicts(texts)})
