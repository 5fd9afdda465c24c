"""Earlier versions of shared files, and their restoration.

    /files/versions?file=etc/shared/web/agent.conf&version=9f86d0...

shows the versions, and the changes since this one.
"""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode

from garrison.console.page import Page, PageRoute, Redirect, page_route
from garrison.console.ports import ApiFault
from garrison.console.session import error_message, message
from garrison.console.texts.differences import diff_texts
from garrison.console.texts.drafts import draft_of_file
from garrison.console.visit import CHANGED, Visit, encode_query, quote_path_segment

LIST = "/x/v1/files/versions"
MAX_COMPARED = 1 << 20
"""Bytes of a version."""


def routes() -> list[PageRoute]:
    """Return the routes of `/files/versions`."""
    return [
        page_route("GET /files/versions", list_versions),
        page_route("POST /files/versions", restore_version),
    ]


async def list_versions(visit: Visit) -> Page:
    """Show all versions, the newest first."""
    path, chosen = visit.query["file"], visit.query["version"]
    file_versions = (await visit.get(LIST, file=path))["affected_items"]
    now = next((version for version in file_versions if version["present"]), None)
    shown = next(
        (version for version in file_versions if version["digest"] == chosen and not version["present"]), None
    )
    return Page(
        "versions.html",
        {
            "file": path,
            "versions": file_versions,
            "now": now,
            "shown": shown,
            "change": await _diff_versions(visit, path, shown, now) if shown else None,
            "editor_of": _editor_url(path),
            "right": _right_to_restore(path),
        },
    )


async def _diff_versions(visit: Visit, path: str, shown: dict[str, Any], now: dict[str, Any] | None) -> Any:
    """Return the changes from the shown version to the current one, or None if one is too long or not text."""
    texts = []
    for version in (shown, now):
        if version is not None and version["size"] > MAX_COMPARED:
            return None
        content = (
            b""
            if version is None
            else await visit.raw(f"{LIST}/{quote_path_segment(version['digest'])}", file=path)
        )
        texts.append(draft_of_file(content))
    before, after = texts
    return diff_texts(before.text, after.text) if before and after else None


def _right_to_restore(path: str) -> str:
    """Return the right that the API needs."""
    kind = path.split("/")[1] if path.count("/") else ""
    return f"{kind}:update" if kind in ("rules", "decoders", "lists") else "group:update_config"


def _editor_url(path: str) -> str:
    """Return the address of the file's editor."""
    _, kind, *folders, name = path.split("/") if path.count("/") > 1 else ("", "", path)
    if kind == "shared":
        return f"/groups/{quote_path_segment(folders[0])}" if folders else "/groups"
    folder = "/".join(["etc", kind, *folders])
    return (
        f"/rules/files/{quote_path_segment(kind)}/{quote_path_segment(name)}?{urlencode({'folder': folder})}"
    )


async def restore_version(visit: Visit) -> Redirect:
    """Restore the version, unless somebody has changed the file since the page was shown."""
    path, now = visit.form["file"], visit.form["now"]
    only_if = ("if-match", f'"{now}"') if now else ("if-none-match", "*")
    query = encode_query({"file": path, "wait_for_complete": True})
    try:
        await visit.send(
            "PUT", f"{LIST}/{quote_path_segment(visit.form['version'])}/restore", query, more=(only_if,)
        )
    except ApiFault as fault:
        if fault.status in (401, 403):
            raise
        if fault.status == CHANGED:
            visit.notify(
                error_message(
                    "Another person changed the file in the meantime. Nothing was restored. Check the file again."
                )
            )
        else:
            visit.notify(error_message("Not restored: %(reason)s", reason=fault.detail))
    else:
        visit.notify(message("%(file)s was restored on all nodes.", file=path))
    return Redirect(f"/files/versions?{urlencode({'file': path})}")
