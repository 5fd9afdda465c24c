"""The format of the API's answers. Pure.

    {"data": {"affected_items": [...], "total_affected_items": n, "total_failed_items": n, "failed_items": [...]},
     "message": "...", "error": 0 | 1 | 2}

Source: docs/protocol/http-api.md 1.9.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from typing import Any

import orjson

from garrison.api.http.codes import CODES, REMEDIATIONS
from garrison.api.http.errors import ApiError

JSON = "application/json; charset=utf-8"
PROBLEM = "application/problem+json; charset=utf-8"
PRETTY_INDENT = 3


@dataclass(frozen=True, slots=True)
class ApiReply:
    """One answer, ready to be sent: either `body` or the parts of `stream`."""

    status: int
    body: bytes
    content_type: str = JSON
    headers: tuple[tuple[str, str], ...] = ()
    stream: AsyncIterator[bytes] | None = None


@dataclass(frozen=True, slots=True)
class ResultTexts:
    """The `message` of a list result when everything, a part or nothing was done."""

    all: str
    some: str
    none: str


def result_texts(what: str, done: str) -> ResultTexts:
    """The three messages for `what` (plural) and `done` ("were returned")."""
    return ResultTexts(
        f"All selected {what} {done}", f"Some {what} were not: see failed_items", f"No {what} {done}"
    )


class Failures:
    """Items that failed, grouped by equal errors.

    With `are_numbers`, ids are sent as JSON numbers. Rules, users, roles and policies of the API have numbers.
    """

    def __init__(self, *, are_numbers: bool = False) -> None:
        self._are_numbers = are_numbers
        self._groups: dict[tuple[int, str], set[str]] = {}

    def add(self, identity: str, code: int, detail: str = "") -> None:
        """Record that `identity` failed with `code`. Recording the same failure again changes nothing."""
        self._groups.setdefault((code, detail or CODES[code].text), set()).add(identity)

    def __len__(self) -> int:
        return sum(len(ids) for ids in self._groups.values())

    def items(self) -> list[dict[str, Any]]:
        """The list `failed_items`: groups by code, ids sorted."""
        failed_items = []
        for (code, text), ids in sorted(self._groups.items()):
            error: dict[str, Any] = {"code": code, "message": text}
            if code in REMEDIATIONS:
                error["remediation"] = REMEDIATIONS[code]
            failed_items.append(
                {
                    "error": error,
                    "id": [self._encode_id(identity) for identity in sorted(ids, key=_id_sort_key)],
                }
            )
        return failed_items

    def _encode_id(self, identity: str) -> str | int:
        return int(identity) if self._are_numbers and _id_sort_key(identity)[0] == 0 else identity


def _id_sort_key(identity: str) -> tuple[int, int, str]:
    """Sort key: numbers by value, before names."""
    if identity.isascii() and identity.isdigit():
        return (0, int(identity), identity)
    return (1, 0, identity)


def list_result(
    affected: Sequence[Any], failures: Failures | None, texts: ResultTexts, total: int | None = None
) -> dict[str, Any]:
    """A list result. `total` is the number of matches before paging; by default the length of `affected`."""
    failures = failures if failures is not None else Failures()
    failed, count = len(failures), len(affected) if total is None else total
    error = 0 if not failed else (2 if count else 1)
    message = texts.all if not failed and (count or affected) else texts.some if count else texts.none
    return {
        "data": {
            "affected_items": list(affected),
            "total_affected_items": count,
            "total_failed_items": failed,
            "failed_items": failures.items(),
        },
        "message": message,
        "error": error,
    }


def data_result(data: Any, message: str = "") -> dict[str, Any]:
    """A result with `data` alone, and `message` if given."""
    response: dict[str, Any] = {"data": data}
    if message:
        response["message"] = message
    return {**response, "error": 0}


def message_result(message: str) -> dict[str, Any]:
    """A result with a message and no data."""
    return {"message": message, "error": 0}


def remove_nulls(item: dict[str, Any]) -> dict[str, Any]:
    """Copy `item` without members that are None, also in nested objects. Objects that become empty are left out."""
    members: dict[str, Any] = {}
    for name, value in item.items():
        if isinstance(value, dict):
            value = remove_nulls(value)
            if not value:
                continue
        if value is not None:
            members[name] = value
    return members


def encode(values: Any, *, is_pretty: bool = False) -> bytes:
    """Encode as JSON. Surrogates become escapes, because UTF-8 cannot hold them."""
    if is_pretty:
        return json.dumps(values, indent=PRETTY_INDENT, ensure_ascii=False).encode(
            "utf-8", "backslashreplace"
        )
    try:
        return orjson.dumps(values)
    except TypeError:
        return json.dumps(values, separators=(",", ":")).encode()


def encode_response(values: Any, *, status: int = 200, is_pretty: bool = False) -> ApiReply:
    """Encode a result."""
    return ApiReply(status, encode(values, is_pretty=is_pretty))


def encode_error_response(error: ApiError, *, is_pretty: bool = False) -> ApiReply:
    """Encode an error."""
    headers = tuple(error.headers.items())
    return ApiReply(error.status, encode(error.body(), is_pretty=is_pretty), PROBLEM, headers)


def file_reply(content: bytes, content_type: str) -> ApiReply:
    """Return a file's bytes unchanged. The `ETag` lets a later upload name the content that it replaces."""
    return ApiReply(200, content, content_type, (("ETag", f'"{hashlib.sha256(content).hexdigest()}"'),))
