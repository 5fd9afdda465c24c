"""Versions of the files that nodes share: list them, read one, and restore one."""

from __future__ import annotations

from typing import Any

from garrison.api.agents.group_views import check_agent_conf, mask_file_secrets
from garrison.api.http import envelope
from garrison.api.http.envelope import ApiReply, file_reply, result_texts
from garrison.api.http.errors import failure
from garrison.api.http.listing import build_list_page, build_list_shape
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.filesync.manifest import shared_file_kind

RESOURCES = {"rules": "rule:file", "decoders": "decoder:file", "lists": "list:file"}

VERSIONS = result_texts("versions", "were returned")
SHAPE = build_list_shape(["digest", "size", "at", "who", "node"], numbers=["size", "at"])


async def list_file_versions(call: Call, api: Api) -> dict[str, Any]:
    """The present and former versions of the file, newest first."""
    path = _require_permitted_path(call, is_change=False)
    page = build_list_page(
        list(await api.cluster.versions(path)), parse_list_options(call.values), SHAPE, call.at
    )
    return envelope.list_result(page.items, None, VERSIONS, page.total)


async def get_file_version(call: Call, api: Api) -> ApiReply:
    """The content of one version."""
    path = _require_permitted_path(call, is_change=False)
    content, parts = await api.cluster.version(path, call["digest"]), path.split("/")
    if shared_file_kind(path) == "groups":
        content = await mask_file_secrets(call, api, parts[2], parts[-1], content)
    return file_reply(content, "application/octet-stream")


async def restore_file_version(call: Call, api: Api) -> dict[str, Any]:
    """Restore a version. This is a normal change with all its checks."""
    path = _require_permitted_path(call, is_change=True)
    content = await api.cluster.version(path, call["digest"])
    if path.endswith("/agent.conf"):
        await api.thread_pool(lambda: check_agent_conf(content, path, api))
    await api.cluster.change_file(path, content, call.who, call.precondition)
    return envelope.message_result(f"{path} has the content of that version again")


def _require_permitted_path(call: Call, *, is_change: bool) -> str:
    """The file's path, after a check of the rights for reading or uploading it."""
    path: str = call["file"]
    kind, parts = shared_file_kind(path), path.split("/")
    if kind == "groups" and len(parts) > 3:
        call.rights.require("group:update_config" if is_change else "group:read", {"group:id": (parts[2],)})
        return path
    if kind not in RESOURCES:  # a secret, or a file that each node generates for the groups
        raise failure(1006, f"'{path[:100]}' is not a file with versions")
    if is_change:
        call.rights.require(f"{kind}:update")
    call.rights.require(f"{kind}:{'delete' if is_change else 'read'}", {RESOURCES[kind]: (parts[-1],)})
    return path
