"""Copies the whole store from one trusted node to another, in pieces."""

from __future__ import annotations

import asyncio
import os
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, BinaryIO

from msgspec import Meta, Struct

from garrison.fabric.dispatcher import ask_over, handler
from garrison.fabric.link import ClusterLink
from garrison.ground.clock import Clock
from garrison.ground.errors import FabricError, Refused, StoreError
from garrison.ground.questions import Count, Name, Question, Via, row
from garrison.ground.tasks import start
from garrison.hosts.reader_load import report_damage
from garrison.hosts.writing.upkeep_store import copy_store

PIECE_BYTES = 512 << 10
"""Halved: twice as many calls. Doubled: a piece exceeds the limit of a message."""
HELD_S = 2.0
"""A request waits this long for the snapshot. Halved: more calls. Doubled: the call may time out."""
IDLE_S = 30.0
"""A snapshot without requests is deleted. Halved: a slow node starts over. Doubled: the next node waits longer."""
MAX_FETCH_S = 4 * 3600.0
"""Halved: a large store never arrives over a slow line. Doubled: a faulty node holds this one up for longer."""


class SnapshotPiece(Struct, frozen=True):
    """Bytes of a snapshot, and its whole size; both are empty while it is being made."""

    size: Count = 0
    data: Annotated[bytes, Meta(max_length=PIECE_BYTES)] = b""


@row("hosts_snapshot", Via.CALL, 20.0)
class ReadHostSnapshot(Question[SnapshotPiece], frozen=True):
    """Read a piece of the snapshot for `node`. The first request makes it, and the last one deletes it."""

    node: Name
    offset: Annotated[int, Meta(ge=0, le=1 << 50)]


@dataclass(slots=True)
class _OfferedSnapshot:
    node: str
    file: asyncio.Task[BinaryIO]
    used_at: float = 0.0


class HostSnapshots:
    """Both sides of a copy. A node offers one snapshot at a time."""

    def __init__(self, link: ClusterLink, path: Path, clock: Clock) -> None:
        self._link = link
        self._path = path
        self._clock = clock
        self._offered: _OfferedSnapshot | None = None

    async def fetch(self, node: str) -> Path:
        """Return a file with the store of `node`. Raises `FabricError`, `Refused` or `OSError`."""
        path = self._path.with_name("incoming.db")
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
        try:
            with path.open("wb") as file:
                await asyncio.wait_for(self._receive(node, file), MAX_FETCH_S)
        except BaseException:
            path.unlink(missing_ok=True)
            raise
        return path

    async def _receive(self, node: str, file: BinaryIO) -> None:
        size = 0
        while not size or file.tell() < size:
            piece = await ask_over(self._link, node, ReadHostSnapshot(self._link.node_name, file.tell()))
            if not size:
                size = piece.size
                self._require_room(3 * size)  # the file, the write-ahead log, and the store
            if piece.size != size or bool(size) != bool(piece.data):
                raise FabricError("the pieces of its snapshot do not fit together")
            await asyncio.to_thread(file.write, piece.data)

    def _require_room(self, size_bytes: int) -> None:
        if shutil.disk_usage(self._path.parent).free < size_bytes:
            raise OSError(f"{self._link.node_name} needs {size_bytes >> 20} MB of free disk")

    @handler
    async def _read(self, asked: ReadHostSnapshot) -> SnapshotPiece:
        self.expire()
        if self._offered is None and not asked.offset:
            self._offered = _OfferedSnapshot(
                asked.node, start(asyncio.to_thread(self._make), name="hosts.snapshot")
            )
        if (offered := self._offered) is None or offered.node != asked.node:
            raise Refused("it has no snapshot for this node now")
        offered.used_at = self._clock.monotonic()
        if not (await asyncio.wait([offered.file], timeout=HELD_S))[0]:
            return SnapshotPiece()
        try:
            file = offered.file.result().fileno()
            piece = SnapshotPiece(os.fstat(file).st_size, os.pread(file, PIECE_BYTES, asked.offset))
        except (OSError, StoreError) as error:
            self.expire(0)
            raise Refused(f"it cannot make a snapshot: {error}") from error
        if asked.offset + PIECE_BYTES >= piece.size:
            self.expire(0)
        return piece

    def _make(self) -> BinaryIO:
        """Return a snapshot without a name, so that it disappears with this process."""
        path = self._path.with_name("outgoing.db")
        self._require_room(2 * self._path.stat().st_size)
        try:
            copy_store(self._path, path)
        except StoreError:
            report_damage(self._path)
            raise
        file = path.open("rb")
        path.unlink()
        return file

    def expire(self, idle_s: float = IDLE_S) -> None:
        """Delete a snapshot that had no request for this time."""
        offered = self._offered
        if offered and offered.file.done() and self._clock.monotonic() - offered.used_at >= idle_s:
            self._offered = None
            if offered.file.exception() is None:
                offered.file.result().close()
