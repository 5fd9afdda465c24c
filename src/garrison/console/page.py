"""Results of page handlers, and the routes that lead to them. Pure."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote

from garrison.console.visit import Visit


@dataclass(frozen=True, slots=True)
class Page:
    """A template of `templates/` with its values."""

    template: str
    values: Mapping[str, Any] = field(default_factory=dict)
    status: int = 200


@dataclass(frozen=True, slots=True)
class Redirect:
    """Sends the browser to another page of the console."""

    path: str


@dataclass(frozen=True, slots=True)
class File:
    """Bytes for the browser, which saves them under `name` if there is one."""

    content: bytes | AsyncIterator[bytes]
    content_type: str
    name: str = ""


Outcome = Page | Redirect | File
Handler = Callable[[Visit], Awaitable[Outcome]]

_NAMED = re.compile(r"\{(\w+)\}")


@dataclass(frozen=True, slots=True)
class PageRoute:
    """A route such as `GET /nodes/{name}`, with its handler."""

    method: str
    pattern: re.Pattern[str]
    handler: Handler


def page_route(line: str, handler: Handler) -> PageRoute:
    """Return the route of `"GET /nodes/{name}"`. A named part matches one part of the path that is not empty."""
    method, _, path = line.partition(" ")
    parts = [
        f"(?P<{part[1:-1]}>[^/]+)" if _NAMED.fullmatch(part) else re.escape(part) for part in path.split("/")
    ]
    return PageRoute(method, re.compile("/".join(parts)), handler)


def safe_local_path(path: str) -> str:
    """Return the path if it belongs to this console, else the first page."""
    good = (
        path.startswith("/")
        and not path.startswith(("//", "/\\"))
        and path.isprintable()
        and len(path) < 4000
    )
    return path if good else "/"


class PageRouter:
    """Finds the handler of a path."""

    def __init__(self, routes: Iterable[PageRoute]) -> None:
        self._routes = tuple(routes)

    def find(self, method: str, path: str) -> tuple[Handler | None, dict[str, str]]:
        """Return the handler and the named parts of the undecoded path, or None if there is no such page."""
        for route in self._routes:
            match = route.pattern.fullmatch(path) if route.method == method else None
            if match is not None:
                return route.handler, {name: unquote(text) for name, text in match.groupdict().items()}
        return None, {}
