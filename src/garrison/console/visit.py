"""One request of a logged-in user, and the API calls of its page."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any
from urllib.parse import parse_qsl, quote, urlencode

import orjson

from garrison.console.agents.bulk_runner import BulkOrders
from garrison.console.answer_cache import AnswerCache
from garrison.console.languages import ReaderLocale
from garrison.console.ports import ApiAnswer, ApiCall, ApiFault, AskApi, Query, parse_api_error
from garrison.console.session import BrowserSession, TranslatedText
from garrison.console.texts.foreign_text import ENCODINGS, decode_for_display
from garrison.core.tasks import run_all

MAX_FIELDS = 5000
_FOREIGN = re.compile("[\ud800-\udfff]")
JSON, OCTETS = "application/json", "application/octet-stream"
WHOLE_LIST = 100_000
"""The largest `limit` of the API, for lists that a page shows without a pager."""
CHANGED = 412
"""HTTP status of an upload whose file was changed by somebody else."""


class FormFields:
    """The fields of a query string or a form."""

    def __init__(self, text: str) -> None:
        """Raises `ValueError` for too many fields."""
        self.pairs = parse_qsl(text, keep_blank_values=True, max_num_fields=MAX_FIELDS, errors="replace")
        self._last = dict(self.pairs)

    def __getitem__(self, name: str) -> str:
        """Return the last value of the name without surrounding blanks; empty if there is none."""
        return self._last.get(name, "").strip()

    def raw(self, name: str) -> str:
        """Return the last value of the name, unchanged."""
        return self._last.get(name, "")

    def all(self, name: str) -> list[str]:
        """Return all values of the name."""
        return [value for key, value in self.pairs if key == name and value]

    def whole(self, name: str, default: int, maximum: int) -> int:
        """Return a number from 0 to `maximum`, or `default` for any other text."""
        text = self[name]
        return min(int(text), maximum) if text.isascii() and text.isdigit() and len(text) < 10 else default

    def with_changes(self, **changes: object) -> str:
        """Return the query string with some values replaced, for links to the same list. None removes a name."""
        kept = [(name, value) for name, value in self.pairs if name not in changes and value]
        return urlencode(
            kept + [(name, str(value)) for name, value in changes.items() if value not in (None, "")]
        )


@dataclass(frozen=True, slots=True)
class PageData:
    """The result of one call of a page: a value or a fault."""

    value: Any = None
    fault: ApiFault | None = None


@dataclass(slots=True, kw_only=True)
class Visit:
    """One request with its user, its page and its time."""

    path: str
    parts: Mapping[str, str]
    """Named parts of the page's path."""
    query: FormFields
    form: FormFields
    session: BrowserSession
    reader_locale: ReaderLocale
    at: datetime
    now: float
    """Begin of the request, in monotonic seconds."""
    address: str
    api: AskApi
    recent: AnswerCache
    orders: BulkOrders
    answers: dict[str, Any] = field(default_factory=dict)
    """Answers that this page has already received."""
    has_called: bool = False

    @property
    def encoding(self) -> str:
        """The chosen encoding for texts that are not UTF-8. If it is empty, marks replace unreadable bytes."""
        wanted = self.query["read"]
        return wanted if wanted in ENCODINGS else ""

    def notify(self, message: TranslatedText) -> None:
        """Show the message on the user's next page."""
        self.session.messages.append(message)

    async def get(self, path: str, **query: Any) -> Any:
        """Return `data` of the answer to a GET call. Raises `ApiFault` if the API refuses.

        A repeated call returns the same answer, also for the next page of the session.
        """
        text = encode_query(query)
        key = f"{path}?{text}"
        if key not in self.answers:
            answer = self.recent.find(self.session, key, self.now)
            if answer is None:
                changes = self.session.changes
                answer = await self.send("GET", path, text)
                self.recent.keep(self.session, key, answer, self.now, changes)
            self.answers[key] = _extract_data(answer, self.encoding)
        return self.answers[key]

    async def try_get(self, path: str, **query: Any) -> PageData:
        """Return the result of a GET call, also if the API refuses. An expired token still raises `ApiFault`."""
        try:
            return PageData(await self.get(path, **query))
        except ApiFault as fault:
            if fault.status == 401:
                raise
            return PageData(fault=fault)

    async def try_get_all(self, *asked: tuple[str, Query]) -> list[PageData]:
        """Return the results of several GET calls, which run at the same time."""
        return await run_all(*(self.try_get(path, **query) for path, query in asked), name="console.part")

    async def do(self, method: str, path: str, body: Any = None, **query: Any) -> Any:
        """Return the whole answer to a call that changes something: `data`, `message`, `error`.

        Raises `ApiFault` if the API refuses, and if the answer lists only failures.
        """
        content = b"" if body is None else body if isinstance(body, bytes) else orjson.dumps(body)
        kind = "" if body is None else OCTETS if isinstance(body, bytes) else JSON
        answer = await self.send(method, path, encode_query(query), content, kind)
        values = decode_json_response(answer)
        _require_success(values)
        return values

    async def replace(
        self, path: str, was: bytes | None, content: bytes, content_type: str = OCTETS, **query: Any
    ) -> None:
        """Upload a file that contained `was` (None: it did not exist). Raises `ApiFault` 412 if it has changed since."""
        only_if = ("if-none-match", "*") if was is None else ("if-match", f'"{content_digest(was)}"')
        answer = await self.send("PUT", path, encode_query(query), content, content_type, (only_if,))
        _require_success(decode_json_response(answer))

    async def raw(self, path: str, **query: Any) -> bytes:
        """Return the bytes of a file."""
        return (await self.send("GET", path, encode_query(query))).content

    async def send(
        self,
        method: str,
        path: str,
        query: str = "",
        content: bytes = b"",
        content_type: str = "",
        more: Sequence[tuple[str, str]] = (),
    ) -> ApiAnswer:
        """Send a call with the user's token and `more` headers. Raises `ApiFault` for every status above 299."""
        headers = {"authorization": f"Bearer {self.session.token}", **dict(more)}
        if content_type:
            headers["content-type"] = content_type
        call = ApiCall(
            method=method,
            path=path,
            query=query,
            headers=headers,
            content=content,
            address=self.address,
            is_counted=not self.has_called,
        )
        self.has_called = True
        changes = int(method != "GET")
        self.session.changes += changes
        try:
            answer = await self.api(call)
        finally:
            self.session.changes += changes
        if answer.status > 299:
            raise parse_api_error(answer, decode_json_response(answer))
        return answer


def content_digest(content: bytes) -> str:
    """Return the SHA-256 by which forms and the API identify a file's content."""
    return hashlib.sha256(content).hexdigest()


def quote_path_segment(part: str) -> str:
    """Return a name as one escaped part of a path."""
    return quote(part, safe="")


def encode_query(query: Query) -> str:
    """Return the query string of an API call. None is left out, and lists are joined by commas."""
    pairs = []
    for name, value in query.items():
        if value is None or value == "" or value == [] or value == ():
            continue
        if isinstance(value, bool):
            value = "true" if value else "false"
        elif isinstance(value, Sequence) and not isinstance(value, str):
            value = ",".join(value)
        pairs.append((name, str(value)))
    return urlencode(pairs)


def decode_json_response(answer: ApiAnswer, encoding: str = "") -> Any:
    """Return the decoded JSON of an answer, or None. Bytes that are not UTF-8 are read in `encoding` or become U+FFFD."""
    if "json" not in answer.content_type:
        return None
    try:
        return orjson.loads(answer.content)
    except ValueError:
        pass
    try:
        values = json.loads(answer.content)
        if encoding:
            return decode_for_display(values, encoding)
        return json.loads(_FOREIGN.sub("\ufffd", json.dumps(values, ensure_ascii=False)))
    except (ValueError, RecursionError):
        return None


def _extract_data(answer: ApiAnswer, encoding: str) -> Any:
    values = decode_json_response(answer, encoding)
    return values.get("data", values) if isinstance(values, dict) else values


def _require_success(values: Any) -> None:
    """Raise the first failure of a list without any success."""
    if not isinstance(values, dict) or values.get("error") != 1:
        return
    failed = (values.get("data") or {}).get("failed_items") or []
    error = failed[0].get("error", {}) if failed else {}
    raise ApiFault(
        status=200,
        detail=str(error.get("message") or values.get("message") or "refused"),
        code=int(error.get("code") or 0),
        remedy=str(error.get("remediation") or ""),
    )
