"""Serves the console on its port."""

from __future__ import annotations

import ssl
from collections.abc import Sequence

from starlette.requests import Request as Asked
from starlette.types import Receive, Scope, Send

from garrison.console.application import Console, ConsoleRequest
from garrison.core.clock import Clock
from garrison.core.tasks import Stop
from garrison.web import request as asked
from garrison.web.port import HttpPort
from garrison.web.response import make_response, send_with_timeout

POLICY = (
    "Content-Security-Policy",
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
    "form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
)

REFERRER = ("Referrer-Policy", "same-origin")
"""A refused form returns to its page, so the browser must send the page's address."""


class ConsoleServer:
    """Serves the console on every host given, with the API's certificate."""

    def __init__(
        self, console: Console, hosts: Sequence[str], port: int, proxies: Sequence[str], clock: Clock
    ) -> None:
        self._console = console
        self._clock = clock
        self._proxies = asked.parse_networks(proxies)
        self.port = HttpPort("The console", self.serve, hosts, port, clock)

    async def run(self, context: ssl.SSLContext | None, stop: Stop) -> None:
        """Serves until `stop`."""
        try:
            await self.port.run(context, stop)
        finally:
            await self._console.orders.end()

    async def serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        """One request as ASGI hands it over."""
        if scope["type"] != "http":
            return
        headers = asked.parse_headers(scope)
        request = ConsoleRequest(
            method=scope["method"],
            path=scope["raw_path"].decode("latin-1"),
            query=scope["query_string"].decode("latin-1"),
            headers=headers,
            address=asked.client_address(scope, headers, self._proxies),
        )
        body = Asked(scope, receive)
        try:
            console_response = await self._console.answer(
                request, lambda maximum: asked.read_body(body, headers, maximum)
            )
            status, content, more = (
                console_response.status,
                console_response.body.content,
                [*console_response.headers],
            )
            more.insert(0, ("Content-Type", console_response.body.content_type))
        except asked.PeerLeft:
            return
        except asked.TooLong:
            status, content, more = 413, b"too long", [("Content-Type", "text/plain")]
        except asked.TooSlow:
            status, content, more = 408, b"too slow", [("Content-Type", "text/plain")]
        response = make_response(status, content, self._clock.now(), (POLICY, REFERRER, *more))
        await send_with_timeout(response, scope, receive, send)
