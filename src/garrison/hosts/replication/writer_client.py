"""The node's side of the writer process, which starts with the first order."""

from __future__ import annotations

import asyncio
import signal
import sys
from asyncio.subprocess import PIPE, Process
from contextlib import suppress
from pathlib import Path

import msgspec

from garrison.ground.errors import StoreError
from garrison.ground.processes import die_with_parent
from garrison.hosts.replication.writer_orders import LENGTH_BYTES, WriterOrder, WriterReply, frame_of

MAX_ORDER_S = 1800.0
"""Halved: the copy of a large store may never be installed. Doubled: a process that hangs is replaced later."""
END_WITHIN_S = 2.0
"""Halved: the next start more often reads the write-ahead log again. Doubled: a busy writer delays a restart."""


class WriterProcess:
    """The process that writes the store at `path`. It takes one order at a time."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._process: Process | None = None

    @property
    def is_started(self) -> bool:
        """False before the first order, and after an error."""
        return self._process is not None

    async def ask(self, order: WriterOrder) -> WriterReply:
        """Return the reply. After a `StoreError`, the order was carried out completely or not at all."""
        try:
            async with asyncio.timeout(MAX_ORDER_S):
                reply = await self._exchange(order)
        except (OSError, EOFError, RuntimeError) as error:  # uvloop raises the last one for a closed pipe
            reply = WriterReply(fault=f"its writer process does not answer ({error!r})")
        if reply.fault:
            await self.end()
            raise StoreError(str(self._path), reply.fault)
        return reply

    async def _exchange(self, order: WriterOrder) -> WriterReply:
        process = self._process = self._process or await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "garrison.hosts.replication.writer_serve", str(self._path)),
            stdin=PIPE,
            stdout=PIPE,
            preexec_fn=die_with_parent(signal.SIGKILL),
        )
        assert process.stdin is not None and process.stdout is not None
        process.stdin.write(frame_of(order))
        length = int.from_bytes(await process.stdout.readexactly(LENGTH_BYTES))
        return msgspec.msgpack.decode(await process.stdout.readexactly(length), type=WriterReply)

    async def end(self) -> None:
        """End the process, if it runs."""
        process, self._process = self._process, None
        if process is None or process.stdin is None:
            return
        process.stdin.close()
        with suppress(TimeoutError):
            await asyncio.wait_for(process.wait(), END_WITHIN_S)
        if process.returncode is None:
            process.kill()
            await process.wait()
