"""Writes the outputs of a node in order, and loses no accepted record.

    AlertSink.write ──▶ one StreamStore per output ──flush within 50 ms──▶ files ──sync each second──▶ disk

`write` formats and counts a record, and never blocks. Its caller awaits `wait_for_room` between batches. While the disk
is full or slow, records stay in memory up to a limit; then `wait_for_room` waits, and `healthy` tells the node to
accept no more events. When the disk works again, all records are written in order. At the end of the node, unwritten
records are saved in `queue/`, and the next start writes them first.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Awaitable, Callable
from datetime import date, datetime, tzinfo
from functools import partial
from pathlib import Path
from typing import Any

from garrison.alerts.closing_store import close_days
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
from garrison.alerts.store import Disk, StreamStore
from garrison.alerts.unwritten_store import UnwrittenStore
from garrison.core.clock import Clock
from garrison.core.errors import StoreError
from garrison.core.tally import AlertCounts, AlertTally
from garrison.core.tasks import Stop, Wakeup, every, pause

log = logging.getLogger(__name__)

END_TIMEOUT_S = 5.0
"""Time for the last writes before the records are saved in `queue/` instead."""

ENDING_FACTOR = 4
"""At its end the sink accepts this many times more bytes, because agents have already sent these events."""

Offload = Callable[[Callable[[], Any]], Awaitable[Any]]


class OutputBuffers:
    """Holds the records of each output until they are on the disk. `AlertSink` fills the buffers."""

    def __init__(
        self,
        logs: Path,
        plan: SinkPlan,
        clock: Clock,
        zone: tzinfo | None,
        disk: Disk,
        offload: Offload,
        unwritten: Path | None,
    ) -> None:
        self._logs = logs
        self._plan = plan
        self._clock = clock
        self._zone = zone
        self._disk = disk
        self._offload = offload
        self._stores = {
            stream: StreamStore(
                logs, stream, plan.rotation, self._disk, record_end=_record_end(stream, plan.custom_layout)
            )
            for stream in plan.streams()
        }
        if plan.spool:
            self._stores[EVENT_SPOOL] = StreamStore(logs, EVENT_SPOOL, SPOOL_ROTATION, disk)
        self._has_work = Wakeup()
        self._has_room = asyncio.Event()
        self._has_room.set()
        self._flushing = asyncio.Lock()
        self._bound_bytes = plan.bound_bytes
        self._unwritten = UnwrittenStore(unwritten) if unwritten is not None else None
        self._has_unwritten = False
        self._restore()
        self._current_second = -1
        self._rotation_due_s = -1.0
        self._today = date.min
        self._close_due_s = 0.0
        self._reason = ""
        self._analyzed = 0
        self.written: Callable[[int], None] = lambda events: None
        """Called with the number of analyzed events whose records are all in files."""
        self._tally = AlertTally()

    def _restore(self) -> None:
        """Load the records that the last run could not write."""
        if self._unwritten is None:
            return
        try:
            records = self._unwritten.load()
        except StoreError as error:
            log.error("Alerts that the last run could not write cannot be read: %s", error)
            return
        for stream, store in self._stores.items():
            store.restore(record for record in records if record.file.stream == stream)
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
        """Wait until another batch may be written; returns at once while the memory limit is not reached."""
        if not self.has_room():
            await self._has_room.wait()

    def has_room(self) -> bool:
        """Return True when `wait_for_room` would return at once."""
        if self.pending_bytes >= self._bound_bytes:
            self._has_room.clear()
        return self._has_room.is_set()

    def record_analyzed(self, events: int) -> None:
        """Note that `events` were analyzed since the start, and that `write` received all their verdicts."""
        self._analyzed = events
        if not self.pending_bytes:
            self.written(events)

    def accept_remaining(self) -> None:
        """Raise the memory limit at the end of the node, so that all events already received are accepted."""
        self._bound_bytes = ENDING_FACTOR * self._plan.bound_bytes
        if self.pending_bytes < self._bound_bytes:
            self._has_room.set()

    def counts(self) -> AlertCounts:
        """Return the alerts since the start, by level and by delay until they were written."""
        return self._tally.counts()

    @property
    def pending_bytes(self) -> int:
        """The bytes that are accepted and not yet in a file."""
        pending = 0
        for store in self._stores.values():
            pending += store.pending_bytes
        return pending

    def healthy(self) -> bool:
        """Return False after a failed write, until a later one succeeds."""
        return not self._reason

    def reason(self) -> str:
        """Return the reason for operators while `healthy` is false; else an empty text."""
        return self._reason

    # -- files and days

    def _rotate(self, now: datetime) -> None:
        """Start new files when a new day begins or a file is old or large enough. Works at most once a second."""
        now_s = self._clock.monotonic()
        self._rotation_due_s = now_s + 1.0 - now.microsecond / 1_000_000
        second = int(now.timestamp())
        if second == self._current_second:
            return
        self._current_second = second
        today = now.astimezone(self._zone).date()
        for store in self._stores.values():
            store.rotate(today, now_s)
        if today != self._today:
            self._today = today
            self._close_due_s = now_s + self._plan.close_days_after_s
        if not all(store.is_idle for store in self._stores.values()):
            self._has_work.set()

    # -- the disk's side

    async def run(self, stop: Stop) -> None:
        """Flush, sync and rotate files until `stop`; then write the remaining records and close the files."""
        self._rotate(self._clock.now())
        async with asyncio.TaskGroup() as group:
            tasks = [
                group.create_task(self._flush_loop(stop), name="alerts.flush"),
                group.create_task(
                    every(self._clock, self._plan.sync_every_s, self._sync, stop, name="alerts.sync"),
                    name="alerts.sync",
                ),
                group.create_task(
                    every(self._clock, 1.0, self._tick, stop, name="alerts.tick"), name="alerts.tick"
                ),
            ]
            await stop.wait()
            _, hung = await asyncio.wait(tasks, timeout=END_TIMEOUT_S)
            for task in hung:
                task.cancel()
        await self._end(is_hung=bool(hung))

    async def _flush_loop(self, stop: Stop) -> None:
        while await self._has_work.wait(stop):
            if not await pause(self._clock, self._plan.flush_after_s, stop):
                return
            await self.flush()
            if not self.healthy():
                self._has_work.set()
                await pause(self._clock, self._plan.retry_after_s, stop)

    async def flush(self) -> None:
        """Write the records accepted so far, as far as the disk accepts them."""
        async with self._flushing:
            self._has_work.clear()
            judged = self._analyzed
            for store in self._stores.values():
                store.take()
            taken = self._tally.take()
            failure = await self._offload(self._flush_stores)
            if failure is None:
                self.written(judged)
                self._tally.written(taken, self._clock.now().timestamp())
            else:
                self._tally.put_back(taken)
            self._report_state(failure)
            if self.pending_bytes < self._bound_bytes:
                self._has_room.set()

    def _flush_stores(self) -> StoreError | None:
        """Flush all outputs and return the first failure. A failing output does not stop the others."""
        failure: StoreError | None = None
        for store in self._stores.values():
            try:
                store.flush(syncs=self._plan.syncs_each_flush)
            except StoreError as error:
                failure = failure or error
        if failure is None and self._has_unwritten:
            failure = self._delete_saved_records()
        return failure

    def _delete_saved_records(self) -> StoreError | None:
        """Delete the saved records of the last run after their files are synced to disk."""
        assert self._unwritten is not None
        try:
            for store in self._stores.values():
                store.sync()
            self._unwritten.clear()
        except OSError as error:
            return StoreError("the saved records of the last run", error.strerror or str(error))
        self._has_unwritten = False
        return None

    def _report_state(self, failure: StoreError | None) -> None:
        """Log once that the disk fails, and once that it works again."""
        if failure is not None and self.healthy():
            log.error(
                "cannot write %s; alerts stay in memory (up to %d bytes) until it works again",
                failure,
                self._plan.bound_bytes,
            )
        if failure is None and not self.healthy():
            log.info("alert files are written again; no alert was lost")
        self._reason = "" if failure is None else f"cannot write {failure}"

    async def _sync(self) -> None:
        async with self._flushing:
            lent = [(store, store.descriptor_to_sync()) for store in self._stores.values()]
        for store, descriptor in lent:
            if descriptor is None:
                continue
            try:
                await self._offload(partial(self._disk.sync, descriptor))
            except OSError as error:
                self._report_state(
                    StoreError(str(self._logs / store.stream.link_path), error.strerror or str(error))
                )
            finally:
                os.close(descriptor)

    async def _tick(self) -> None:
        self._rotate(self._clock.now())
        if not self._close_due_s or self._clock.monotonic() < self._close_due_s:
            return
        await self.flush()
        if not all(store.is_idle for store in self._stores.values()):
            return  # some records of the past day are not written yet
        self._close_due_s = 0.0
        try:
            await self._offload(
                lambda: close_days(
                    self._logs,
                    self._plan.streams(),
                    self._today,
                    sign=self._plan.sign,
                    compress=self._plan.compress,
                )
            )
        except StoreError as error:
            log.error(
                "the files of a past day were not signed or compressed; the next try is tomorrow or after a restart: %s",
                error,
            )

    async def _end(self, *, is_hung: bool) -> None:
        """Write the remaining records, or save them for the next start. `is_hung`: an earlier write has not returned."""
        if not is_hung:
            try:
                async with asyncio.timeout(END_TIMEOUT_S):
                    await self.flush()
            except TimeoutError:
                is_hung = True
        if self.pending_bytes:
            self._save_unwritten()
        if is_hung:
            return
        for store in self._stores.values():
            try:
                await self._offload(store.end)
            except OSError as error:
                log.error("%s may be incomplete on the disk: %s", store.stream.link_path, error.strerror)

    def _save_unwritten(self) -> None:
        """Save the unwritten records for the next start."""
        records = [record for store in self._stores.values() for record in store.unwritten()]
        try:
            if self._unwritten is None:
                raise StoreError("queue", "there is no file for them")
            self._unwritten.save(records)
        except StoreError as error:
            counts = {stream.link_path: store.pending_records() for stream, store in self._stores.items()}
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


def _record_end(stream: OutputStream, custom_layout: bytes | None) -> bytes:
    return TEXT_END if stream == ALERTS_TEXT and custom_layout is None else LINE_END
