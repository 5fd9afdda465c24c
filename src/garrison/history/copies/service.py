"""Keeps the copies up to date: fetches the segments of the nodes in `<copy_from>`, and starts uploads to the bucket.

The node that holds a copy asks for it, so no node can write to another one's disk unasked.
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
from garrison.core.rpc import ChunkRequest, Count, Request, Via, rpc, text_limit
from garrison.core.tasks import Stop, every
from garrison.history.folder_store import SegmentFolder, locked
from garrison.history.keeper import run_child
from garrison.history.segments import (
    GONE,
    KINDS,
    MAX_SEGMENT_BYTES,
    Kind,
    Segment,
    current_segments,
    decode_segment,
    find_replaced_segments,
)

log = logging.getLogger(__name__)

COPY_EVERY_S = 60.0
PIECE_BYTES, PAGE_NAMES = 512 << 10, 5_000
"""Contents of one answer."""
MAX_PAGES = 100
"""Pages of another node's list of segments."""
MAX_FILE_BYTES = 2 * MAX_SEGMENT_BYTES
"""One copied segment. It leaves room for a segment that does not compress."""

SegmentName = Annotated[str, text_limit(160)]


class SegmentNames(Struct, frozen=True):
    """Sorted names; fewer than PAGE_NAMES on the last page."""

    names: Annotated[tuple[SegmentName, ...], Meta(max_length=PAGE_NAMES)]


class SegmentChunk(Struct, frozen=True):
    """Bytes of a file, and its whole size. A node of 0.3.0 sends no size, and fewer than PIECE_BYTES at the end."""

    data: Annotated[bytes, Meta(max_length=PIECE_BYTES)]
    size: Count = 0


@rpc("history_segments", Via.CALL)
class ListSegments(Request[SegmentNames], frozen=True):
    """Lists a node's own segments whose names follow `after`."""

    kind: Kind
    after: SegmentName = ""


@rpc("history_piece", Via.CALL)
class ReadSegment(ChunkRequest[SegmentChunk], frozen=True):
    """Reads a piece of a node's own segment."""

    kind: Kind
    name: SegmentName
    offset: Annotated[int, Meta(ge=0, le=MAX_FILE_BYTES)]


class HistoryCopies:
    """Both sides of the copies of one node."""

    def __init__(self, link: ClusterLink, logs: Path, config: HistoryConfig, clock: Clock) -> None:
        self._link = link
        self._logs = logs
        self._config = config
        self._clock = clock
        self._uploaded: set[Segment] | None = None
        self.problems: list[str] = []

    @handler
    async def _list_segments(self, request: ListSegments) -> SegmentNames:
        segments = await asyncio.to_thread(SegmentFolder(self._logs, request.kind).segments)
        names = sorted(segment.name for segment in current_segments(segments))
        return SegmentNames(tuple(name for name in names if name > request.after)[:PAGE_NAMES])

    @handler
    async def _read_segment_chunk(self, request: ReadSegment) -> SegmentChunk:
        folder, segment = SegmentFolder(self._logs, request.kind), decode_segment(request.name)

        def read() -> SegmentChunk:
            if segment is None or not (request.offset or folder.verify(segment.sealed)):
                raise Refused("the node has no such segment")
            with (folder.path / segment.path).open("rb") as file:
                file.seek(request.offset)
                return SegmentChunk(file.read(request.length or PIECE_BYTES), os.fstat(file.fileno()).st_size)

        try:
            return await asyncio.to_thread(read)
        except OSError as error:
            raise Refused(f"the segment cannot be read: {error.strerror}") from error

    async def run(self, stop: Stop) -> None:
        """Do a round every minute."""
        await every(
            self._clock, min(COPY_EVERY_S, self._config.seal_after_s), self.round, stop, name="history copies"
        )

    async def round(self) -> None:
        """Fetch and upload the new segments once."""
        problems = []
        for node in self._config.copy_from:
            try:
                for kind in KINDS if node != self._link.node_name else ():
                    await self._fetch_all(SegmentFolder(self._logs, kind, node))
            except (GarrisonError, OSError) as error:
                reason = printable(str(error), 200)
                problems.append(
                    f"the copy of {node}'s history is behind: check that node and <copy_from> ({reason})"
                )
        problems += [
            f"the history is not copied to its bucket: check <history><s3> ({error_message})"
            for error_message in await self._upload()
        ]
        for problem in problems if len(problems) != len(self.problems) else ():
            log.warning("%s", problem)
        self.problems = problems

    async def _upload(self) -> list[str]:
        if self._config.bucket is None:
            return []
        segments = await asyncio.to_thread(
            lambda: {segment for kind in KINDS for segment in SegmentFolder(self._logs, kind).segments()}
        )
        if segments == self._uploaded:
            return []
        given = msgspec.json.encode(self._config.bucket)
        faults = await run_child("copies.bucket_client", self._logs, self._link.node_name, request=given)
        self._uploaded = None if faults else segments
        return faults[:1]

    async def _fetch_all(self, folder: SegmentFolder) -> None:
        names = [""]
        for _ in range(MAX_PAGES):
            page = await call_node(self._link, folder.owner, ListSegments(folder.kind, names[-1]))
            names += page.names
            if len(page.names) < PAGE_NAMES:
                break
        else:
            raise PeerError(f"the node has more than {MAX_PAGES * PAGE_NAMES} segments")
        wanted = await asyncio.to_thread(
            lambda: set(current_segments(filter(None, map(decode_segment, names))))
        )
        held = set(await asyncio.to_thread(folder.segments))
        for segment in sorted(wanted - held, reverse=True):
            if segment._replace(state=GONE) not in held:
                await asyncio.to_thread(folder.receive, segment, await self._fetch_segment(folder, segment))
        await asyncio.to_thread(_remove_replaced, folder, wanted)

    async def _fetch_segment(self, folder: SegmentFolder, segment: Segment) -> bytes:
        async def move(offset: int, length: int, timeout_s: float) -> Chunk:
            question = ReadSegment(folder.kind, segment.name, offset, length=length)
            piece = await call_node(self._link, folder.owner, question, timeout_s)
            has_more = len(piece.data) == PIECE_BYTES
            return Chunk(piece.data, piece.size or offset + len(piece.data) + has_more)

        name = f"the history of {folder.owner}"
        return await self._link.transfers.read(
            Transfer(name=name, peer=folder.owner, move=move, max_bytes=MAX_FILE_BYTES)
        )


def _remove_replaced(folder: SegmentFolder, wanted: set[Segment]) -> None:
    """Remove the copies that their node has merged, and the marks of segments that it no longer has."""
    held = set(folder.segments())
    marks = [segment for segment in held if segment.state == GONE and segment.sealed not in wanted]
    with locked(folder.logs, fcntl.LOCK_EX | fcntl.LOCK_NB) as has_no_reader:
        for segment in (*marks, *find_replaced_segments(held, wanted & held)) if has_no_reader else ():
            folder.remove(segment)
