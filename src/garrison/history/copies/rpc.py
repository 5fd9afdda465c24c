"""The requests with which a holder copies a history. Pure.

`history` is the key of the wanted history. A node refuses another key, so a new disk never overwrites the old copy.
"""

from __future__ import annotations

from datetime import date
from typing import Annotated, Literal

from msgspec import Meta, Struct

from garrison.alerts.rotation import ALERTS_JSON, DayFile
from garrison.config.outputs.model import MAX_OUTPUTS
from garrison.coordination.identity.history_info import HistoryKey, NodeName, UnixTime
from garrison.coordination.transfer_window import MAX_CHUNK_BYTES
from garrison.core.rpc import Acknowledged, ChunkRequest, Count, Request, Via, max_length_constraint, rpc
from garrison.history.segments import MAX_SEGMENT_BYTES, Kind

PAGE_NAMES = 5_000
"""Maximum number of segment names in one response."""
MAX_FILE_BYTES = 2 * MAX_SEGMENT_BYTES
"""Maximum size of a copied segment file. It leaves room for a segment that does not compress."""
MAX_OPEN_FILES = 2_000
"""Maximum number of alert files that are mirrored. With more unsealed or undelivered files, the copy is incomplete."""
OVERLAP_BYTES = 1024
"""Bytes that are fetched again and compared, so that a file that lost its end and grew again is noticed."""
MAX_FRAME_BYTES, MAX_APPENDED_BYTES = 256 << 10, 4 << 20
"""Maximum size of the new alerts in a `Tail`, compressed and uncompressed. A larger backlog needs `ReadAlertFile`."""
RETURN_TIMEOUT_S = 900.0
"""Time in which a node must have added the lost alerts of one file. Else the holder sends it again."""

SegmentName = Annotated[str, max_length_constraint(160)]
Digest = Annotated[str, Meta(pattern=r"\A[0-9a-f]{16}\Z")]
FileOffset = Annotated[int, Meta(ge=0, le=1 << 50)]


class SegmentNames(Struct, frozen=True):
    """One page of sorted segment names. The last page has fewer than PAGE_NAMES."""

    names: Annotated[tuple[SegmentName, ...], Meta(max_length=PAGE_NAMES)]


class SegmentChunk(Struct, frozen=True):
    """One chunk of a segment file, and the file's total size."""

    data: Annotated[bytes, Meta(max_length=MAX_CHUNK_BYTES)]
    size: Count = 0


@rpc("history_segments", Via.CALL)
class ListSegments(Request[SegmentNames], frozen=True):
    """Requests one page of segment names, starting after the name `after`.

    `history` names the node's own history or one of its copies. Without it, the node lists its own segments.
    """

    kind: Kind
    after: SegmentName = ""
    history: HistoryKey | None = None


@rpc("history_piece", Via.CALL)
class ReadSegment(ChunkRequest[SegmentChunk], frozen=True):
    """Requests one chunk of a segment file that `ListSegments` has named."""

    kind: Kind
    name: SegmentName
    offset: Annotated[int, Meta(ge=0, le=MAX_FILE_BYTES)]
    history: HistoryKey | None = None


class OpenFile(Struct, frozen=True):
    """An alert file that is still written, not fully sealed, or not fully delivered.

    `source` and `size_bytes` are those of `SourceLogFile`. `packed_bytes` is the size of a compressed file, or else 0.
    """

    day: date
    part: Annotated[int, Meta(ge=0, le=999_999)]
    source: Digest
    size_bytes: FileOffset
    packed_bytes: FileOffset = 0

    @property
    def path(self) -> str:
        """The path of the uncompressed file, relative to `logs/`."""
        return DayFile(stream=ALERTS_JSON, day=self.day, part=self.part).path

    def is_compression_of(self, earlier: OpenFile) -> bool:
        """Return True if `earlier` is this file just before its compression. gzip stores a size modulo 4 GiB."""
        size_bytes = earlier.size_bytes % 2**32
        return not earlier.packed_bytes and self == OpenFile(
            earlier.day, earlier.part, earlier.source, size_bytes, self.packed_bytes
        )

    def count_appended_bytes(self, earlier: OpenFile) -> int:
        """Return the growth since the state `earlier`; 0 for another file, or for a compressed one."""
        is_same = (self.day, self.part, self.source) == (earlier.day, earlier.part, earlier.source)
        return max(0, self.size_bytes - earlier.size_bytes) if is_same and not self.packed_bytes else 0


class OutputPosition(Struct, frozen=True):
    """The cursor of one output. `destination` is a digest of its kind and address. Only outputs decode `cursor`."""

    name: Annotated[str, Meta(pattern=r"\A[^\x00-\x1f\x7f-\x9f]{1,256}\Z")]
    destination: Digest
    cursor: Annotated[bytes, Meta(max_length=64 << 10)]


OutputPositions = Annotated[tuple[OutputPosition, ...], Meta(max_length=MAX_OUTPUTS)]


class Tail(Struct, frozen=True):
    """The unsealed end of a history: its open alert files, newest first, and the cursors of its outputs."""

    files: Annotated[tuple[OpenFile, ...], Meta(max_length=MAX_OPEN_FILES)]
    outputs: OutputPositions
    past: Digest
    """A digest of the sealed ranges of all other alert files. After a change, the holder must list the segments again."""
    version: Digest
    """A digest of the members above."""
    has_more_files: bool = False
    is_stopping: bool = False
    """True while the node waits for the holder's confirmation before it ends."""
    frame: Annotated[bytes, Meta(max_length=MAX_FRAME_BYTES)] = b""
    """The end of the newest file as a Zstandard frame, from OVERLAP_BYTES before the end of `ReadTail.newest`."""


@rpc("history_tail", Via.CALL)
class ReadTail(Request[Tail], frozen=True):
    """Requests the unsealed end of a history. `stored` is the version that the holder has completely."""

    history: HistoryKey
    holder: NodeName
    stored: Digest | None = None
    has_delivered: bool = False
    """True if the holder ran the node's outputs, and is about to send `ReturnOutputs`."""
    newest: OpenFile | None = None
    """The newest file, as the holder has it. The response brings its new bytes if they fit into `max_frame_bytes`."""
    max_frame_bytes: Annotated[int, Meta(ge=0, le=MAX_FRAME_BYTES)] = 0
    asked_at: UnixTime = 0
    answered_at: UnixTime = 0
    """The holder's time now, and at the last request whose answer it has stored; see `visit_store`."""


@rpc("alert_file_piece", Via.CALL)
class ReadAlertFile(ChunkRequest[bytes], frozen=True):
    """Requests one chunk of an alert file. The response is a Zstandard frame."""

    history: HistoryKey
    file: OpenFile
    offset: FileOffset


@rpc("return_outputs", Via.CALL)
class ReturnOutputs(Request[Acknowledged], frozen=True):
    """Tells a returned node how far the holder has delivered its alerts."""

    history: HistoryKey
    outputs: OutputPositions


@rpc("return_alerts", Via.CALL, RETURN_TIMEOUT_S)
class ReturnAlerts(Request[Acknowledged], frozen=True):
    """Gives a node one chunk of a file whose alerts it may have lost. After the last one, it adds those that it lacks."""

    history: HistoryKey
    holder: NodeName
    suffix: Literal[".json", ".gz", ".parquet"]
    offset: FileOffset
    frame: Annotated[bytes, Meta(max_length=2 * MAX_FRAME_BYTES)]
    length: Annotated[int, Meta(ge=0, le=MAX_FRAME_BYTES)]
    """The size of the chunk that the Zstandard `frame` holds; 0 ends the file."""
