"""Keeps history backups up to date: fetches the segments of the nodes in `<copy_from>`, and starts uploads to the S3
bucket.

The node that holds a copy pulls it, so no node can write to another node's disk.
"""

from __future__ import annotations

import asyncio
import fcntl
import logging
import os
from pathlib import Path
from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from garrison.config.model import HistoryConfig
from garrison.coordination.dispatcher import call_node, handler
from garrison.coordination.link import ClusterLink
from garrison.coordination.transfer import Chunk, Transfer
from garrison.core.clock import Clock
from garrison.core.errors import GarrisonError, PeerError, Refused
from garrison.core.log import printable
from garrison.core.rpc import ChunkRequest, Count, Request, Via, max_length_constraint, rpc
from garrison.core.tasks import Stop, run_periodically
from garrison.history.folder_store import SegmentFolder, file_lock
from garrison.history.keeper import run_history_child_process
from garrison.history.segments import (
    GONE,
    KINDS,
    MAX_SEGMENT_BYTES,
    Kind,
    Segment,
    find_replaced_segments,
    parse_segment_name,
    select_active_segments,
)

log = logging.getLogger(__name__)

COPY_INTERVAL_S = 60.0
MAX_CHUNK_BYTES, PAGE_NAMES = 512 << 10, 5_000
"""Limits of one response: bytes of a segment chunk, and segment names per page."""
MAX_PAGES = 100
"""Maximum number of pages read from another node's list of segments."""
MAX_FILE_BYTES = 2 * MAX_SEGMENT_BYTES
"""Maximum size of a copied segment file. It leaves room for a segment that does not compress."""

SegmentName = Annotated[str, max_length_constraint(160)]


class SegmentNames(Struct, frozen=True):
    """One page of sorted segment names. The last page has fewer than PAGE_NAMES."""

    names: Annotated[tuple[SegmentName, ...], Meta(max_length=PAGE_NAMES)]


class SegmentChunk(Struct, frozen=True):
    """One chunk of a segment file, and the file's total size.

    A 0.3.0 node sends no size, and marks the end with a short chunk.
    """

    data: Annotated[bytes, Meta(max_length=MAX_CHUNK_BYTES)]
    size: Count = 0


@rpc("history_segments", Via.CALL)
class ListSegments(Request[SegmentNames], frozen=True):
    """Requests one page of the names of a node's own segments, starting after the name `after`."""

    kind: Kind
    after: SegmentName = ""


@rpc("history_piece", Via.CALL)
class ReadSegment(ChunkRequest[SegmentChunk], frozen=True):
    """Requests one chunk of a node's own segment file."""

    kind: Kind
    name: SegmentName
    offset: Annotated[int, Meta(ge=0, le=MAX_FILE_BYTES)]


class HistoryCopies:
    """Serves this node's history segments to other nodes, fetches copies of their segments, and uploads to S3."""

    def __init__(self, link: ClusterLink, logs: Path, config: HistoryConfig, clock: Clock) -> None:
        self._link = link
        self._logs = logs
        self._config = config
        self._clock = clock
        self._uploaded: set[Segment] | None = None
        self.problems: list[str] = []

    @handler
    async def _list_segments(self, request: ListSegments) -> SegmentNames:
        segments = await asyncio.to_thread(SegmentFolder(self._logs, request.kind).list_segments)
        names = sorted(segment.name for segment in select_active_segments(segments))
        return SegmentNames(tuple(name for name in names if name > request.after)[:PAGE_NAMES])

    @handler
    async def _read_segment_chunk(self, request: ReadSegment) -> SegmentChunk:
        folder, segment = SegmentFolder(self._logs, request.kind), parse_segment_name(request.name)

        def read_chunk() -> SegmentChunk:
            if segment is None or not (request.offset or folder.verify_checksum(segment.as_sealed)):
                raise Refused("the node has no such segment")
            with (folder.path / segment.path).open("rb") as file:
                file.seek(request.offset)
                return SegmentChunk(
                    file.read(request.length or MAX_CHUNK_BYTES), os.fstat(file.fileno()).st_size
                )

        try:
            return await asyncio.to_thread(read_chunk)
        except OSError as error:
            raise Refused(f"the segment cannot be read: {error.strerror}") from error

    async def run(self, stop: Stop) -> None:
        """Copy and upload new segments at least once a minute, until `stop` is set."""
        await run_periodically(
            self._clock,
            min(COPY_INTERVAL_S, self._config.seal_after_s),
            self.copy_new_segments,
            stop,
            name="history copies",
        )

    async def copy_new_segments(self) -> None:
        """Fetch new segments from the configured nodes, upload this node's new segments to S3, and update `problems`."""
        problems = []
        for node in self._config.copy_from:
            try:
                for kind in KINDS if node != self._link.node_name else ():
                    await self._fetch_missing_segments(SegmentFolder(self._logs, kind, node))
            except (GarrisonError, OSError) as error:
                reason = printable(str(error), 200)
                problems.append(
                    f"the copy of {node}'s history is behind: check that node and <copy_from> ({reason})"
                )
        problems += [
            f"the history is not copied to its bucket: check <history><s3> ({error_message})"
            for error_message in await self._upload_to_s3()
        ]
        for problem in problems if len(problems) != len(self.problems) else ():
            log.warning("%s", problem)
        self.problems = problems

    async def _upload_to_s3(self) -> list[str]:
        if self._config.bucket is None:
            return []
        segments = await asyncio.to_thread(
            lambda: {segment for kind in KINDS for segment in SegmentFolder(self._logs, kind).list_segments()}
        )
        if segments == self._uploaded:
            return []
        encoded_config = msgspec.json.encode(self._config.bucket)
        errors = await run_history_child_process(
            "copies.bucket_client", self._logs, self._link.node_name, request=encoded_config
        )
        self._uploaded = None if errors else segments
        return errors[:1]

    async def _fetch_missing_segments(self, folder: SegmentFolder) -> None:
        names = [""]
        for _ in range(MAX_PAGES):
            page = await call_node(self._link, folder.owner, ListSegments(folder.kind, names[-1]))
            names += page.names
            if len(page.names) < PAGE_NAMES:
                break
        else:
            raise PeerError(f"the node has more than {MAX_PAGES * PAGE_NAMES} segments")
        remote_segments = await asyncio.to_thread(
            lambda: set(select_active_segments(filter(None, map(parse_segment_name, names))))
        )
        local_segments = set(await asyncio.to_thread(folder.list_segments))
        for segment in sorted(remote_segments - local_segments, reverse=True):
            if segment._replace(state=GONE) not in local_segments:
                await asyncio.to_thread(
                    folder.store_segment_copy, segment, await self._fetch_segment(folder, segment)
                )
        await asyncio.to_thread(_remove_replaced_copies, folder, remote_segments)

    async def _fetch_segment(self, folder: SegmentFolder, segment: Segment) -> bytes:
        async def fetch_chunk(offset: int, length: int, timeout_s: float) -> Chunk:
            request = ReadSegment(folder.kind, segment.name, offset, length=length)
            chunk = await call_node(self._link, folder.owner, request, timeout_s)
            has_more = len(chunk.data) == MAX_CHUNK_BYTES
            return Chunk(chunk.data, chunk.size or offset + len(chunk.data) + has_more)

        name = f"the history of {folder.owner}"
        return await self._link.transfers.download(
            Transfer(name=name, peer=folder.owner, move=fetch_chunk, max_bytes=MAX_FILE_BYTES)
        )


def _remove_replaced_copies(folder: SegmentFolder, remote_segments: set[Segment]) -> None:
    """Delete the local copies of Parquet segments that the source node has merged into larger segments.

    Also delete the tombstones of segments that the source node no longer has.
    """
    local_segments = set(folder.list_segments())
    tombstones = [
        segment
        for segment in local_segments
        if segment.state == GONE and segment.as_sealed not in remote_segments
    ]
    with file_lock(folder.logs, fcntl.LOCK_EX | fcntl.LOCK_NB) as has_no_reader:
        for segment in (
            (*tombstones, *find_replaced_segments(local_segments, remote_segments & local_segments))
            if has_no_reader
            else ()
        ):
            folder.remove(segment)
