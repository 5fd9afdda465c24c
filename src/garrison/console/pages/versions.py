"""Console pages that list the earlier versions of a shared file and restore one of them.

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
from garrison.console.texts.drafts import draft_from_content
from garrison.console.visit import PRECONDITION_FAILED, Visit, encode_query, quote_path_segment

LIST = "/x/v1/files/versions"
MAX_DIFF_BYTES = 1 << 20
"""The largest file version for which the page shows a diff."""


def routes() -> list[PageRoute]:
    """Return the routes of `/files/versions`."""
    return [
        page_route("GET /files/versions", show_file_version_history),
        page_route("POST /files/versions", restore_file_version),
    ]


async def show_file_version_history(visit: Visit) -> Page:
    """Show all versions of a shared file, newest first, and the diff from the selected version to the current one."""
    path, chosen = visit.query["file"], visit.query["version"]
    file_versions = (await visit.get(LIST, file=path))["affected_items"]
    current = next((version for version in file_versions if version["present"]), None)
    shown = next(
        (version for version in file_versions if version["digest"] == chosen and not version["present"]), None
    )
    return Page(
        "versions.html",
        {
            "file": path,
            "versions": file_versions,
            "now": current,
            "shown": shown,
            "change": await _diff_file_versions(visit, path, shown, current) if shown else None,
            "editor_of": _editor_url(path),
            "right": _get_restore_permission(path),
        },
    )


async def _diff_file_versions(
    visit: Visit, path: str, selected: dict[str, Any], current: dict[str, Any] | None
) -> Any:
    """Return the diff from the selected version to the current one, or None if either is too large or not UTF-8."""
    texts = []
    for version in (selected, current):
        if version is not None and version["size"] > MAX_DIFF_BYTES:
            return None
        content = (
            b""
            if version is None
            else await visit.get_bytes(f"{LIST}/{quote_path_segment(version['digest'])}", file=path)
        )
        texts.append(draft_from_content(content))
    before, after = texts
    return diff_texts(before.text, after.text) if before and after else None


def _get_restore_permission(path: str) -> str:
    """Return the RBAC action that a user needs to restore the file at `path`."""
    kind = path.split("/")[1] if path.count("/") else ""
    return f"{kind}:update" if kind in ("rules", "decoders", "lists") else "group:update_config"


def _editor_url(path: str) -> str:
    """Return the URL of the console's editor for the file at `path`."""
    _, kind, *folders, name = path.split("/") if path.count("/") > 1 else ("", "", path)
    if kind == "shared":
        return f"/groups/{quote_path_segment(folders[0])}" if folders else "/groups"
    folder = "/".join(["etc", kind, *folders])
    return (
        f"/rules/files/{quote_path_segment(kind)}/{quote_path_segment(name)}?{urlencode({'folder': folder})}"
    )


async def restore_file_version(visit: Visit) -> Redirect:
    """Restore an earlier version of a shared file, unless someone has changed the file since the page was shown."""
    path, current_digest = visit.form["file"], visit.form["now"]
    precondition = ("if-match", f'"{current_digest}"') if current_digest else ("if-none-match", "*")
    query = encode_query({"file": path, "wait_for_complete": True})
    try:
        await visit.send_request(
            "PUT",
            f"{LIST}/{quote_path_segment(visit.form['version'])}/restore",
            query,
            extra_headers=(precondition,),
        )
    except ApiFault as error:
        if error.status in (401, 403):
            raise
        if error.status == PRECONDITION_FAILED:
            visit.notify(
                error_message(
                    "Another person changed the file in the meantime. Nothing was restored. Check the file again."
                )
            )
        else:
            visit.notify(error_message("Not restored: %(reason)s", reason=error.detail))
    else:
        visit.notify(message("%(file)s was restored on all nodes.", file=path))
    return Redirect(f"/files/versions?{urlencode({'file': path})}")
