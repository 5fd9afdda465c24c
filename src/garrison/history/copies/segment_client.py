"""Fetches the segments of a history from another node: for a copy, for a second copy, or for a refill."""

from __future__ import annotations

import asyncio
import fcntl

from garrison.coordination.dispatcher import call_node
from garrison.coordination.link import ClusterLink
from garrison.coordination.transfer import Chunk, Transfer
from garrison.core.errors import PeerError
from garrison.history.copies.copy_store import require_free_space
from garrison.history.copies.rpc import MAX_FILE_BYTES, PAGE_NAMES, ListSegments, ReadSegment
from garrison.history.folder_store import SegmentFolder, file_lock
from garrison.history.segments import (
    GONE,
    Kind,
    Segment,
    find_replaced_segments,
    parse_segment_name,
    select_active_segments,
)

MAX_PAGES = 100
"""Maximum number of pages read from another node's list of segments."""


class SegmentClient:
    """Fetches the segments of `history` from `peer`. The methods raise `GarrisonError` or `OSError`.

    `node` names the owner of the history in the status. Without `history`, the peer sends its own segments.
    """

    def __init__(self, link: ClusterLink, peer: str, node: str, history: str | None = None) -> None:
        self._link = link
        self._peer = peer
        self._node = node
        self._history = history
        self.listed: set[Segment] = set()
        """The peer's segments at the last `update_copy`."""

    async def update_copy(self, folder: SegmentFolder) -> list[Segment]:
        """Give a copy the peer's segments, newest first. Return those that this node's retention has deleted.

        The segments that they replace stay until `remove_replaced`.
        """
        remote_segments = self.listed = await self._list_segments(folder.kind)
        local_segments = set(await asyncio.to_thread(folder.list_segments))
        pruned = []
        for segment in sorted(remote_segments - local_segments, reverse=True):
            if segment._replace(state=GONE) in local_segments:
                pruned.append(segment)
            else:
                await self._fetch_segment(folder, segment)
        return pruned

    async def remove_replaced(self, folder: SegmentFolder) -> None:
        """Delete what the last `update_copy` has made needless, unless a search runs."""
        await asyncio.to_thread(_remove_replaced_copies, folder, self.listed)

    async def refill(self, folder: SegmentFolder) -> None:
        """Add the peer's segments to this node's own history, unless it has or had their records."""
        remote_segments = await self._list_segments(folder.kind)
        local_segments = set(await asyncio.to_thread(folder.list_segments))
        for segment in reversed(await asyncio.to_thread(folder.find_missing_segments, list(remote_segments))):
            if segment._replace(state=GONE) not in local_segments:
                await self._fetch_segment(folder, segment)

    async def _list_segments(self, kind: Kind) -> set[Segment]:
        names = [""]
        for _ in range(MAX_PAGES):
            page = await call_node(self._link, self._peer, ListSegments(kind, names[-1], self._history))
            names += page.names
            if len(page.names) < PAGE_NAMES:
                break
        else:
            raise PeerError(f"the node has more than {MAX_PAGES * PAGE_NAMES} segments")
        return await asyncio.to_thread(
            lambda: set(select_active_segments(filter(None, map(parse_segment_name, names))))
        )

    async def _fetch_segment(self, folder: SegmentFolder, segment: Segment) -> None:
        async def fetch_chunk(offset: int, length: int, timeout_s: float) -> Chunk:
            request = ReadSegment(folder.kind, segment.name, offset, self._history, length=length)
            chunk = await call_node(self._link, self._peer, request, timeout_s)
            return Chunk(chunk.data, chunk.size)

        await asyncio.to_thread(require_free_space, folder.logs, 0)
        name = f"the history of {self._node}"
        content = await self._link.transfers.download(
            Transfer(name=name, peer=self._peer, move=fetch_chunk, max_bytes=MAX_FILE_BYTES)
        )
        await asyncio.to_thread(folder.store_segment_copy, segment, content)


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
