"""The JSON envelope of the API's responses. Pure.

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
from garrison.core.decoding import convert
from garrison.web.answers.results import FailedItems

JSON = "application/json; charset=utf-8"
PROBLEM = "application/problem+json; charset=utf-8"
PRETTY_INDENT = 3
MAX_ID_DIGITS = 100
"""A longer id of a failed item is sorted and sent as a text, because `int` refuses very long numbers."""


@dataclass(frozen=True, slots=True)
class ApiReply:
    """An HTTP response that is ready to be sent. Its content is either `body` or the chunks of `stream`."""

    status: int
    body: bytes
    content_type: str = JSON
    headers: tuple[tuple[str, str], ...] = ()
    stream: AsyncIterator[bytes] | None = None


@dataclass(frozen=True, slots=True)
class ResultTexts:
    """The `message` texts of a list response for full success, partial success and no affected items."""

    all: str
    some: str
    none: str


def build_list_response_messages(plural_noun: str, verb_phrase: str) -> ResultTexts:
    """Build the `message` texts of a list response, such as "All selected agents were returned", for full success,
    partial success and no results.
    """
    auxiliary, _, rest = verb_phrase.partition(" ")
    return ResultTexts(
        f"All selected {plural_noun} {verb_phrase}",
        f"Some {plural_noun} {auxiliary} not {rest}: see failed_items",
        f"No {plural_noun} {verb_phrase}",
    )


class Failures:
    """Collects the ids of the items that failed in a bulk API call, grouped by error.

    If `are_numbers` is True, the ids are sent as JSON numbers, as the API does for rules, users, roles and policies.
    """

    def __init__(self, *, are_numbers: bool = False) -> None:
        self._are_numbers = are_numbers
        self._groups: dict[tuple[int, str], set[str]] = {}

    def add(self, item_id: str, code: int, detail: str = "") -> None:
        """Record that an item failed with an API error code. Recording the same failure again changes nothing."""
        self._groups.setdefault((code, detail or CODES[code].text), set()).add(item_id)

    def __len__(self) -> int:
        return sum(len(ids) for ids in self._groups.values())

    def build_failed_items(self) -> list[dict[str, Any]]:
        """Return the `failed_items` list of the response: one entry per error, with its sorted ids."""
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

    def describe(self) -> list[FailedItems]:
        """Return the failures for a `Listed` result."""
        return convert(self.build_failed_items(), list[FailedItems])

    def _encode_id(self, item_id: str) -> str | int:
        return int(item_id) if self._are_numbers and _id_sort_key(item_id)[0] == 0 else item_id


def _id_sort_key(item_id: str) -> tuple[int, int, str]:
    """Return a key that sorts numeric ids by value, and before non-numeric ids."""
    if item_id.isascii() and item_id.isdigit() and len(item_id) <= MAX_ID_DIGITS:
        return (0, int(item_id), item_id)
    return (1, 0, item_id)


def build_list_response(
    affected: Sequence[Any], failures: Failures | None, texts: ResultTexts, total: int | None = None
) -> dict[str, Any]:
    """Build a response body with `affected_items` and `failed_items`.

    `total` is the number of matches before paging; it defaults to the length of `affected`.
    """
    failures = failures if failures is not None else Failures()
    failed, count = len(failures), len(affected) if total is None else total
    error = 0 if not failed else (2 if count else 1)
    message = texts.all if not failed and (count or affected) else texts.some if count else texts.none
    return {
        "data": {
            "affected_items": list(affected),
            "total_affected_items": count,
            "total_failed_items": failed,
            "failed_items": failures.build_failed_items(),
        },
        "message": message,
        "error": error,
    }


def build_data_response(data: Any, message: str = "") -> dict[str, Any]:
    """Build a success response body with `data` and an optional `message`."""
    response: dict[str, Any] = {"data": data}
    if message:
        response["message"] = message
    return {**response, "error": 0}


def build_message_response(message: str) -> dict[str, Any]:
    """Build a success response body with a message and no data."""
    return {"message": message, "error": 0}


def remove_nulls(item: dict[str, Any]) -> dict[str, Any]:
    """Return a copy of `item` with all None members removed, at any depth. Objects that become empty are removed too."""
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
    """Encode a value as JSON bytes.

    Unicode surrogates are written as escape sequences, because UTF-8 cannot represent them.
    """
    if is_pretty:
        return json.dumps(values, indent=PRETTY_INDENT, ensure_ascii=False).encode(
            "utf-8", "backslashreplace"
        )
    try:
        return orjson.dumps(values)
    except TypeError:
        return json.dumps(values, separators=(",", ":")).encode()


def encode_response(values: Any, *, status: int = 200, is_pretty: bool = False) -> ApiReply:
    """Encode a result as JSON and return it as an HTTP response."""
    return ApiReply(status, encode(values, is_pretty=is_pretty))


def encode_error_response(error: ApiError, *, is_pretty: bool = False) -> ApiReply:
    """Encode an API error as an `application/problem+json` HTTP response."""
    headers = tuple(error.headers.items())
    return ApiReply(error.status, encode(error.build_response_body(), is_pretty=is_pretty), PROBLEM, headers)


def build_file_response(content: bytes, content_type: str) -> ApiReply:
    """Return an HTTP response with a file's bytes and an `ETag`, which a later upload can send in `If-Match`."""
    return ApiReply(200, content, content_type, (("ETag", f'"{hashlib.sha256(content).hexdigest()}"'),))
