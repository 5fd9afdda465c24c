"""The API handlers that list, read and restore earlier versions of the ruleset and group files that nodes share."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Annotated

from msgspec import Meta

from garrison.api.agents.group_items import make_sum_mask
from garrison.api.agents.group_views import mask_file_secrets, require_valid_agent_conf
from garrison.api.http import formats
from garrison.api.http.envelope import ApiReply, build_file_response
from garrison.api.http.errors import build_api_error
from garrison.api.http.listing import ListOptions, build_list_page, build_list_shape
from garrison.api.http.routes import OCTETS, Call
from garrison.api.http.typed_routes import TypedRoutes
from garrison.api.ports import Api
from garrison.core.errors import Refused
from garrison.core.rpc import Document
from garrison.filesync.manifest import shared_file_kind
from garrison.web.answers.results import Listed, Message

RESOURCES = {"rules": "rule:file", "decoders": "decoder:file", "lists": "list:file"}

VERSIONS = "/x/v1/files/versions"
SHAPE = build_list_shape(["digest", "size", "at", "who", "node"], numeric_fields=["size", "at"])

_Path = Annotated[
    str,
    formats.make_value_format("path", r"(?!.*\.\.)[\w\-.@+=,:;!()\[\]{}~#%$&'^ /]+", 400, re.ASCII),
    Meta(description="as etc/shared/default/agent.conf"),
]
_Digest = Annotated[str, formats.make_value_format("sha256", r"[0-9a-f]{64}", 64)]

routes = TypedRoutes()


@routes.add(f"GET {VERSIONS}", "", "versions of a shared file")
async def list_file_versions(call: Call, api: Api, file: _Path, options: ListOptions) -> Listed[Document]:
    """Return a page of the current and earlier versions of a shared file, newest first."""
    _require_access(call, file, is_write=False)
    mask, versions = _make_digest_mask(call, api, file), await api.cluster.list_file_versions(file)
    page = build_list_page(
        [{**item, "digest": mask(item["digest"])} for item in versions], options, SHAPE, call.at
    )
    return Listed(page.items, page.total)


@routes.add(f"GET {VERSIONS}/{{digest}}", "", "one of its versions", content_types=(OCTETS,))
async def get_file_version(call: Call, api: Api, digest: _Digest, file: _Path) -> ApiReply:
    """Return the content of one version of a shared file, selected by its digest."""
    _require_access(call, file, is_write=False)
    mask, versions = _make_digest_mask(call, api, file), await api.cluster.list_file_versions(file)
    # A true digest must find nothing for a reader, because that would confirm a guessed secret.
    true_digests = {mask(item["digest"]): item["digest"] for item in versions}
    if digest not in true_digests:
        raise Refused(f"{file} has no such version", 1006)
    digest = true_digests[digest]
    content, parts = await api.cluster.read_file_version(file, digest), file.split("/")
    if shared_file_kind(file) == "groups":
        content = await mask_file_secrets(call, api, parts[2], parts[-1], content)
    return build_file_response(content, OCTETS)


@routes.add(f"PUT {VERSIONS}/{{digest}}/restore", "", "restore a version of the file", is_conditional=True)
async def restore_file_version(call: Call, api: Api, digest: _Digest, file: _Path) -> Message:
    """Restore an earlier version of a shared file. The change is validated like any other upload."""
    _require_access(call, file, is_write=True)
    content = await api.cluster.read_file_version(file, digest)
    if file.endswith("/agent.conf"):
        await api.thread_pool(lambda: require_valid_agent_conf(content, file, api))
    await api.cluster.change_shared_file(file, content, call.caller_name, call.precondition)
    return Message(f"{file} has the content of that version again")


def _make_digest_mask(call: Call, api: Api, path: str) -> Callable[[str], str]:
    """Return the mask for a file's digests. Its editors need the true ones for `If-Match`."""
    if shared_file_kind(path) != "groups" or call.rights.allows(
        "group:update_config", {"group:id": (path.split("/")[2],)}
    ):
        return str
    return make_sum_mask(call, api)


def _require_access(call: Call, path: str, *, is_write: bool) -> None:
    """Raise an API error unless the caller may read the file, or with `is_write`, change it."""
    kind, parts = shared_file_kind(path), path.split("/")
    if kind == "groups" and len(parts) > 3:
        call.rights.require_permission(
            "group:update_config" if is_write else "group:read", {"group:id": (parts[2],)}
        )
        return
    if kind not in RESOURCES:  # a secret, or a file that each node generates for the groups
        raise build_api_error(1006, f"'{path[:100]}' is not a file with versions")
    if is_write:
        call.rights.require_permission(f"{kind}:update")
    call.rights.require_permission(
        f"{kind}:{'delete' if is_write else 'read'}", {RESOURCES[kind]: (parts[-1],)}
    )
