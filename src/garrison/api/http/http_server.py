"""The API's HTTP server: passes requests to the application and sends its responses.

Source: docs/protocol/http-api.md 1.1, 1.11.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from starlette.requests import Request
from starlette.types import Receive, Scope, Send

from garrison.api.http import envelope
from garrison.api.http.application import Application
from garrison.api.http.errors import ApiError
from garrison.api.http.request import RequestHead
from garrison.api.http.settings import ApiSettings
from garrison.core.clock import Clock
from garrison.web import request as web_request
from garrison.web.port import HttpPort
from garrison.web.response import make_response, send_with_timeout

CSP_HEADER = ("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")


class HttpServer:
    """Serves the API on every configured address."""

    def __init__(self, application: Application, settings: ApiSettings, clock: Clock) -> None:
        self._application = application
        self._settings = settings
        self._clock = clock
        self._proxies = web_request.parse_networks(settings.get("access.trusted_proxies"))
        self.port = HttpPort("The API", self.serve, settings.get("host"), settings.get("port"), clock)

    async def serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Handle one ASGI HTTP request: pass it to the API application and send the response."""
        if scope["type"] != "http":
            return
        request, headers = Request(scope, receive), web_request.parse_headers(scope)
        head = RequestHead(
            method=scope["method"],
            path=scope["raw_path"].decode("latin-1"),
            query=scope["query_string"].decode("latin-1"),
            headers=headers,
            address=web_request.client_address(scope, headers, self._proxies),
        )
        reply = self._build_cors_preflight_response(head)
        if reply is None:
            try:
                reply = await self._application.handle_request(
                    head, lambda maximum: _read_request_body(request, headers, maximum)
                )
            except web_request.PeerLeft:
                return
        response_headers = (
            CSP_HEADER,
            ("Content-Type", reply.content_type),
            *self._build_cors_headers(head),
            *reply.headers,
        )
        content = reply.body if reply.stream is None else reply.stream
        response = make_response(reply.status, content, self._clock.now(), response_headers)
        await send_with_timeout(response, scope, receive, send)

    def _build_cors_headers(self, head: RequestHead) -> Sequence[tuple[str, str]]:
        if not self._settings.get("cors.enabled") or "origin" not in head.headers:
            return ()
        cors_headers = [
            ("Access-Control-Allow-Origin", self._settings.get("cors.source_route")),
            ("Access-Control-Expose-Headers", self._settings.get("cors.expose_headers")),
            ("Vary", "Origin"),
        ]
        if self._settings.get("cors.allow_credentials"):
            cors_headers.append(("Access-Control-Allow-Credentials", "true"))
        return cors_headers

    def _build_cors_preflight_response(self, head: RequestHead) -> envelope.ApiReply | None:
        """Return the response to a browser's CORS preflight request, which carries no token.

        Return None for other requests, or if CORS is disabled.
        """
        is_preflight = head.method == "OPTIONS" and "access-control-request-method" in head.headers
        if not is_preflight or not self._settings.get("cors.enabled"):
            return None
        allowed = (
            ("Access-Control-Allow-Methods", "GET, POST, PUT, DELETE"),
            ("Access-Control-Allow-Headers", self._settings.get("cors.allow_headers")),
            ("Access-Control-Max-Age", "600"),
        )
        return envelope.ApiReply(200, b"", headers=allowed)


async def _read_request_body(request: Request, headers: Mapping[str, str], max_bytes: int) -> bytes:
    """Read the whole HTTP request body. Raise `ApiError` 413 if it is too long, or 408 if it arrives too slowly."""
    try:
        return await web_request.read_body(request, headers, max_bytes)
    except web_request.TooLong:
        raise ApiError(413, f"the body is longer than {max_bytes} bytes", 413) from None
    except web_request.TooSlow:
        raise ApiError(408, "the body did not come in time", title="Request Timeout") from None
