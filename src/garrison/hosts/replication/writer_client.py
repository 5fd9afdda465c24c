"""The node's side of the writer process, which starts with the first order."""

from __future__ import annotations

from pathlib import Path

import msgspec

from garrison.core.errors import StoreError
from garrison.core.request_process import RequestProcess
from garrison.hosts.replication.writer_commands import WriterCommand, WriterReply

MAX_ORDER_S = 1800.0
"""Time for one command, such as installing a large copy. The writer process is replaced afterwards."""


class WriterProcess(RequestProcess):
    """The process that writes the store at `path`. It takes one order at a time."""

    def __init__(self, path: Path) -> None:
        super().__init__("garrison.hosts.replication.writer_process", str(path))
        self._path = path

    async def ask(self, order: WriterCommand) -> WriterReply:
        """Return the reply. After a `StoreError`, the order was carried out completely or not at all."""
        try:
            answer = await self.exchange(msgspec.msgpack.encode(order), MAX_ORDER_S)
        except ChildProcessError as error:
            raise StoreError(str(self._path), f"its writer process {error}") from error
        reply = msgspec.msgpack.decode(answer, type=WriterReply)
        if reply.fault:
            await self.end()
            raise StoreError(str(self._path), reply.fault)
        return reply
