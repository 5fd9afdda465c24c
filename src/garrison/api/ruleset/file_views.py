"""The operations that read, upload and delete one file of the ruleset. Source: docs/protocol/http-api.md 2.6."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from garrison.api.http import envelope
from garrison.api.http.codes import CODES
from garrison.api.http.envelope import ApiReply, Failures, file_reply, result_texts
from garrison.api.http.errors import to_api_error
from garrison.api.http.routes import Call, Handler
from garrison.api.ports import Api
from garrison.api.ruleset import items
from garrison.api.ruleset.items import RulesetFile
from garrison.api.ruleset.views import LISTS, Answer, FileFamily
from garrison.core.errors import CoordinationError, GarrisonError
from garrison.filesync.precondition import CHANGED


async def _find_file(call: Call, api: Api, family: FileFamily, folder: str | None) -> RulesetFile | None:
    """The file with the name in the call. Without `folder`, `etc` comes before the shipped `ruleset`."""
    matches = [file for file in await api.ruleset.files(family.kind) if file.name == call["filename"]]
    if folder is not None:
        matches = [file for file in matches if file.folder == folder]
    return min(matches, key=lambda file: file.folder, default=None)


def _get_requested_folder(call: Call) -> str | None:
    folder = call.values.get("relative_dirname")
    return folder.rstrip("/") if folder is not None else None


def make_file_read_handler(family: FileFamily) -> Handler:
    """An operation that returns one file, parsed or raw."""

    async def get(call: Call, api: Api) -> Answer | ApiReply:
        name = call["filename"]
        call.rights.require(f"{family.kind}:read", family.facts(name))
        file = await _find_file(call, api, family, _get_requested_folder(call))
        texts = result_texts("files", "were returned")
        if file is None:
            failures = Failures()
            failures.add(name, family.missing)
            return envelope.list_result([], failures, texts)
        is_list = family is LISTS
        if call["raw"]:
            return file_reply(
                file.content, "text/plain; charset=utf-8" if is_list else "application/xml; charset=utf-8"
            )
        return envelope.list_result(
            [items.parse_list_pairs(file) if is_list else items.parse_to_json_object(file)], None, texts
        )

    return get


def _find_folder_error(api: Api, family: FileFamily, folder: str) -> int:
    """Return 0 when files of the family may be changed in the folder, else the error code."""
    if folder.startswith("ruleset/"):
        return family.shipped
    if family is LISTS:
        return 0 if folder == "etc/lists" else family.foreign
    if folder not in api.ruleset.folders(family.kind):
        return family.foreign
    return 0 if api.ruleset.folder_exists(folder) or folder == f"etc/{family.kind}" else family.absent


async def _find_upload_error(call: Call, api: Api, family: FileFamily, folder: str) -> tuple[int, str]:
    """Return (0, "") when the upload may be tried, else the error code and its detail."""
    if code := _find_folder_error(api, family, folder):
        return code, ""
    if not call.body:
        return 1112, ""
    if not call.body.strip():
        return 1113, "the file contains only blanks"
    if family is LISTS and (line := items.find_malformed_line(call.body)):
        return 1800, f"line {line} is not key:value"
    if family is LISTS:
        other = await _find_file(call, api, family, None)
        if other is not None and other.folder != folder:
            return 1805, ""
    if await _find_file(call, api, family, folder) is not None:
        if not call["overwrite"]:
            return 1905, ""
        if not call.rights.allows(f"{family.kind}:delete", family.facts(call["filename"])):
            return 4000, f"you may not {family.kind}:delete the present file"
    return 0, ""


def make_file_upload_handler(family: FileFamily) -> Handler:
    """An operation that uploads a file: it is checked, written on the master and published to all nodes.

    Every fault becomes a failure of the file's path.
    """

    async def put(call: Call, api: Api) -> Answer:
        call.rights.require(f"{family.kind}:update")
        folder = _get_requested_folder(call) or f"etc/{family.kind}"
        path, texts, failures = (
            f"{folder}/{call['filename']}",
            result_texts("files", "were uploaded"),
            Failures(),
        )
        code, detail = await _find_upload_error(call, api, family, folder)
        if code:
            failures.add(path, code, detail)
            return envelope.list_result([], failures, texts)
        return await _change_file(
            lambda: api.cluster.change_file(path, call.body, call.who, call.precondition), path, texts, 1113
        )

    return put


async def _change_file(
    change: Callable[[], Any], path: str, texts: envelope.ResultTexts, code: int
) -> Answer:
    try:
        await change()
    except CoordinationError:
        raise
    except GarrisonError as error:
        api_error, failures = to_api_error(error), Failures()
        if api_error.status == CHANGED:
            raise api_error from error
        failures.add(
            path,
            api_error.code if api_error.code in CODES and api_error.code != 1000 else code,
            api_error.detail,
        )
        return envelope.list_result([], failures, texts)
    return envelope.list_result([path], None, texts)


def make_file_delete_handler(family: FileFamily) -> Handler:
    """An operation that deletes a custom file from all nodes."""

    async def delete(call: Call, api: Api) -> Answer:
        name = call["filename"]
        call.rights.require(f"{family.kind}:delete", family.facts(name))
        folder = _get_requested_folder(call) or f"etc/{family.kind}"
        path, texts, failures = f"{folder}/{name}", result_texts("files", "were deleted"), Failures()
        code = _find_folder_error(api, family, folder)
        if not code and await _find_file(call, api, family, folder) is None:
            code = 1906
        if code:
            failures.add(path, code)
            return envelope.list_result([], failures, texts)
        return await _change_file(lambda: api.cluster.change_file(path, None, call.who), path, texts, 1907)

    return delete
