"""Operations as data. Routing, checks, the OpenAPI description and tests all use these declarations. Pure."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any
from urllib.parse import unquote_to_bytes

from garrison.access.rights import Rights
from garrison.api.http.envelope import ApiReply
from garrison.api.http.parameters import PRETTY, WAIT, BodyMember, Parameter, Values
from garrison.api.ports import Api
from garrison.api.security.accounts import Caller

JSON, OCTETS, XML = "application/json", "application/octet-stream", "application/xml"
TEXT = "text/plain"
RESULT = "result"
"""Stands among content types for the usual JSON envelope."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Body:
    """The body that an operation takes. `max_bytes` 0 means the configured limit for uploads."""

    content_type: str = JSON
    members: tuple[BodyMember, ...] = ()
    required: bool = True
    is_open: bool = False
    is_any_object: bool = False
    max_bytes: int = 0


@dataclass(frozen=True, slots=True)
class Call:
    """One checked call. `values` holds the parameters of path and query, `body` the members or the bytes of the body."""

    values: Values
    body: Any
    caller: Caller
    at: datetime
    address: str = ""
    token: str = field(default="", repr=False)
    """The caller's token. Long answers check whether it is still valid."""

    precondition: tuple[str, ...] = ()
    """The required content of the file that an upload replaces: see `filesync.precondition`."""

    @property
    def rights(self) -> Rights:
        """The rights of the caller."""
        return self.caller.rights

    @property
    def who(self) -> str:
        """The caller's name in the journal of changes."""
        return self.caller.user.name if self.caller.is_local else f"api:{self.caller.user.name}"

    def __getitem__(self, name: str) -> Any:
        return self.values[name]


Handler = Callable[[Call, Api], Awaitable[dict[str, Any] | ApiReply]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Route:
    """One operation. `actions` are the rights that it needs. Only the metrics have no `handler`."""

    method: str
    path: str
    actions: tuple[str, ...] = ()
    about: str = ""
    handler: Handler | None = None
    path_values: tuple[Parameter, ...] = ()
    query: tuple[Parameter, ...] = ()
    body: Body | None = None
    status: int = 200
    content_types: tuple[str, ...] = (RESULT,)
    """The content types of a successful answer."""

    is_deprecated: bool = False
    is_experimental: bool = False
    is_open_locally: bool = False
    """True when the node's own host needs no token, and others may use HTTP Basic."""

    takes_basic: bool = False
    """True when HTTP Basic may replace the token."""

    has_time_limit: bool = True
    """False for calls without a time limit."""

    is_conditional: bool = False
    """True for uploads that honor `If-Match` and `If-None-Match`."""

    def timeout_s(self, call: Call, usual_s: float) -> float | None:
        """Seconds that the call may take; None for no limit.

        Changes have no limit, because a change that is cut off would reach only some agents or nodes.
        """
        is_bounded = self.has_time_limit and self.method == "GET" and not call.values.get("wait_for_complete")
        return usual_s if is_bounded and usual_s else None

    def declared(self) -> tuple[Parameter, ...]:
        """All parameters of the query, including those that every operation has."""
        return (PRETTY, WAIT, *self.query) if self.has_time_limit else (PRETTY, *self.query)


def route(
    line: str,
    actions: str = "",
    about: str = "",
    handler: Handler | None = None,
    *,
    query: Sequence[Parameter] = (),
    path: Sequence[Parameter] = (),
    **more: Any,
) -> Route:
    """Declare the route of `"GET /agents"`; `actions` is a text of words."""
    method, _, where = line.partition(" ")
    declared_route = Route(
        method=method,
        path=where,
        actions=tuple(actions.split()),
        about=about,
        handler=handler,
        query=tuple(query),
        path_values=tuple(path),
        **more,
    )
    names = [part[1:-1] for part in where.split("/") if part.startswith("{")]
    assert names == [parameter.name for parameter in path], (
        f"{line}: the path and the declared parameters differ"
    )
    return declared_route


@dataclass(slots=True)
class _PathNode:
    routes: dict[str, Route] = field(default_factory=dict)
    plain: dict[str, _PathNode] = field(default_factory=dict)
    named: _PathNode | None = None


class Router:
    """Finds the operation of a path. Literal parts come before named ones."""

    def __init__(self, routes: Iterable[Route]) -> None:
        self.routes = tuple(routes)
        self._root = _PathNode()
        for declared_route in self.routes:
            place = self._root
            for part in _split_path(declared_route.path):
                if part.startswith("{"):
                    place.named = place = place.named or _PathNode()
                else:
                    place = place.plain.setdefault(part, _PathNode())
            assert declared_route.method not in place.routes, (
                f"{declared_route.method} {declared_route.path} is declared twice"
            )
            place.routes[declared_route.method] = declared_route

    def find(self, path: str) -> tuple[Mapping[str, Route], list[str]]:
        """The operations of an undecoded path by method, and its decoded parts; empty when there is none.

        A part never matches when its decoded text holds a slash or is not valid UTF-8.
        """
        parts = []
        for part in _split_path(path):
            try:
                text = unquote_to_bytes(part).decode()
            except UnicodeDecodeError:
                return {}, []
            if "/" in text or "\0" in text:
                return {}, []
            parts.append(text)
        place = _find_path_node(self._root, parts, 0)
        return (place.routes, parts) if place is not None else ({}, [])


def _split_path(path: str) -> list[str]:
    """Split a path. `//` and `/` are the root; any other empty part counts as a part."""
    return [] if path in ("/", "//", "") else path[1:].split("/")


def _find_path_node(place: _PathNode, parts: list[str], at: int) -> _PathNode | None:
    if at == len(parts):
        return place if place.routes else None
    if (inner := place.plain.get(parts[at])) is not None and (
        node := _find_path_node(inner, parts, at + 1)
    ) is not None:
        return node
    return _find_path_node(place.named, parts, at + 1) if place.named is not None and parts[at] else None


def extract_path_values(found: Route, parts: Sequence[str]) -> dict[str, str]:
    """The named parts of a path."""
    names = _split_path(found.path)
    return {name[1:-1]: text for name, text in zip(names, parts, strict=True) if name.startswith("{")}
