"""The operations that read, upload and delete one file of the ruleset. Source: docs/protocol/http-api.md 2.6."""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from typing import Any

from garrison.api.http import envelope
from garrison.api.http.codes import CODES
from garrison.api.http.envelope import ApiReply, Failures, build_file_response, build_list_response_messages
from garrison.api.http.errors import to_api_error
from garrison.api.http.routes import Call, Handler
from garrison.api.ports import Api
from garrison.api.ruleset import items
from garrison.api.ruleset.items import RulesetFile
from garrison.api.ruleset.views import LISTS, Answer, FileFamily
from garrison.core.errors import CoordinationError, GarrisonError
from garrison.filesync.precondition import ABSENT, PRECONDITION_FAILED, is_precondition_met


async def _find_requested_ruleset_file(
    call: Call, api: Api, file_family: FileFamily, folder: str | None
) -> RulesetFile | None:
    """Return the ruleset file that the request's `filename` parameter names, or None if there is no such file.

    If `folder` is None, a custom file in `etc` takes precedence over a built-in file in `ruleset`.
    """
    matches = [
        file for file in await api.ruleset.list_files(file_family.kind) if file.name == call["filename"]
    ]
    if folder is not None:
        matches = [file for file in matches if file.folder == folder]
    return min(matches, key=lambda file: file.folder, default=None)


def _get_requested_folder(call: Call) -> str | None:
    folder = call.values.get("relative_dirname")
    return folder.rstrip("/") if folder is not None else None


def make_file_read_handler(file_family: FileFamily) -> Handler:
    """Return an API handler that serves one ruleset file, parsed or raw."""

    async def serve_ruleset_file(call: Call, api: Api) -> Answer | ApiReply:
        name = call["filename"]
        call.rights.require_permission(f"{file_family.kind}:read", file_family.rbac_resources_for_file(name))
        file = await _find_requested_ruleset_file(call, api, file_family, _get_requested_folder(call))
        texts = build_list_response_messages("files", "were returned")
        if file is None:
            failures = Failures()
            failures.add(name, file_family.missing)
            return envelope.build_list_response([], failures, texts)
        is_list = file_family is LISTS
        if call["raw"]:
            return build_file_response(
                file.content, "text/plain; charset=utf-8" if is_list else "application/xml; charset=utf-8"
            )
        return envelope.build_list_response(
            [items.parse_cdb_list_pairs(file) if is_list else items.convert_xml_file_to_json(file)],
            None,
            texts,
        )

    return serve_ruleset_file


def _get_folder_write_error_code(api: Api, file_family: FileFamily, folder: str) -> int:
    """Return 0 if ruleset files of this type may be changed in `folder`.

    Otherwise return the API error code that says why not: the folder holds the built-in ruleset, or is not configured.
    A configured folder need not exist, because nodes exchange no empty folders.
    """
    if folder.startswith("ruleset/"):
        return file_family.shipped
    if file_family is LISTS:
        return 0 if folder == "etc/lists" else file_family.foreign
    return 0 if folder in api.ruleset.list_folders(file_family.kind) else file_family.foreign


async def _find_upload_error(call: Call, api: Api, file_family: FileFamily, folder: str) -> tuple[int, str]:
    """Validate the upload of a ruleset file.

    Return (API error code, detail) if it must be rejected, or (0, "") if it may proceed.
    """
    if code := _get_folder_write_error_code(api, file_family, folder):
        return code, ""
    if not call.body:
        return 1112, ""
    if not call.body.strip():
        return 1113, "the file contains only blanks"
    if file_family is LISTS and (line := items.find_malformed_cdb_line(call.body)):
        return 1800, f"line {line} is not key:value"
    if file_family is LISTS:
        other = await _find_requested_ruleset_file(call, api, file_family, None)
        if other is not None and other.folder != folder:
            return 1805, ""
    if await _find_requested_ruleset_file(call, api, file_family, folder) is not None:
        if not call["overwrite"]:
            return 1905, ""
        if not call.rights.allows(
            f"{file_family.kind}:delete", file_family.rbac_resources_for_file(call["filename"])
        ):
            return 4000, f"you may not {file_family.kind}:delete the present file"
    return 0, ""


async def _resolve_precondition(call: Call, api: Api, folder: str) -> tuple[str, ...]:
    """Return the precondition for the upload of a list. A caller who has read a set's list expects no file there."""
    file = await _find_requested_ruleset_file(call, api, LISTS, folder) if call.precondition else None
    if (
        file
        and file.is_from_set
        and is_precondition_met(call.precondition, hashlib.sha256(file.content).hexdigest())
    ):
        return (ABSENT,)
    return tuple(call.precondition)


def make_file_upload_handler(file_family: FileFamily) -> Handler:
    """Return an API handler that uploads a ruleset file.

    The file is validated, written on the master and published to all nodes.

    Errors are reported in `failed_items` under the file's path.
    """

    async def upload_ruleset_file(call: Call, api: Api) -> Answer:
        call.rights.require_permission(f"{file_family.kind}:update")
        folder = _get_requested_folder(call) or f"etc/{file_family.kind}"
        path, texts, failures = (
            f"{folder}/{call['filename']}",
            build_list_response_messages("files", "were uploaded"),
            Failures(),
        )
        code, detail = await _find_upload_error(call, api, file_family, folder)
        if code:
            failures.add(path, code, detail)
            return envelope.build_list_response([], failures, texts)
        precondition = (
            await _resolve_precondition(call, api, folder) if file_family is LISTS else call.precondition
        )
        return await _run_file_change_and_build_response(
            lambda: api.cluster.change_shared_file(path, call.body, call.caller_name, precondition),
            path,
            texts,
            1113,
        )

    return upload_ruleset_file


async def _run_file_change_and_build_response(
    change_file: Callable[[], Any], path: str, result_messages: envelope.ResultTexts, default_error_code: int
) -> Answer:
    try:
        await change_file()
    except CoordinationError:
        raise
    except GarrisonError as error:
        api_error, failures = to_api_error(error), Failures()
        if api_error.status == PRECONDITION_FAILED:
            raise api_error from error
        failures.add(
            path,
            api_error.code if api_error.code in CODES and api_error.code != 1000 else default_error_code,
            api_error.detail,
        )
        return envelope.build_list_response([], failures, result_messages)
    return envelope.build_list_response([path], None, result_messages)


def make_file_delete_handler(file_family: FileFamily) -> Handler:
    """Return an API handler that deletes a custom ruleset file from all nodes."""

    async def delete_ruleset_file(call: Call, api: Api) -> Answer:
        name = call["filename"]
        call.rights.require_permission(
            f"{file_family.kind}:delete", file_family.rbac_resources_for_file(name)
        )
        folder = _get_requested_folder(call) or f"etc/{file_family.kind}"
        path, texts, failures = (
            f"{folder}/{name}",
            build_list_response_messages("files", "were deleted"),
            Failures(),
        )
        code = _get_folder_write_error_code(api, file_family, folder)
        detail = ""
        if not code:
            if (file := await _find_requested_ruleset_file(call, api, file_family, folder)) is None:
                code = 1906
            elif file.is_from_set:
                code, detail = 1907, "the list belongs to a named set; see garrison ruleset list"
        if code:
            failures.add(path, code, detail)
            return envelope.build_list_response([], failures, texts)
        return await _run_file_change_and_build_response(
            lambda: api.cluster.change_shared_file(path, None, call.caller_name), path, texts, 1907
        )

    return delete_ruleset_file
