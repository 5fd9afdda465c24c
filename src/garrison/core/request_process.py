"""A child process that starts on demand and answers one request at a time.

Requests and replies are frames on its standard input and output: a length of four bytes, then the data.
"""

from __future__ import annotations

import asyncio
import signal
import sys
from asyncio.subprocess import PIPE, Process
from collections.abc import Callable
from contextlib import suppress

from garrison.core.process import die_with_parent, python_command

END_WITHIN_S = 2.0
"""Time for a child to clean up before it is killed."""

_LENGTH_BYTES = 4


def _frame(data: bytes) -> bytes:
    return len(data).to_bytes(_LENGTH_BYTES) + data


class RequestProcess:
    """Runs `python -m MODULE ARGUMENTS`. The module calls `serve_requests`."""

    def __init__(self, module: str, *arguments: str) -> None:
        self._command = python_command(module, *arguments)
        self._process: Process | None = None
        self._turn = asyncio.Lock()
        self._is_owed = False
        self._length: int | None = None

    @property
    def is_started(self) -> bool:
        """False before the first request, and after an error."""
        return self._process is not None

    async def exchange(self, request: bytes, within_s: float) -> bytes:
        """Return the reply. After a `ChildProcessError`, the next request starts a new process.

        A canceled request runs on in the child, and its reply is dropped.
        """
        async with self._turn:
            try:
                async with asyncio.timeout(within_s):
                    process = self._process = self._process or await asyncio.create_subprocess_exec(
                        *self._command, stdin=PIPE, stdout=PIPE, preexec_fn=die_with_parent(signal.SIGKILL)
                    )
                    assert process.stdin is not None and process.stdout is not None
                    if self._is_owed:
                        await self._reply(process.stdout)
                    process.stdin.write(_frame(request))
                    self._is_owed = True
                    return await self._reply(process.stdout)
            except (OSError, EOFError, RuntimeError) as error:  # uvloop raises the last one for a closed pipe
                await self.end()
                raise ChildProcessError(f"does not answer ({type(error).__name__})") from error

    async def _reply(self, output: asyncio.StreamReader) -> bytes:
        if self._length is None:
            self._length = int.from_bytes(await output.readexactly(_LENGTH_BYTES))
        reply = await output.readexactly(self._length)
        self._length, self._is_owed = None, False
        return reply

    async def end(self) -> None:
        """End the process, if it runs."""
        process, self._process = self._process, None
        self._length, self._is_owed = None, False
        if process is None or process.stdin is None:
            return
        process.stdin.close()
        with suppress(TimeoutError):
            await asyncio.wait_for(process.wait(), END_WITHIN_S)
        if process.returncode is None:
            process.kill()
            with suppress(TimeoutError):  # asyncio also waits for a reader of a dropped reply
                await asyncio.wait_for(process.wait(), END_WITHIN_S)


def serve_requests(reply: Callable[[bytes], bytes]) -> None:
    """Answer the parent's requests until it closes the input. Signals from a terminal are meant for the parent."""
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    while length := sys.stdin.buffer.read(_LENGTH_BYTES):
        sys.stdout.buffer.write(_frame(reply(sys.stdin.buffer.read(int.from_bytes(length)))))
        sys.stdout.buffer.flush()
