"""Responses with security headers for browsers, and a time limit for peers that do not read."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Iterable
from datetime import datetime
from email.utils import formatdate

from starlette.responses import Response, StreamingResponse
from starlette.types import Message, Receive, Scope, Send

log = logging.getLogger(__name__)

SEND_TIMEOUT_S = 60.0
"""Seconds that a client has to accept one chunk of a response."""

SECURITY_HEADERS = (
    ("Server", "Garrison"),
    ("X-Frame-Options", "DENY"),
    ("X-Content-Type-Options", "nosniff"),
    ("Cache-Control", "no-store"),
    ("Strict-Transport-Security", "max-age=63072000"),
    ("Referrer-Policy", "no-referrer"),
)

Headers = Iterable[tuple[str, str]]


def make_response(
    status: int, body: bytes | AsyncIterator[bytes], sent_at: datetime, headers: Headers
) -> Response:
    """Build an HTTP response with the `SECURITY_HEADERS` first.

    A later header replaces one of the same name, except for cookies.
    """
    response = (
        Response(body, status, media_type=None)
        if isinstance(body, bytes)
        else StreamingResponse(body, status, media_type=None)
    )
    response.headers["Date"] = formatdate(sent_at.timestamp(), usegmt=True)
    for name, value in (*SECURITY_HEADERS, *headers):
        if name == "Set-Cookie":
            response.headers.append(name, value)
        else:
            response.headers[name] = value
    return response


async def send_with_timeout(response: Response, scope: Scope, receive: Receive, send: Send) -> None:
    """Send an HTTP response, and disconnect the client if it does not read the response in time."""

    async def send_in_time(message: Message) -> None:
        async with asyncio.timeout(SEND_TIMEOUT_S):
            await send(message)

    try:
        await response(scope, receive, send_in_time)
    except TimeoutError:
        log.debug("The peer did not read the answer in time")
