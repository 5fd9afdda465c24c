"""Copies the whole host state store from one trusted node to another, in chunks."""

from __future__ import annotations

import asyncio
import hashlib
import os
import shutil
import threading
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, BinaryIO

from msgspec import Meta, Struct

from garrison.coordination.dispatcher import call_node, handler
from garrison.coordination.link import ClusterLink
from garrison.coordination.transfer import MAX_ENGINE_OUTAGE_S, Chunk, Transfer
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, Refused, StoreError
from garrison.core.rpc import ChunkRequest, Count, Name, Sha256, Via, rpc
from garrison.core.tasks import start_task
from garrison.hosts.reader import flag_store_as_possibly_corrupt
from garrison.hosts.store.upkeep_store import copy_store

MAX_CHUNK_BYTES = 512 << 10
"""Maximum size of a snapshot chunk."""
SNAPSHOT_WAIT_S = 2.0
"""A chunk request waits this long for the snapshot to be created."""
IDLE_S = 30.0
"""A snapshot that was read to its end is deleted after this time without a request. An unfinished one stays for
MAX_ENGINE_OUTAGE_S, so that its reader can resume."""
CREATE_TIMEOUT_S = 3600.0
"""Time for the other node to create its snapshot. After this time, the status reports the copy as failed."""
MAX_SERVED_SNAPSHOTS = 4
"""Maximum number of nodes that copy this node's store at the same time, each from a separate snapshot.

Further nodes retry.
"""
MAX_SNAPSHOT_BYTES = 1 << 50


class SnapshotChunk(Struct, frozen=True):
    """One chunk of a snapshot, with the size and checksum of the whole snapshot.

    All fields are empty while the snapshot is being created.
    """

    size: Count = 0
    data: Annotated[bytes, Meta(max_length=MAX_CHUNK_BYTES)] = b""
    sha256: Sha256 = ""


@rpc("hosts_snapshot", Via.CALL, 20.0)
class ReadHostSnapshot(ChunkRequest[SnapshotChunk], frozen=True):
    """Request for one chunk of the store snapshot for `node`. The first request creates the snapshot."""

    node: Name
    offset: Annotated[int, Meta(ge=0, le=MAX_SNAPSHOT_BYTES)]


@dataclass(slots=True)
class _OfferedSnapshot:
    file: asyncio.Task[tuple[BinaryIO, str]]
    used_at: float = 0.0
    is_read: bool = False


class HostSnapshots:
    """Serves snapshots of the host state store to other nodes, and downloads theirs."""

    def __init__(self, link: ClusterLink, path: Path, clock: Clock) -> None:
        self._link = link
        self._path = path
        self._clock = clock
        self._offered: dict[str, _OfferedSnapshot] = {}
        self._making = threading.Lock()

    async def download_snapshot(self, node: str) -> Path:
        """Download a snapshot of the store of `node`, and return the file's path.

        Raises `CoordinationError`, `Refused` or `OSError`.
        """
        path = self._path.with_name("incoming.db")
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
        try:
            with path.open("wb") as file:
                await self._receive_snapshot(node, file)
        except BaseException:
            path.unlink(missing_ok=True)
            raise
        return path

    async def _receive_snapshot(self, node: str, file: BinaryIO) -> None:
        size, until = 0, self._clock.monotonic() + CREATE_TIMEOUT_S

        async def fetch_chunk(offset: int, length: int, timeout_s: float) -> Chunk:
            nonlocal size
            request = ReadHostSnapshot(self._link.node_name, offset, length=length)
            chunk = await call_node(self._link, node, request, timeout_s + SNAPSHOT_WAIT_S)
            while not (size or chunk.size) and self._clock.monotonic() < until:
                chunk = await call_node(self._link, node, request, timeout_s + SNAPSHOT_WAIT_S)
            if not size:
                size, transfer.sha256 = chunk.size, chunk.sha256
                self._require_disk_space(3 * size)  # the file, the write-ahead log, and the store
            if chunk.size != size or not size:
                raise CoordinationError("the pieces of its snapshot do not fit together")
            return Chunk(chunk.data, size)

        transfer = Transfer(
            name=f"the host states of {node}", peer=node, move=fetch_chunk, max_bytes=MAX_SNAPSHOT_BYTES
        )
        await self._link.transfers.run(transfer, lambda data: asyncio.to_thread(file.write, data))

    def _require_disk_space(self, size_bytes: int) -> None:
        if shutil.disk_usage(self._path.parent).free < size_bytes:
            raise OSError(f"{self._link.node_name} needs {size_bytes >> 20} MB of free disk")

    @handler
    async def _serve_snapshot_chunk(self, request: ReadHostSnapshot) -> SnapshotChunk:
        self.drop_idle_snapshots()
        if not request.offset and request.node in self._offered and self._offered[request.node].is_read:
            self._drop_snapshot(request.node)
        if (
            not request.offset
            and request.node not in self._offered
            and len(self._offered) < MAX_SERVED_SNAPSHOTS
        ):
            making = start_task(asyncio.to_thread(self._create_snapshot), name="hosts.snapshot")
            self._offered[request.node] = _OfferedSnapshot(making)
        if (offered := self._offered.get(request.node)) is None:
            raise Refused("it has no snapshot for this node now")
        offered.used_at = self._clock.monotonic()
        if not (await asyncio.wait([offered.file], timeout=SNAPSHOT_WAIT_S))[0]:
            return SnapshotChunk()
        try:
            file, sha256 = offered.file.result()
            data = os.pread(file.fileno(), request.length or MAX_CHUNK_BYTES, request.offset)
            chunk = SnapshotChunk(os.fstat(file.fileno()).st_size, data, sha256)
        except (OSError, StoreError) as error:
            self._drop_snapshot(request.node)
            raise Refused(f"it cannot make a snapshot: {error}") from error
        offered.is_read |= request.offset + len(chunk.data) >= chunk.size
        return chunk

    def _create_snapshot(self) -> tuple[BinaryIO, str]:
        """Copy the host state store to a temporary file, and return the open file and its SHA-256.

        The file is unlinked, so it disappears when this process exits.
        """
        path = self._path.with_name("outgoing.db")
        with self._making:
            self._require_disk_space(2 * self._path.stat().st_size)
            try:
                copy_store(self._path, path)
            except StoreError:
                flag_store_as_possibly_corrupt(self._path)
                raise
            file = path.open("rb")
            path.unlink()
        return file, hashlib.file_digest(file, "sha256").hexdigest()

    def drop_idle_snapshots(self, *, is_shutting_down: bool = False) -> None:
        """Delete the snapshots that no node reads any more.

        With `is_shutting_down` (the node stops), delete all finished snapshots.
        """
        for node, offered in list(self._offered.items()):
            idle_s = self._clock.monotonic() - offered.used_at
            if offered.file.done() and (
                is_shutting_down or idle_s >= (IDLE_S if offered.is_read else MAX_ENGINE_OUTAGE_S)
            ):
                self._drop_snapshot(node)

    def _drop_snapshot(self, node: str) -> None:
        offered = self._offered.pop(node, None)
        if offered is not None and offered.file.exception() is None:
            offered.file.result()[0].close()
