"""Serves this node's history to its holder, and its copies to nodes that need them."""

from __future__ import annotations

import asyncio
import hashlib
import math
import os
from collections.abc import Callable, Collection
from contextlib import suppress
from datetime import date
from pathlib import Path

from garrison.alerts.rotation import ALERTS_JSON, GZIP_SUFFIX, parse_file_name
from garrison.coordination.dispatcher import handler
from garrison.coordination.transfer_window import MAX_CHUNK_BYTES
from garrison.core.clock import Clock
from garrison.core.errors import PeerError, Refused, StoreError
from garrison.core.rpc import Acknowledged, encode
from garrison.core.tasks import Stop, sleep_or_stop, start_task
from garrison.core.zstd import compress_quickly, decompress_exactly
from garrison.history.copies.ports import OutputPort
from garrison.history.copies.rpc import (
    MAX_APPENDED_BYTES,
    MAX_OPEN_FILES,
    OVERLAP_BYTES,
    PAGE_NAMES,
    ListSegments,
    OpenFile,
    ReadAlertFile,
    ReadSegment,
    ReadTail,
    ReturnAlerts,
    ReturnOutputs,
    SegmentChunk,
    SegmentNames,
    Tail,
)
from garrison.history.copies.visit_store import VisitStore
from garrison.history.folder_store import FILE_MODE, SegmentFolder, ensure_history_root
from garrison.history.keeper import run_history_child_process
from garrison.history.segments import (
    Kind,
    group_by_source_log_file,
    parse_segment_name,
    select_active_segments,
)
from garrison.history.source_logs import list_log_paths, read_log_file_metadata

RELIST_INTERVAL_S = 60.0
"""Interval between two searches for open files. A rotation starts one at once."""
MAX_STOP_WAIT_S = 3.0
"""Time for which a stopping node waits until its holder has the last alerts and cursors."""
MAX_RETURN_WAIT_S = 15.0
"""Time for which the outputs of a starting node wait for the cursors of its holder. Then they may repeat alerts."""
READ_TIMEOUT_S = 2.0
CHECK_INTERVAL_S = 0.05
MAX_COMPRESSION_RATIO = 64
"""New alerts that exceed the holder's limit by this factor are not compressed, because they would not fit."""


class HistorySource:
    """Answers the requests of holders. `key` names this node's history; it is empty until the identity is stored."""

    def __init__(self, logs: Path, clock: Clock, outputs: OutputPort) -> None:
        self.key = ""
        self._logs = logs
        self._clock = clock
        self._outputs = outputs
        self._open_paths: list[tuple[date, int, Path]] = []
        self._past = ""
        self._listed_at, self._listed_inode = -math.inf, 0
        self._reading: asyncio.Task[tuple[tuple[OpenFile, ...], bytes]] | None = None
        self._asked_at = -math.inf
        self._stored: str | None = None
        self._settled_holders: set[str] = set()
        """The holders that have no cursors to return."""
        self._is_stopping = False
        self._returning = asyncio.Lock()
        self.visits = VisitStore(logs)

    def forget_open_files(self) -> None:
        """Search the open files again at the next request, because the history has changed."""
        self._listed_at = -math.inf

    async def release_outputs(self, list_holders: Callable[[], Collection[str] | None], stop: Stop) -> None:
        """Start the outputs once each holder has returned its cursors. `list_holders` is None while they are unknown."""
        deadline = self._clock.monotonic() + MAX_RETURN_WAIT_S
        try:
            while self._clock.monotonic() < deadline:
                holders = list_holders()
                is_settled = holders is not None and self._settled_holders.issuperset(holders)
                if is_settled or not await sleep_or_stop(self._clock, CHECK_INTERVAL_S, stop):
                    return
        finally:
            self._outputs.release()

    async def wait_until_copied(self) -> None:
        """Wait until the holder has all alerts and cursors, unless it does not ask. Call this after the last alert."""
        self._is_stopping, deadline = True, self._clock.monotonic() + MAX_STOP_WAIT_S
        if self._asked_at < self._clock.monotonic() - MAX_STOP_WAIT_S:
            return
        with suppress(Refused):
            version = (await self._build_tail()).version
            while self._stored != version and self._clock.monotonic() < deadline:
                await self._clock.sleep(CHECK_INTERVAL_S)

    def _require_key(self, key: str) -> None:
        if key != self.key:
            raise Refused("the node has another history")

    @handler
    async def _read_tail(self, request: ReadTail) -> Tail:
        self._require_key(request.history)
        self._asked_at, self._stored = self._clock.monotonic(), request.stored
        if not request.has_delivered:
            self._settled_holders.add(request.holder)
        now = int(self._clock.now().timestamp())
        self.visits.record(request.holder, request.answered_at, request.asked_at, now)
        return await self._build_tail(request)

    @handler
    async def _skip_delivered_alerts(self, request: ReturnOutputs) -> Acknowledged:
        self._require_key(request.history)
        self._outputs.skip_delivered(request.outputs)
        return Acknowledged()

    @handler
    async def _take_back_alerts(self, request: ReturnAlerts) -> Acknowledged:
        self._require_key(request.history)

        def append() -> Path:
            path = (
                ensure_history_root(self._logs)
                / f".returned-{_compute_digest(request.holder)}{request.suffix}"
            )
            with path.open("ab" if request.offset else "wb") as file:
                if file.tell() != request.offset:
                    raise Refused("the chunk does not continue the returned file")
                path.chmod(FILE_MODE)
                file.write(decompress_exactly(request.frame, request.length) if request.length else b"")
            return path

        try:
            async with self._returning:
                path = await asyncio.to_thread(append)
                if not request.length:
                    errors = await run_history_child_process("copies.union", self._logs, path)
                    await asyncio.to_thread(path.unlink)
                    self.forget_open_files()
                    if errors:
                        raise Refused(errors[0])
        except (OSError, PeerError) as error:
            raise Refused(f"the returned alerts cannot be stored: {error}") from error
        return Acknowledged()

    async def _build_tail(self, request: ReadTail | None = None) -> Tail:
        positions = self._outputs.list_positions()  # first, so that no cursor is beyond the end of its file
        try:
            # One read at a time, so that a hanging disk binds one thread and no call.
            if self._reading is not None and not self._reading.done():
                await asyncio.wait([self._reading], timeout=READ_TIMEOUT_S)
            is_own_read = self._reading is None or self._reading.done()
            if is_own_read:
                read = asyncio.to_thread(self._read_files_and_frame, request)
                self._reading = start_task(read, name="open files")
            assert self._reading is not None
            async with asyncio.timeout(READ_TIMEOUT_S):
                files, frame = await asyncio.shield(self._reading)
        except TimeoutError as error:
            raise Refused("the disk with the alert files does not answer") from error
        except (OSError, StoreError) as error:
            self.forget_open_files()
            raise Refused(f"the alert files cannot be read: {error}") from error
        version = _compute_digest((files, positions, self._past))
        has_more = len(files) > MAX_OPEN_FILES
        frame = frame if is_own_read else b""  # another holder has another offset
        return Tail(
            files[:MAX_OPEN_FILES], positions, self._past, version, has_more, self._is_stopping, frame
        )

    def _read_files_and_frame(self, request: ReadTail | None) -> tuple[tuple[OpenFile, ...], bytes]:
        """Return the open files, and the compressed bytes that follow `request.newest` if they fit into the limit."""
        if request is None:
            return self._read_open_files(), b""
        self.visits.save()
        newest, max_frame_bytes = request.newest, request.max_frame_bytes
        files, frame = self._read_open_files(), b""
        max_bytes = min(MAX_APPENDED_BYTES, MAX_COMPRESSION_RATIO * max_frame_bytes)
        if files and newest is not None and 0 < files[0].count_appended_bytes(newest) <= max_bytes:
            begin = max(0, newest.size_bytes - OVERLAP_BYTES)
            frame = self._compress_range(files[0], begin, files[0].size_bytes - begin)
        return files, frame if len(frame) <= max_frame_bytes else b""

    def _compress_range(self, file: OpenFile, offset: int, length: int) -> bytes:
        path = self._logs / (file.path + (GZIP_SUFFIX if file.packed_bytes else ""))
        with path.open("rb", buffering=0) as opened:
            return compress_quickly(os.pread(opened.fileno(), length, offset))

    def _read_open_files(self) -> tuple[OpenFile, ...]:
        inode, now = 0, self._clock.monotonic()
        with suppress(FileNotFoundError):
            inode = (self._logs / ALERTS_JSON.link_path).stat().st_ino
        if inode != self._listed_inode or now - self._listed_at >= RELIST_INTERVAL_S:
            self._listed_at, self._listed_inode = now, inode
            self._find_open_files()
        files = []
        for day, part, path in self._open_paths:
            file = read_log_file_metadata(path)
            packed_bytes = file.path.stat().st_size if file.is_compressed else 0
            if file.size_bytes:
                files.append(OpenFile(day, part, file.source, file.size_bytes, packed_bytes))
        return tuple(files)

    def _find_open_files(self) -> None:
        undelivered = self._outputs.find_undelivered_files()
        segments = group_by_source_log_file(SegmentFolder(self._logs, "alerts").list_segments())
        open_paths = []
        for day_ms, path in reversed(list_log_paths(self._logs, "alerts")):
            try:
                file = read_log_file_metadata(path)
            except StoreError:
                continue  # the status names a damaged file, and it must not stop the copy of the others
            is_current = file.path.stat().st_ino == self._listed_inode
            if is_current or path in undelivered or file.unsealed_ranges(segments.get(file.source, [])):
                name = parse_file_name(ALERTS_JSON, path.name)
                assert name is not None
                open_paths.append((date.fromtimestamp(day_ms / 1000), name.part, path))
                segments.pop(file.source, None)
        ends = sorted((source, max(segment.end for segment in group)) for source, group in segments.items())
        self._open_paths, self._past = open_paths, _compute_digest(ends)

    @handler
    async def _read_alert_file_chunk(self, request: ReadAlertFile) -> bytes:
        self._require_key(request.history)
        try:
            return await asyncio.to_thread(self._compress_range, request.file, request.offset, request.length)
        except OSError as error:
            raise Refused(f"the alert file cannot be read: {error.strerror}") from error

    def _get_folder(self, kind: Kind, key: str | None) -> SegmentFolder:
        """Return the segments of this node's history, or of one of its copies. Blocking."""
        folder = SegmentFolder(self._logs, kind, key if key and key != self.key else "")
        if folder.owner and not folder.path.parent.is_dir():
            raise Refused("the node has no such history")
        return folder

    @handler
    async def _list_segments(self, request: ListSegments) -> SegmentNames:
        segments = await asyncio.to_thread(
            lambda: self._get_folder(request.kind, request.history).list_segments()
        )
        names = sorted(segment.name for segment in select_active_segments(segments))
        return SegmentNames(tuple(name for name in names if name > request.after)[:PAGE_NAMES])

    @handler
    async def _read_segment_chunk(self, request: ReadSegment) -> SegmentChunk:
        def read_chunk() -> SegmentChunk:
            folder, segment = (
                self._get_folder(request.kind, request.history),
                parse_segment_name(request.name),
            )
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


def _compute_digest(value: object) -> str:
    return hashlib.sha256(encode(value)).hexdigest()[:16]
