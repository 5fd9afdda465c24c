"""A child process that starts on demand and answers one request at a time."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from garrison.core.errors import PeerError
from garrison.core.process import MAX_MESSAGE_BYTES, ChildProcess, begin_child, spawn

END_WITHIN_S = 2.0
"""Time for a child to clean up before it is killed."""


class RequestProcess:
    """Runs `python -m MODULE ARGUMENTS`. The module calls `serve_requests`."""

    def __init__(self, module: str, *arguments: str) -> None:
        self._command = (module, *arguments)
        self._child: ChildProcess | None = None
        self._turn = asyncio.Lock()
        self._is_reply_due = False

    @property
    def is_started(self) -> bool:
        """False before the first request, and after an error."""
        return self._child is not None

    async def exchange(self, request: bytes, within_s: float) -> bytes:
        """Return the reply. After a `ChildProcessError`, the next request starts a new process.

        A canceled request runs on in the child, and its reply is dropped.
        """
        async with self._turn:
            try:
                async with asyncio.timeout(within_s):
                    return await self._exchange(request)
            except (OSError, PeerError) as error:
                await self.end()
                reason = f"no reply in {within_s:g} s" if isinstance(error, TimeoutError) else error
                raise ChildProcessError(f"does not answer ({reason})") from error

    async def _exchange(self, request: bytes) -> bytes:
        child = self._child = self._child or await spawn(*self._command, max_reply_bytes=MAX_MESSAGE_BYTES)
        if self._is_reply_due:
            await child.receive()
        child.channel.send(request)
        self._is_reply_due = True
        reply = await child.receive()
        self._is_reply_due = False
        return reply

    async def end(self) -> None:
        """End the process, if it runs."""
        child, self._child, self._is_reply_due = self._child, None, False
        if child is not None:
            await child.end(END_WITHIN_S)


def serve_requests(reply: Callable[[bytes], bytes]) -> None:
    """Answer the parent's requests until it closes the channel."""
    parent = begin_child()
    for request in parent:
        parent.send(reply(request))
