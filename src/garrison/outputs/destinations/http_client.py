"""HTTP requests of destinations. Answers are bounded and never unpacked, and redirects are never followed."""

from __future__ import annotations

import ssl
from base64 import b64encode
from collections.abc import Mapping
from dataclasses import dataclass
from http.client import responses

import httpx2

from garrison.config.sections.reading import parse_whole_number
from garrison.core import version
from garrison.outputs.connection_client import describe_failure
from garrison.outputs.destination import DestinationUnavailable

MAX_ANSWER_BYTES = 4 << 20
"""The rest of an answer is not read."""

MAX_RETRY_AFTER_S = 300
"""The longest `Retry-After` that an output obeys."""


@dataclass(frozen=True, slots=True)
class DestinationAnswer:
    """The status of an answer and the beginning of its body."""

    status: int
    body: bytes
    retry_after_s: int

    @property
    def reason(self) -> str:
        """The status in words. It has no text of the receiver, which may repeat secrets."""
        hint = (
            "; redirects are not followed, so configure the final address" if self.status // 100 == 3 else ""
        )
        return f"HTTP {self.status} {responses.get(self.status, '')}".strip() + hint


def basic_auth_header(username: str, password: str) -> str:
    """Return the value of `Authorization`; an empty text without a user."""
    return "Basic " + b64encode(f"{username}:{password}".encode()).decode() if username else ""


class HttpSender:
    """Keeps connections open. It uses the transport of httpx2 alone, because the client logs each URL."""

    def __init__(self, tls: ssl.SSLContext, authorization: str) -> None:
        self._transport = httpx2.AsyncHTTPTransport(verify=tls)
        self._headers = {"User-Agent": f"garrison/{version.GARRISON}", "Content-Type": "application/json"}
        if authorization:
            self._headers["Authorization"] = " ".join(authorization.split())

    async def request(
        self, method: str, url: str, body: bytes = b"", headers: Mapping[str, str] | None = None
    ) -> DestinationAnswer:
        """Return the answer, whatever its status. Raises `DestinationUnavailable`; the caller limits the time."""
        request = httpx2.Request(method, url, content=body, headers={**self._headers, **(headers or {})})
        received = bytearray()
        try:
            response = await self._transport.handle_async_request(request)
            try:
                async for piece in response.aiter_raw():
                    received += piece
                    if len(received) > MAX_ANSWER_BYTES:
                        break
            finally:
                await response.aclose()
        except httpx2.TransportError as error:
            raise DestinationUnavailable(describe_failure(error)) from None
        wait_s = parse_whole_number(response.headers.get("Retry-After", "")) or 0
        return DestinationAnswer(response.status_code, bytes(received), min(wait_s, MAX_RETRY_AFTER_S))

    async def close(self) -> None:
        """Close all connections."""
        await self._transport.aclose()
