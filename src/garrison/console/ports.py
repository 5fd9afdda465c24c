"""The interface between the console and the HTTP API: one call, one answer. Pure."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from garrison.core.errors import GarrisonError

Query = Mapping[str, str | int | bool | Sequence[str] | None]


@dataclass(frozen=True, slots=True, kw_only=True)
class ApiCall:
    """A call of the API. Names of `headers` are in lower case, and `address` is that of the browser.

    All calls of a page count as one for the rate limit, so only the first of them `is_counted`.
    """

    method: str
    path: str
    query: str = ""
    headers: Mapping[str, str] = field(default_factory=dict)
    content: bytes = b""
    address: str = ""
    is_counted: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class ApiAnswer:
    """The answer to a call. `stream` is set for answers without an end."""

    status: int
    content: bytes
    content_type: str
    headers: Mapping[str, str] = field(default_factory=dict)
    stream: AsyncIterator[bytes] | None = None


class AskApi(Protocol):
    """The API of this node."""

    async def __call__(self, call: ApiCall) -> ApiAnswer:
        """Return the answer, also for errors."""
        ...


@dataclass(eq=False)
class ApiFault(GarrisonError):
    """The API refused a call. `code` is its error number, or 0 for an invalid request."""

    status: int
    detail: str
    code: int = 0
    remedy: str = ""
    retry_after_s: int = 0

    def __post_init__(self) -> None:
        Exception.__init__(self, self.detail)


def parse_api_error(answer: ApiAnswer, values: Any) -> ApiFault:
    """Return the fault in an answer. `values` is the decoded content, or None if it is not JSON."""
    body = values if isinstance(values, dict) else {}
    retry = answer.headers.get("retry-after", "")
    return ApiFault(
        status=answer.status,
        detail=str(body.get("detail") or body.get("title") or f"status {answer.status}"),
        code=int(body.get("error") or 0),
        remedy=str(body.get("remediation") or ""),
        retry_after_s=int(retry) if retry.isdigit() else 0,
    )
