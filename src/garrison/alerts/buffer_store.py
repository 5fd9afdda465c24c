"""Buffers a node's alert and archive records in memory and writes them to their files in order, without losing an
accepted record.

    AlertSink.write ──▶ one OutputStreamWriter per output ──flush at once──▶ files ──sync each second──▶ disk

`write` formats and counts a record, and never blocks. Its caller awaits `wait_for_room` between batches. While the disk
is full or slow, records stay in memory up to a limit; then `wait_for_room` waits, and `is_healthy` tells the node to
accept no more events. When the disk works again, all records are written in order. At shutdown, unwritten
records are saved in `queue/`, and the next start writes them first.
"""

from __future__ import annotations

import asyncio
import logging
import math
import os
from collections.abc import Awaitable, Callable
from datetime import date, datetime, tzinfo
from functools import partial
from pathlib import Path
from typing import Any

from garrison.alerts.closing_store import sign_and_compress_past_days
from garrison.alerts.plan import SPOOL_ROTATION, SinkPlan
from garrison.alerts.render import (
    LINE_END,
    TEXT_END,
)
from garrison.alerts.rotation import (
    ALERTS_TEXT,
    EVENT_SPOOL,
    OutputStream,
)
from garrison.alerts.store import Disk, OutputStreamWriter
from garrison.alerts.unwritten_store import UnwrittenStore
from garrison.core.clock import Clock
from garrison.core.errors import StoreError
from garrison.core.tally import AlertCounts, AlertTally
from garrison.core.tasks import Stop, Wakeup, run_periodically, sleep_or_stop
from garrison.core.worker import Worker

log = logging.getLogger(__name__)

MIN_CLOSE_RETRY_S, MAX_CLOSE_RETRY_S = 30.0, 900.0
"""Pause after the files of a past day could not be signed or compressed. It grows, because a try may fill the disk."""

SHUTDOWN_TIMEOUT_S = 5.0
"""Time limit for the final writes at shutdown. After it, the remaining records are saved in `queue/` instead."""

SHUTDOWN_LIMIT_FACTOR = 4
"""The factor by which the alert buffer's memory limit grows at shutdown.

The extra space holds the events that were already received from agents.
"""

Offload = Callable[[Callable[[], Any]], Awaitable[Any]]


class OutputBuffers:
    """Buffers the records of each output file in memory until they are on disk. `AlertSink` fills the buffers."""

    def __init__(
        self,
        logs_folder: Path,
        plan: SinkPlan,
        clock: Clock,
        zone: tzinfo | None,
        disk: Disk,
        offload: Offload | None,
        unwritten_path: Path | None,
    ) -> None:
        self._logs = logs_folder
        self._plan = plan
        self._clock = clock
        self._zone = zone
        self._disk = disk
        self._writer = Worker("alerts")
        self._offload: Offload = offload or asyncio.to_thread
        self._offload_flush: Offload = offload or self._writer.run
        self._stores = {
            stream: OutputStreamWriter(
                logs_folder,
                stream,
                plan.rotation,
                self._disk,
                record_end=_record_terminator(stream, plan.custom_layout),
            )
            for stream in plan.enabled_streams()
        }
        if plan.spool:
            self._stores[EVENT_SPOOL] = OutputStreamWriter(logs_folder, EVENT_SPOOL, SPOOL_ROTATION, disk)
        self._has_work = Wakeup()
        self._has_room = asyncio.Event()
        self._has_room.set()
        self._flushing = asyncio.Lock()
        self._bound_bytes = plan.bound_bytes
        self._unwritten = UnwrittenStore(unwritten_path) if unwritten_path is not None else None
        self._has_unwritten = False
        self._restore_unwritten_records()
        self._current_second = -1
        self._rotation_due_s = -1.0
        self._today = date.min
        self.past_days_problem = ""
        self._close_retry_s = MIN_CLOSE_RETRY_S
        self._close_due_s = 0.0
        self._failure_reason = ""
        self._analyzed = 0
        self.written: Callable[[int], None] = lambda events: None
        """A callback that receives the number of analyzed events whose records have all been written to files."""
        self._tally = AlertTally()

    def _restore_unwritten_records(self) -> None:
        """Load the records that the last run could not write."""
        if self._unwritten is None:
            return
        try:
            records = self._unwritten.load()
        except StoreError as error:
            log.error("Alerts that the last run could not write cannot be read: %s", error)
            return
        for stream, store in self._stores.items():
            store.requeue_records_from_previous_run(
                record for record in records if record.file.stream == stream
            )
        if off := {
            record.file.stream.link_path for record in records if record.file.stream not in self._stores
        }:
            log.warning(
                "Records that the last run could not write are dropped, because %s is disabled",
                ", ".join(off),
            )
        if records:
            self._has_unwritten = True
            log.info("Writing %d bytes of alerts that the last run could not write.", self.pending_bytes)
            self._has_work.set()

    # -- the caller's side

    async def wait_for_room(self) -> None:
        """Wait until the buffers are below their memory limit, so that another batch may be written."""
        if not self.has_room():
            await self._has_room.wait()

    def has_room(self) -> bool:
        """Return True if the buffers are below their memory limit, so that `wait_for_room` would not block."""
        if self.pending_bytes >= self._bound_bytes:
            self._has_room.clear()
        return self._has_room.is_set()

    def set_analyzed_event_count(self, event_count: int) -> None:
        """Record that the first `event_count` events since startup are analyzed and their output records are buffered.

        The `written` callback receives this count once those records are in their files.
        """
        self._analyzed = event_count
        if not self.pending_bytes:
            self.written(event_count)

    def raise_limit_for_shutdown(self) -> None:
        """Raise the memory limit at shutdown, so that all events already received can still be buffered."""
        self._bound_bytes = SHUTDOWN_LIMIT_FACTOR * self._plan.bound_bytes
        if self.pending_bytes < self._bound_bytes:
            self._has_room.set()

    def alert_counts(self) -> AlertCounts:
        """Return the number of alerts since the start, by level and by write latency."""
        return self._tally.counts()

    @property
    def pending_bytes(self) -> int:
        """The number of buffered bytes that have not been written to a file yet."""
        pending = 0
        for store in self._stores.values():
            pending += store.pending_bytes
        return pending

    def is_healthy(self) -> bool:
        """Return True unless the most recent write to the output files failed."""
        return not self._failure_reason

    def failure_reason(self) -> str:
        """Return why the output files cannot be written, or an empty string if writing works."""
        return self._failure_reason

    # -- files and days

    def _rotate_files_if_due(self, now: datetime) -> None:
        """Rotate the output files if a new day has begun, or a file is too old or too large.

        The check runs at most once per second.
        """
        now_s = self._clock.monotonic()
        self._rotation_due_s = now_s + 1.0 - now.microsecond / 1_000_000
        second = int(now.timestamp())
        if second == self._current_second:
            return
        self._current_second = second
        today = now.astimezone(self._zone).date()
        for store in self._stores.values():
            store.rotate_if_due(today, now_s)
        if today != self._today:
            self._today = today
            self._close_due_s = now_s + self._plan.close_days_after_s
        if not all(store.is_idle for store in self._stores.values()):
            self._has_work.set()

    # -- the disk's side

    async def run(self, stop: Stop) -> None:
        """Flush, sync and rotate files until `stop`; then write the remaining records and close the files."""
        self._rotate_files_if_due(self._clock.now())
        async with asyncio.TaskGroup() as group:
            tasks = [
                group.create_task(self._flush_loop(stop), name="alerts.flush"),
                group.create_task(
                    run_periodically(
                        self._clock, self._plan.sync_every_s, self._fsync_files, stop, name="alerts.sync"
                    ),
                    name="alerts.sync",
                ),
                group.create_task(
                    run_periodically(
                        self._clock, 1.0, self._rotate_sign_and_compress_if_due, stop, name="alerts.tick"
                    ),
                    name="alerts.tick",
                ),
            ]
            await stop.wait()
            _, hung = await asyncio.wait(tasks, timeout=SHUTDOWN_TIMEOUT_S)
            for task in hung:
                task.cancel()
        await self._shut_down(is_write_hung=bool(hung))
        self._writer.close()

    async def _flush_loop(self, stop: Stop) -> None:
        flushed_at = -math.inf
        while await self._has_work.wait(stop):
            pause_s = flushed_at + self._plan.flush_interval_s - self._clock.monotonic()
            if pause_s > 0 and not await sleep_or_stop(self._clock, pause_s, stop):
                return
            flushed_at = self._clock.monotonic()
            await self.flush()
            if not self.is_healthy():
                self._has_work.set()
                await sleep_or_stop(self._clock, self._plan.retry_after_s, stop)

    async def flush(self) -> None:
        """Write all buffered records to their files. Records that the disk rejects stay buffered for the next flush."""
        async with self._flushing:
            self._has_work.clear()
            analyzed_count = self._analyzed
            for store in self._stores.values():
                store.stage_for_flush()
            flushed_alerts = self._tally.pop_unwritten_event_times()
            failure = await self._offload_flush(self._flush_all_output_writers)
            if failure is None:
                self.written(analyzed_count)
                self._tally.record_alert_write_delays(flushed_alerts, self._clock.now().timestamp())
            else:
                self._tally.restore_unwritten_event_times(flushed_alerts)
            self._update_write_health(failure)
            if self.pending_bytes < self._bound_bytes:
                self._has_room.set()

    def _flush_all_output_writers(self) -> StoreError | None:
        """Flush all outputs and return the first failure. A failing output does not stop the others."""
        failure: StoreError | None = None
        for store in self._stores.values():
            try:
                store.flush(fsync=self._plan.syncs_each_flush)
            except StoreError as error:
                failure = failure or error
        if failure is None and self._has_unwritten:
            failure = self._delete_unwritten_records_file()
        return failure

    def _delete_unwritten_records_file(self) -> StoreError | None:
        """Fsync the output files, then delete the file of records that the previous run could not write.

        Returns the error, or None on success.
        """
        assert self._unwritten is not None
        try:
            for store in self._stores.values():
                store.sync()
            self._unwritten.clear()
        except OSError as error:
            return StoreError("the saved records of the last run", error.strerror or str(error))
        self._has_unwritten = False
        return None

    def _update_write_health(self, failure: StoreError | None) -> None:
        """Record the outcome of a write, and log once when writing starts to fail and once when it recovers."""
        if failure is not None and self.is_healthy():
            log.error(
                "cannot write %s; alerts stay in memory (up to %d bytes) until it works again",
                failure,
                self._plan.bound_bytes,
            )
        if failure is None and not self.is_healthy():
            log.info("alert files are written again; no alert was lost")
        self._failure_reason = "" if failure is None else f"cannot write {failure}"

    async def _fsync_files(self) -> None:
        async with self._flushing:
            descriptors = [(store, store.dup_descriptor_for_sync()) for store in self._stores.values()]
        for store, descriptor in descriptors:
            if descriptor is None:
                continue
            try:
                await self._offload(partial(self._disk.sync, descriptor))
            except OSError as error:
                self._update_write_health(
                    StoreError(str(self._logs / store.stream.link_path), error.strerror or str(error))
                )
            finally:
                os.close(descriptor)

    async def _rotate_sign_and_compress_if_due(self) -> None:
        self._rotate_files_if_due(self._clock.now())
        if not self._close_due_s or self._clock.monotonic() < self._close_due_s:
            return
        await self.flush()
        if not all(store.is_idle for store in self._stores.values()):
            return  # some records of the past day are not written yet
        self._close_due_s = 0.0
        try:
            await self._offload(
                lambda: sign_and_compress_past_days(
                    self._logs,
                    self._plan.enabled_streams(),
                    self._today,
                    sign=self._plan.sign,
                    compress=self._plan.compress,
                )
            )
        except StoreError as error:
            if not self.past_days_problem:
                log.error("The files of a past day are signed and compressed later: %s", error)
            self._close_due_s = self._clock.monotonic() + self._close_retry_s
            self._close_retry_s = min(self._close_retry_s * 2, MAX_CLOSE_RETRY_S)
            self.past_days_problem = (
                f"the alert files of a past day are not signed or compressed ({error.reason}): "
                "make room under logs/, or make it writable"
            )
        else:
            self.past_days_problem, self._close_retry_s = "", MIN_CLOSE_RETRY_S

    async def _shut_down(self, *, is_write_hung: bool) -> None:
        """Write the remaining records and close the files, or save the records for the next start.

        `is_write_hung` means that an earlier write has not returned.
        """
        if not is_write_hung:
            try:
                async with asyncio.timeout(SHUTDOWN_TIMEOUT_S):
                    await self.flush()
            except TimeoutError:
                is_write_hung = True
        if self.pending_bytes:
            self._save_unwritten_records()
        if is_write_hung:
            return
        for store in self._stores.values():
            try:
                await self._offload(store.close)
            except OSError as error:
                log.error("%s may be incomplete on the disk: %s", store.stream.link_path, error.strerror)

    def _save_unwritten_records(self) -> None:
        """Save the records that are not in an output file yet, so that the next run can write them."""
        records = [record for store in self._stores.values() for record in store.list_unwritten_records()]
        try:
            if self._unwritten is None:
                raise StoreError("queue", "there is no file for them")
            self._unwritten.save(records)
        except StoreError as error:
            counts = {
                stream.link_path: store.count_pending_records() for stream, store in self._stores.items()
            }
            log.error(
                "Alerts are lost because they could not be written before the end: %s. They could not be saved for the "
                "next start either: %s",
                ", ".join(f"{count} of {path}" for path, count in counts.items() if count),
                error,
            )
        else:
            self.written(self._analyzed)
            log.warning(
                "%d bytes of alerts could not be written before the end; the next start writes them.",
                sum(len(record.data) for record in records),
            )


def _record_terminator(stream: OutputStream, custom_layout: bytes | None) -> bytes:
    return TEXT_END if stream == ALERTS_TEXT and custom_layout is None else LINE_END
