"""Keeps one copy up to date while its node runs: the open alert files each second, and the segments each minute."""

from __future__ import annotations

import asyncio
import logging
import math
import shutil
from dataclasses import replace
from typing import Any

from garrison.config.model import HistoryConfig
from garrison.coordination.dispatcher import call_node
from garrison.coordination.identity.history_info import FOREVER, CopyInfo
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.link import ClusterLink
from garrison.coordination.transfer import Chunk, Transfer
from garrison.core.clock import Clock
from garrison.core.clock_guard import read_time_for_ages
from garrison.core.errors import GarrisonError, PeerError, StoreError
from garrison.core.log import printable
from garrison.core.tasks import Stop, Wakeup, run_concurrently, sleep_or_stop
from garrison.core.zstd import compress_quickly, decompress_exactly
from garrison.history.copies.copy_store import GZIP_TRAILER_BYTES, UNREADABLE, CopyStore, require_free_space
from garrison.history.copies.ports import OutputPort
from garrison.history.copies.rpc import (
    MAX_APPENDED_BYTES,
    MAX_FRAME_BYTES,
    OVERLAP_BYTES,
    OpenFile,
    OutputPosition,
    ReadAlertFile,
    ReadTail,
    ReturnAlerts,
    ReturnOutputs,
    Tail,
)
from garrison.history.copies.segment_client import SegmentClient
from garrison.history.folder_store import SegmentFolder
from garrison.history.keeper import run_history_child_process
from garrison.history.segments import KINDS, SEALED, Segment

log = logging.getLogger(__name__)

POLL_INTERVAL_S = 1.0
SEGMENT_INTERVAL_S = 60.0
SEGMENT_RETRY_S = 5.0
CHUNK_TIMEOUT_S = 60.0
MAX_LAG_S = 3.0
"""A copy counts as incomplete when its node still answers this long after the newest state that the copy has."""
MIN_STEP_BYTES, MAX_STEP_BYTES = 256 << 10, 8 << 20
"""Bounds of the bytes that are fetched before they are written. Between them, a step is four transfer windows."""
MIN_FRAME_BYTES = 16 << 10
"""Compressed alerts that may come with a `Tail` also after a pause, when the transfer window is at its minimum."""
ROOM_CHECK_BYTES = 4 << 20
"""The room for the mirror is checked again after this many bytes."""


class HeldCopy:
    """One copy on this node: its files, and its state in memory."""

    def __init__(self, store: CopyStore, info: CopyInfo) -> None:
        self.store = store
        self.info = info
        self.saved = info
        """The state in `copy.json`."""
        self.answered_at = -math.inf
        """The monotonic time of the node's last answer."""
        self.node: NodeInfo | None = None
        """The node's last entry in the list of live nodes."""
        self.whole_files: tuple[OpenFile, ...] = ()
        """The open files that the mirror had whole at the last round."""

    def update(self, **values: Any) -> None:
        """Change members of the state."""
        self.info = replace(self.info, **values)


class MirrorClient:
    """Pulls the history of a live node into its copy. `errors` holds the last failure of each loop."""

    def __init__(
        self, link: ClusterLink, copy: HeldCopy, config: HistoryConfig, clock: Clock, outputs: OutputPort
    ) -> None:
        self._link = link
        self._copy, self._store, self._node = copy, copy.store, copy.info.node
        self._config = config
        self._clock = clock
        self._outputs = outputs
        self._tail: Tail | None = None
        self._stored: str | None = None
        """The version of the last tail whose files and cursors are stored."""
        self._stored_files: set[OpenFile] = set()
        self._stored_outputs: tuple[OutputPosition, ...] | None = None
        self._stored_past = ""
        self._has_delivered: bool | None = None
        self._unchecked_bytes = ROOM_CHECK_BYTES
        self._has_new_past = Wakeup()
        self._run = self._files_run = ""
        """The node's present `instance`, and the last one whose open files were compared."""
        self._changing = asyncio.Lock()
        """Held while files are mirrored or set aside."""
        self.errors: dict[str, str] = {}

    async def run(self, stop: Stop) -> None:
        """Pull until `stop` is set."""
        await run_concurrently(self._poll_tail(stop), self._poll_segments(stop), name="mirror")

    async def _poll_tail(self, stop: Stop) -> None:
        while not stop.is_set():
            began, has_more = self._clock.monotonic(), False
            try:
                has_more = await self.copy_tail()
                self.errors.pop("tail", None)
            except (GarrisonError, OSError) as error:
                self.errors["tail"] = printable(str(error), 200)
            # A short pause also after progress, so that a hostile node cannot keep this one busy.
            pause_s = 0.02 if has_more else POLL_INTERVAL_S - (self._clock.monotonic() - began)
            await sleep_or_stop(self._clock, max(pause_s, 0.02), stop)

    async def _poll_segments(self, stop: Stop) -> None:
        await self._has_new_past.wait(stop)
        while not stop.is_set():
            try:
                await self.copy_segments()
                await self.return_lost_alerts()
            except (GarrisonError, OSError) as error:
                self.errors["segments"] = printable(str(error), 200)
                await sleep_or_stop(self._clock, SEGMENT_RETRY_S, stop)
            else:
                self.errors.pop("segments", None)
                interval_s = min(SEGMENT_INTERVAL_S, self._config.seal_after_s)
                await self._has_new_past.wait(stop, self._clock.start_timer(interval_s))

    async def copy_tail(self) -> bool:
        """Fetch the new alerts and cursors, and return True if the next round is due at once."""
        async with self._changing:
            return await self._copy_tail()

    async def _copy_tail(self) -> bool:
        copy, asked_at = self._copy, self._clock.now().timestamp()
        run = copy.node.instance if copy.node is not None else ""
        if run != self._run or (
            self._stored_files and not copy.whole_files and self._stored
        ):  # a node may return from a snapshot between two rounds
            self._run, self._stored, self._stored_files = run, None, set()
        if self._has_delivered is None:
            self._has_delivered = await asyncio.to_thread(self._store.takeover.exists)
        request, began = self._build_request(self._has_delivered, int(asked_at)), self._clock.monotonic()
        tail = await call_node(self._link, self._node, request)
        if tail.frame:
            self._link.transfers.record_response(self._node, len(tail.frame), self._clock.monotonic() - began)
        previous, self._tail = self._tail, tail
        if previous is None or previous.past != tail.past:
            self._has_new_past.set()
        self._record_answer()
        copy.update(may_run=not tail.is_stopping)
        is_new = tail.version != self._stored
        if tail.frame and tail.files and request.newest is not None:
            await self._append_frame(tail, request.newest)
        had_files = all(file in self._stored_files for file in tail.files)
        has_files = not is_new or await self._copy_files(tail.files)
        names = {(file.path, file.source) for file in tail.files}
        if not had_files and await self._announce_loss():
            self._has_new_past.set()
        if any((file.path, file.source) not in names for file in (previous.files if previous else ())):
            self._has_new_past.set()
        if tail.outputs != self._stored_outputs:
            await asyncio.to_thread(self._save_positions, tail.outputs)
        if has_files:
            self._stored, copy.whole_files = tail.version, tail.files
            if self._files_run != run:
                self._files_run = run
                self._has_new_past.set()
            self._record_progress(tail, asked_at)
        if self._has_delivered:
            positions = await asyncio.to_thread(self._outputs.read_takeover_positions, self._store)
            await call_node(self._link, self._node, ReturnOutputs(copy.info.key, positions))
            await asyncio.to_thread(self._store.end_takeover)
            self._has_delivered = False
        return not has_files or request.has_delivered or (is_new and tail.is_stopping)

    def _build_request(self, has_delivered: bool, asked_at: int) -> ReadTail:
        files = self._tail.files if self._tail is not None else ()
        newest = files[0] if files and files[0] in self._stored_files else None
        max_frame_bytes = min(
            max(self._link.transfers.window_bytes(self._node), MIN_FRAME_BYTES), MAX_FRAME_BYTES
        )
        key, holder = self._store.key, self._link.node_name
        return ReadTail(
            key, holder, self._stored, has_delivered, newest, max_frame_bytes, asked_at, self._copy.info.until
        )

    async def _append_frame(self, tail: Tail, earlier: OpenFile) -> None:
        """Store the new alerts and cursors that came with `tail`, in one thread call. `_copy_files` mends a mismatch."""
        file, begin = tail.files[0], max(0, earlier.size_bytes - OVERLAP_BYTES)
        if not 0 < file.count_appended_bytes(earlier) <= MAX_APPENDED_BYTES:
            raise PeerError("the new alerts do not continue the newest file")

        def append() -> bool:
            data = decompress_exactly(tail.frame, file.size_bytes - begin)
            self._require_room(len(data))
            is_stored = self._store.has_exactly(earlier) and self._store.write_chunk(
                file, begin, data, earlier.size_bytes - begin
            )
            if is_stored and tail.outputs != self._stored_outputs:
                self._save_positions(tail.outputs)
            return is_stored

        if await asyncio.to_thread(append):
            self._stored_files.add(file)

    async def _announce_loss(self) -> bool:
        """Put the period of the files that are set aside into the copy's state, and return True if there are any."""
        since, until = await asyncio.to_thread(self._store.find_lost_period)
        self._copy.update(lost_since=since, lost_until=until)
        return bool(until)

    async def return_lost_alerts(self) -> None:
        """Send the files that are set aside to the node, and delete each one that it has taken in."""
        key, holder = self._store.key, self._link.node_name
        for path in await asyncio.to_thread(self._store.list_diverged_files):
            suffix: Any = path.suffix
            with await asyncio.to_thread(path.open, "rb") as file:
                while True:
                    offset, data = file.tell(), await asyncio.to_thread(file.read, MAX_FRAME_BYTES)
                    request = ReturnAlerts(key, holder, suffix, offset, compress_quickly(data), len(data))
                    await call_node(self._link, self._node, request, CHUNK_TIMEOUT_S if data else None)
                    if not data:
                        break
            async with self._changing:
                await asyncio.to_thread(path.unlink)
                await self._announce_loss()

    def _save_positions(self, positions: tuple[OutputPosition, ...]) -> None:
        self._store.save_positions(positions)
        self._stored_outputs = positions

    def _record_answer(self) -> None:
        self._copy.answered_at = self._clock.monotonic()
        if (
            abs(self._clock.now().timestamp() - self._copy.info.until) > MAX_LAG_S + 1
        ):  # `until` is rounded down
            self._copy.update(is_complete=False)

    def _record_progress(self, tail: Tail, asked_at: float) -> None:
        """Record that the copy has all open files as they were at `asked_at`."""
        has_past = tail.past == self._stored_past and not tail.has_more_files
        if has_past:
            is_recent = self._clock.now().timestamp() - asked_at <= MAX_LAG_S
            self._copy.update(until=int(asked_at), has_past=True, is_complete=is_recent)
        elif not self._copy.info.has_past:
            self._copy.update(until=int(asked_at))

    async def _copy_files(self, files: tuple[OpenFile, ...]) -> bool:
        """Fetch the newest file whole and one step of an older one. Return True if the mirror has all files."""
        earlier, self._stored_files = self._stored_files, self._stored_files & set(files)
        for file in files:
            if file not in self._stored_files:
                offset = await asyncio.to_thread(self._store.find_resume_offset, file)
                # The checksum of a day takes seconds. It is spared if the last round had the same file uncompressed.
                if offset is None and not any(map(file.is_compression_of, earlier)):
                    await self._compare_checksum(file)
                    return False
                while offset is not None:
                    offset = await self._copy_step(file, offset)
                    if offset is not None and file != files[0]:
                        return False
                self._stored_files.add(file)
        return True

    async def _compare_checksum(self, file: OpenFile) -> None:
        """Count the node's compressed file as stored if the mirror has its content. Else set the mirror's aside."""
        begin = max(0, file.packed_bytes - GZIP_TRAILER_BYTES)
        request = ReadAlertFile(self._store.key, file, begin, length=GZIP_TRAILER_BYTES)
        trailer = decompress_exactly(await call_node(self._link, self._node, request), GZIP_TRAILER_BYTES)
        self._record_answer()
        if await asyncio.to_thread(self._store.compare_checksum, file, trailer):
            self._stored_files.add(file)

    async def _copy_step(self, file: OpenFile, offset: int) -> int | None:
        """Fetch and store the next bytes of a file. Return the next offset, or None at its end."""
        size_bytes, overlap_bytes = file.packed_bytes or file.size_bytes, min(offset, OVERLAP_BYTES)
        step_bytes = min(
            max(4 * self._link.transfers.window_bytes(self._node), MIN_STEP_BYTES), MAX_STEP_BYTES
        )
        begin, end = offset - overlap_bytes, min(size_bytes, offset + step_bytes)

        async def fetch_chunk(position: int, length: int, timeout_s: float) -> Chunk:
            request = ReadAlertFile(self._store.key, file, begin + position, length=length)
            frame = await call_node(self._link, self._node, request, timeout_s)
            self._record_answer()
            return Chunk(decompress_exactly(frame, length), end - begin)

        if end > offset:  # a mere comparison needs no room
            await asyncio.to_thread(self._require_room, end - begin)
        name, length = f"the alerts of {self._node}", max(0, end - begin)
        data = await self._link.transfers.download(
            Transfer(name=name, peer=self._node, move=fetch_chunk, max_bytes=length, size_bytes=length)
        )
        if not await asyncio.to_thread(self._store.write_chunk, file, begin, data, overlap_bytes):
            return 0
        return end if end < size_bytes else None

    def _require_room(self, size_bytes: int) -> None:
        """Count the bytes, and raise `StoreError` if the mirror has no room for them. Blocking."""
        self._unchecked_bytes += max(size_bytes, 4096)
        if self._unchecked_bytes < ROOM_CHECK_BYTES:
            return
        require_free_space(self._store.logs, size_bytes)
        allowed_bytes = shutil.disk_usage(self._store.logs).total * self._config.max_disk_percent // 100
        if self._store.count_unsealed_bytes() + size_bytes > allowed_bytes:
            raise StoreError("its open alert files", "they exceed <history><max_disk_percent>")
        self._unchecked_bytes = 0

    async def _compare_replaced_files(self, tail: Tail, segments: set[Segment]) -> set[str]:
        """Return the files whose alerts the node's `segments` have. Set the other covered files aside."""
        store = self._store
        if not (names := await asyncio.to_thread(store.list_replaced_files, segments, tail.files)):
            return set()
        request = "\n".join(names).encode()
        answers = await run_history_child_process("copies.comparer", store.logs, store.key, request=request)
        for name in names:
            if UNREADABLE + name in answers:
                answers.remove(UNREADABLE + name)
                log.warning(
                    "%s in the copy of %s is damaged. The node's segments replace it without a comparison.",
                    name,
                    self._node,
                )
        if errors := set(answers).difference(names):
            raise StoreError("the comparison of its segments", min(errors))
        async with self._changing:
            await asyncio.to_thread(store.set_aside_by_name, answers)
        return set(names).difference(answers)

    async def _set_aside_lost_files(self, tail: Tail, segments: set[Segment]) -> None:
        async with self._changing:
            assert self._tail is not None
            node, files = self._copy.node, (*tail.files, *self._tail.files)
            if not tail.has_more_files and not self._tail.has_more_files:
                deleted_until_ms = node.alerts_deleted_until * 1000 if node is not None else 0
                await asyncio.to_thread(self._store.set_aside_lost_files, segments, files, deleted_until_ms)
            await self._announce_loss()

    async def copy_segments(self) -> None:
        """Fetch the new segments, and delete the mirrored files that they replace. `copy_tail` must have run."""
        tail, copy, logs = self._tail, self._copy, self._store.logs
        assert tail is not None
        run = self._files_run
        client, pruned_until = SegmentClient(self._link, self._node, self._node, copy.info.key), {}
        for kind in KINDS if self._config.copies_events else KINDS[:1]:
            folder = SegmentFolder(logs, kind, copy.info.key)
            pruned = await client.update_copy(folder)
            pruned_until[kind] = max((segment.last_ms // 1000 + 1 for segment in pruned), default=0)
            if kind == "alerts":
                copy.update(alerts_pruned_until=pruned_until[kind])
                compared = await self._compare_replaced_files(tail, client.listed)
                await self._set_aside_lost_files(tail, client.listed)
                self._stored_past = tail.past
                copy.update(compared_run=run or copy.info.compared_run)
            await client.remove_replaced(folder)
        if self._config.copies_events and copy.info.events_until != FOREVER:
            events = await asyncio.to_thread(SegmentFolder(logs, "events", copy.info.key).list_segments)
            last_ms = max((segment.last_ms for segment in events if segment.state == SEALED), default=0)
            copy.update(events_until=last_ms // 1000, events_pruned_until=pruned_until["events"])
        expired_ms = int(read_time_for_ages(self._clock) - self._config.alerts.max_age_s) * 1000
        assert self._tail is not None
        await asyncio.to_thread(self._store.delete_closed_files, self._tail.files, compared, expired_ms)
