"""Defines the results that a console page handler can return (page, redirect or file), and routes URL paths to the
handlers. Pure.
"""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote

from garrison.console.visit import Visit


@dataclass(frozen=True, slots=True)
class Page:
    """A handler result that renders a template of `templates/` with the given values."""

    template: str
    values: Mapping[str, Any] = field(default_factory=dict)
    status: int = 200


@dataclass(frozen=True, slots=True)
class Redirect:
    """Sends the browser to another page. A path from a request must pass `safe_local_path` first."""

    path: str


@dataclass(frozen=True, slots=True)
class File:
    """A response body, as bytes or a stream. If `name` is set, the browser downloads it under that file name."""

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


def page_route(method_and_path: str, handler: Handler) -> PageRoute:
    """Build a route from a pattern such as `"GET /nodes/{name}"`.

    A `{name}` placeholder matches one non-empty path segment.
    """
    method, _, path = method_and_path.partition(" ")
    parts = [
        f"(?P<{part[1:-1]}>[^/]+)" if _NAMED.fullmatch(part) else re.escape(part) for part in path.split("/")
    ]
    return PageRoute(method, re.compile("/".join(parts)), handler)


def safe_local_path(path: str) -> str:
    """Return `path` if it is a local URL path, else `/`. This prevents redirects to other sites."""
    is_local = (
        path.startswith("/")
        and not path.startswith(("//", "/\\"))
        and path.isprintable()
        and len(path) < 4000
    )
    return path if is_local else "/"


class PageRouter:
    """Maps the HTTP method and URL path of a request to the console page handler that serves it."""

    def __init__(self, routes: Iterable[PageRoute]) -> None:
        self._routes = tuple(routes)

    def find_handler(self, method: str, path: str) -> tuple[Handler | None, dict[str, str]]:
        """Return the handler and the decoded path parameters for a request. The handler is None if no route matches."""
        for route in self._routes:
            match = route.pattern.fullmatch(path) if route.method == method else None
            if match is not None:
                return route.handler, {name: unquote(text) for name, text in match.groupdict().items()}
        return None, {}
