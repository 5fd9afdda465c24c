"""The two things that a command does with a node: ask a typed question, and call an operation of the API."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Generic
from urllib.parse import quote, urlencode

from msgspec import Struct

from garrison.cluster.control.client import (
    CallApi,
    ToolRefusal,
    call_control_socket,
    exchange,
    validate_response,
)
from garrison.core.errors import Refused
from garrison.core.rpc import TABLE, A, Document, Request, T, to_json_values

CALL_WITHIN_S = 60.0
"""Time for one call of the API. A search may first wait for its turn."""

QueryValues = Mapping[str, object]


class ApiProblem(Struct, frozen=True):
    """The body of an answer with an error status."""

    detail: str = "the node gave no reason"
    error: int = 0


class FailedItems(Struct, frozen=True):
    """Items that failed for one reason."""

    error: ToolRefusal
    id: list[str | int]


class ItemPage(Struct, Generic[T], frozen=True):
    """The `data` of an operation on a list."""

    affected_items: list[T]
    total_affected_items: int
    failed_items: list[FailedItems]


def build_request_target(path: str, query: QueryValues | None) -> str:
    """Return path and query as a request line has them. Values that are None are left out."""
    given = {
        name: str(value).lower() if isinstance(value, bool) else value
        for name, value in (query or {}).items()
        if value is not None
    }
    return quote(path, errors="replace") + (f"?{urlencode(given, errors='replace')}" if given else "")


def parse_error_response(answer: object) -> Refused:
    """Return the error in the body of an answer."""
    problem = validate_response(answer, ApiProblem)
    return Refused(problem.detail, problem.error)


class CommandTarget(ABC):
    """A node. All methods raise `Refused` for its errors, and `NotRunning` when it cannot be reached."""

    @abstractmethod
    def ask(self, request: Request[A], *, timeout_s: float = 20.0) -> A:
        """Return the node's answer."""

    @abstractmethod
    def _send(self, method: str, target: str, body: Document | None) -> tuple[int, Any]:
        """Return the status and the JSON body of the API's answer."""

    def call(
        self,
        method: str,
        path: str,
        query: QueryValues | None = None,
        body: Document | None = None,
        *,
        kind: Any = None,
    ) -> Any:
        """Return `data` of the API's answer: as `kind` and without terminal codes, or else exactly as it came."""
        status, answer = self._send(method, build_request_target(path, query), body)
        if status >= 300 or not isinstance(answer, dict):
            raise parse_error_response(answer)
        return answer.get("data") if kind is None else validate_response(answer.get("data"), kind)


class LocalTarget(CommandTarget):
    """The node of a home folder, through its control socket."""

    def __init__(self, home: Path) -> None:
        self.home = home

    def __str__(self) -> str:
        return str(self.home)

    def ask(self, request: Request[A], *, timeout_s: float = 20.0) -> A:
        return call_control_socket(self.home, request, timeout_s=timeout_s)

    def _send(self, method: str, target: str, body: Document | None) -> tuple[int, Any]:
        try:
            status, answer = exchange(
                self.home,
                TABLE[CallApi].name,
                to_json_values(CallApi(method, target, body)),
                timeout_s=CALL_WITHIN_S,
            )
        except Refused as error:
            if error.message.startswith("unknown command"):
                raise Refused(
                    f"the node of {self.home} serves no API, or runs an older release: ask another node with --cluster"
                ) from error
            raise
        return status, answer
