"""A child process that starts on demand and handles one request at a time."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from garrison.core.errors import PeerError
from garrison.core.process import MAX_MESSAGE_BYTES, ChildProcess, begin_child, spawn

SHUTDOWN_TIMEOUT_S = 2.0
"""Time for a child to clean up before it is killed."""


class RequestProcess:
    """Sends requests to a child process, `python -m MODULE ARGUMENTS`, that starts on demand.

    The module must call `serve_requests`.
    """

    def __init__(self, module: str, *arguments: str) -> None:
        self._command = (module, *arguments)
        self._child: ChildProcess | None = None
        self._request_lock = asyncio.Lock()
        self._is_reply_due = False

    @property
    def is_started(self) -> bool:
        """True if the child process was started; False before the first request and after an error."""
        return self._child is not None

    async def send_request(self, request: bytes, timeout_s: float) -> bytes:
        """Send a request to the child process and return its reply.

        After a `ChildProcessError`, the next request starts a new process.

        A canceled request keeps running in the child, and its reply is dropped.
        """
        async with self._request_lock:
            try:
                async with asyncio.timeout(timeout_s):
                    return await self._send_and_receive(request)
            except (OSError, PeerError) as error:
                await self.shut_down()
                reason = f"no reply in {timeout_s:g} s" if isinstance(error, TimeoutError) else error
                raise ChildProcessError(f"does not answer ({reason})") from error

    async def _send_and_receive(self, request: bytes) -> bytes:
        child = self._child = self._child or await spawn(*self._command, max_reply_bytes=MAX_MESSAGE_BYTES)
        if self._is_reply_due:
            await child.receive()
        child.channel.send(request)
        self._is_reply_due = True
        reply = await child.receive()
        self._is_reply_due = False
        return reply

    async def shut_down(self) -> None:
        """Shut down the child process, if it is running."""
        child, self._child, self._is_reply_due = self._child, None, False
        if child is not None:
            await child.shut_down(SHUTDOWN_TIMEOUT_S)


def serve_requests(handler: Callable[[bytes], bytes]) -> None:
    """Respond to each request from the parent process with the result of `handler`, until the parent closes the
    channel.
    """
    parent = begin_child()
    for request in parent:
        parent.send(handler(request))
