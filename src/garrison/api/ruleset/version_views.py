"""The API handlers that list, read and restore earlier versions of the ruleset and group files that nodes share."""

from __future__ import annotations

from typing import Any

from garrison.api.agents.group_views import mask_file_secrets, require_valid_agent_conf
from garrison.api.http import envelope
from garrison.api.http.envelope import ApiReply, build_file_response, build_list_response_messages
from garrison.api.http.errors import build_api_error
from garrison.api.http.listing import build_list_page, build_list_shape
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.filesync.manifest import shared_file_kind

RESOURCES = {"rules": "rule:file", "decoders": "decoder:file", "lists": "list:file"}

VERSIONS = build_list_response_messages("versions", "were returned")
SHAPE = build_list_shape(["digest", "size", "at", "who", "node"], numeric_fields=["size", "at"])


async def list_file_versions(call: Call, api: Api) -> dict[str, Any]:
    """Return a page of the current and earlier versions of a shared file, newest first."""
    path = _authorize_and_get_file_path(call, is_write=False)
    page = build_list_page(
        list(await api.cluster.list_file_versions(path)), parse_list_options(call.values), SHAPE, call.at
    )
    return envelope.build_list_response(page.items, None, VERSIONS, page.total)


async def get_file_version(call: Call, api: Api) -> ApiReply:
    """Return the content of one version of a shared file, selected by its digest."""
    path = _authorize_and_get_file_path(call, is_write=False)
    content, parts = await api.cluster.read_file_version(path, call["digest"]), path.split("/")
    if shared_file_kind(path) == "groups":
        content = await mask_file_secrets(call, api, parts[2], parts[-1], content)
    return build_file_response(content, "application/octet-stream")


async def restore_file_version(call: Call, api: Api) -> dict[str, Any]:
    """Restore an earlier version of a shared file. The change is validated like any other upload."""
    path = _authorize_and_get_file_path(call, is_write=True)
    content = await api.cluster.read_file_version(path, call["digest"])
    if path.endswith("/agent.conf"):
        await api.thread_pool(lambda: require_valid_agent_conf(content, path, api))
    await api.cluster.change_shared_file(path, content, call.caller_name, call.precondition)
    return envelope.build_message_response(f"{path} has the content of that version again")


def _authorize_and_get_file_path(call: Call, *, is_write: bool) -> str:
    """Return the path in the request's `file` parameter.

    Raise an API error unless the caller may read that file. With `is_write`, the caller needs write permission instead.
    """
    path: str = call["file"]
    kind, parts = shared_file_kind(path), path.split("/")
    if kind == "groups" and len(parts) > 3:
        call.rights.require_permission(
            "group:update_config" if is_write else "group:read", {"group:id": (parts[2],)}
        )
        return path
    if kind not in RESOURCES:  # a secret, or a file that each node generates for the groups
        raise build_api_error(1006, f"'{path[:100]}' is not a file with versions")
    if is_write:
        call.rights.require_permission(f"{kind}:update")
    call.rights.require_permission(
        f"{kind}:{'delete' if is_write else 'read'}", {RESOURCES[kind]: (parts[-1],)}
    )
    return path
