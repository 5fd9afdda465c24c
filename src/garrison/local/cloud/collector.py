"""The common part of the collectors: the order of events and position, and the failure that the status shows.

A position is stored only after the alerts of its events are written. It is stored by compare-and-set, so that a former
master cannot move it. Each event has an id that every node computes alike, so that a repeat counts once.
"""

from __future__ import annotations

import asyncio
import hashlib
import json
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from typing import Any

import msgspec

from garrison.config.sections.schedule import ScheduleConfig
from garrison.coordination.link import Bucket, ClusterLink
from garrison.core.clock import Clock
from garrison.core.decoding import decode_msgpack
from garrison.core.errors import CoordinationError, GarrisonError
from garrison.core.log import ProgramAdapter, printable
from garrison.core.times import DAY_S
from garrison.local.cloud.position import MAX_SEEN_ITEMS, Position, hash_item
from garrison.local.events import MAX_EVENT_BYTES, LocalEvents

BUCKET = "collectors"

SAVE_INTERVAL_S = 5.0
"""Time between two saves within a window. A failover repeats the events since the last save."""

GAP_SHOWN_S = DAY_S
"""Time for which the node's status reports records that a collector could not get."""

MAX_SHOWN_GAPS = 5
"""Maximum number of gaps of one collector in the status. The log has all of them."""

MAX_FILE_TRIES = 3
"""The number of runs that try a damaged file or blob. The last one skips it, and reports a gap."""

MIN_REFUSED_S = 6 * 3600
"""Time for which a file is tried that the server lists but does not deliver, because an outage looks the same."""

BATCH_RECORDS = 128
"""The number of records between two turns of the node's other work, such as the renewal of its lease."""

MAX_RECORD_BYTES = MAX_EVENT_BYTES - 64
"""Maximum size of a record, with room for its location. A larger one is shortened, because rules cannot read cut JSON."""

Record = dict[str, Any]

log = ProgramAdapter(__name__, "wazuh-modulesd:cloud")


class CollectorError(GarrisonError):
    """A run cannot go on. The message holds no secret, and no free text of the server."""


class DamagedContent(CollectorError):
    """The server delivered something that cannot be read."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CollectorDependencies:
    """The parts of a node that a collector uses."""

    link: ClusterLink
    events: LocalEvents
    clock: Clock
    home: Path
    route: Callable[[str], str] = lambda name: ""
    """Returns the start of the location for a collector that is claimed as a source."""


def encode_record(record: Record) -> bytes:
    """Return one line of JSON. Half a surrogate pair, which strict parsers refuse, becomes a question mark."""
    return json.dumps(record, ensure_ascii=False, separators=(",", ":")).encode(errors="replace")


def shorten_record(record: Record) -> bytes:
    """Return one line of JSON with `"is_shortened":true`, whose long texts and lists are cut until the line fits."""
    for max_chars in (16_384, 4096, 1024, 256, 64):
        record = _shorten_value(record, max_chars, 0)
        if len(line := encode_record(record | {"is_shortened": True})) <= MAX_RECORD_BYTES:
            break
    return line


def _shorten_value(value: Any, max_chars: int, depth: int) -> Any:
    """Return `value` with shorter texts and fewer elements. The fields of the record itself all stay."""
    max_items = max_chars // 16
    if isinstance(value, str):
        return value[:max_chars]
    if isinstance(value, list | dict) and depth > max_items:
        return type(value)()
    if isinstance(value, list):
        return [_shorten_value(element, max_chars, depth + 1) for element in value[:max_items]]
    if isinstance(value, dict):
        members = islice(value.items(), max_items if depth > 1 else None)
        return {name[:max_chars]: _shorten_value(member, max_chars, depth + 1) for name, member in members}
    return value


class Cursor:
    """The stored position of one log, during one run."""

    def __init__(
        self, deps: CollectorDependencies, bucket: Bucket, key: str, position: Position, revision: int
    ) -> None:
        self._deps = deps
        self._bucket = bucket
        self._key = key
        self._revision = revision
        self._saved_at = deps.clock.monotonic()
        self._window_end = 0
        self._has_unsaved_items = False
        self.position = position

    @classmethod
    async def open(cls, deps: CollectorDependencies, name: str, first_start: int) -> Cursor:
        """Return the cursor of a log. A new one is stored at once, so that a failing first run skips nothing."""
        bucket, key = await deps.link.open_bucket(BUCKET), hashlib.sha256(name.encode()).hexdigest()[:32]
        if (entry := await bucket.get(key)) is None:
            position, start = Position(first_start, first_start), datetime.fromtimestamp(first_start, UTC)
            text = (
                "The cluster has no position for '%s'. It is read from %s; older records are not collected."
            )
            log.warning(text, printable(name, 300), f"{start:%Y-%m-%dT%H:%M:%SZ}")
            return cls(
                deps, bucket, key, position, await bucket.create(key, msgspec.msgpack.encode(position))
            )
        try:
            return cls(deps, bucket, key, decode_msgpack(entry.value, type=Position), entry.revision)
        except msgspec.MsgspecError:
            raise CollectorError("its position in the cluster is damaged") from None

    def is_new(self, item: str) -> bool:
        """Return True if the events of this record or file were not passed on yet."""
        return hash_item(item) not in self.position.seen

    async def mark_read(self, items: Iterable[str]) -> None:
        """Remember items whose events are submitted."""
        for item in items:
            self.position.seen[hash_item(item)], self._has_unsaved_items = self._window_end, True
        if self._has_unsaved_items and self._deps.clock.monotonic() - self._saved_at >= SAVE_INTERVAL_S:
            await self._save()

    async def read_windows(
        self,
        read: Callable[[Cursor, int, int], Awaitable[None]],
        *,
        reach_s: int,
        step_s: int,
        late_window_s: int,
    ) -> bool:
        """Call `read` for each period up to now. Return False if the late window had too many items."""
        fits, now = True, int(self._deps.clock.now().timestamp())
        for start, end in self.position.plan_windows(now, reach_s, step_s):
            self._window_end = end
            try:
                await read(self, start, end)
            except CollectorError:
                if self._has_unsaved_items:
                    await self._save()
                raise
            if self._has_unsaved_items or end > self.position.until:
                fits &= self.position.advance(end, late_window_s)
                await self._save()
        return fits

    async def _save(self) -> None:
        if len(self.position.seen) <= MAX_SEEN_ITEMS:  # else the end of the window makes room
            await self._deps.events.wait_until_written()
            value = msgspec.msgpack.encode(self.position)
            self._revision = await self._bucket.update(self._key, value, self._revision)
            self._saved_at, self._has_unsaved_items = self._deps.clock.monotonic(), False


class Collector(ABC):
    """Collects one source. `name` identifies it in the cluster and in the status."""

    def __init__(
        self, deps: CollectorDependencies, name: str, location: str, schedule: ScheduleConfig
    ) -> None:
        self.deps = deps
        self.name = printable(name, 300).replace(": ", " ")
        self.schedule = schedule
        self._location = location
        self._failure = ""
        self._gap_times: dict[str, float] = {}
        self._failed_files: dict[str, tuple[int, float]] = {}
        """The number of tries and the time of the first one, for each file at which a log has stopped."""

    @abstractmethod
    async def collect(self) -> None:
        """Pass on all new records. Raises `CollectorError` or `CoordinationError`."""

    async def run_once(self) -> bool:
        """Collect now, and return True on success."""
        failure = ""
        try:
            await self.collect()
        except CollectorError as error:
            failure = str(error)
        except RecursionError:
            failure = "a record is nested too deeply"
        except CoordinationError:
            failure = "its position cannot be read or stored in the cluster"
        if failure and failure != self._failure:
            log.error("Collector '%s' failed: %s.", self.name, failure)
        elif self._failure and not failure:
            log.info("Collector '%s' works again.", self.name)
        self._failure = failure
        return not failure

    async def submit(self, documents: Iterable[tuple[str, Record]]) -> None:
        """Pass on one batch of events, each with a text that identifies it within this source."""
        events = []
        for identity, document in documents:
            if len(line := encode_record(document)) > MAX_RECORD_BYTES:
                line = await asyncio.to_thread(shorten_record, document)
            digest = hashlib.sha256(f"{self.name} {identity}".encode(errors="replace"))
            events.append((b"000-" + digest.hexdigest()[:24].encode(), line))
        if events:
            await self.deps.events.submit_with_ids(self.deps.route(self.name) + self._location, events)
        await asyncio.sleep(0)

    async def read_or_skip_file(
        self, name: str, read: Callable[[], Awaitable[None]], max_tries: int = MAX_FILE_TRIES
    ) -> None:
        """Read a listed file or blob, or report a gap after its last try. An earlier try raises `CollectorError`."""
        now = self.deps.clock.monotonic()
        tries, first_try_at = self._failed_files.pop(name, (0, now))
        try:
            await read()
        except (CollectorError, RecursionError) as error:
            is_damaged = isinstance(error, DamagedContent | RecursionError)
            cause = "a record is nested too deeply" if isinstance(error, RecursionError) else error
            reason = f"{printable(name, 250)} {'is damaged' if is_damaged else 'cannot be read'} ({cause})"
            if tries + 1 < max_tries or not (is_damaged or now - first_try_at >= MIN_REFUSED_S):
                self._failed_files[name] = (tries + 1, first_try_at)
                raise CollectorError(reason) from None
            self.report_gap(reason)

    def report_gap(self, reason: str) -> None:
        """Say in the log and in the status that records are missing."""
        if self._gap_times.pop(reason, None) is None:
            log.warning("Collector '%s' skipped records: %s.", self.name, reason)
        self._gap_times[reason] = self.deps.clock.monotonic()
        if len(self._gap_times) > MAX_SHOWN_GAPS:
            del self._gap_times[next(iter(self._gap_times))]

    def report_full_late_window(self) -> None:
        """Say that the position cannot remember all items of the late window."""
        self.report_gap(f"late ones may be missing, because <late_window> holds over {MAX_SEEN_ITEMS} items")

    def problems(self) -> list[str]:
        """Return the status messages about the last run and about recent gaps."""
        problems = [f"its collector '{self.name}' failed: {self._failure}"] if self._failure else []
        since = self.deps.clock.monotonic() - GAP_SHOWN_S
        gaps = [reason for reason, at in self._gap_times.items() if at > since]
        return problems + [f"its collector '{self.name}' skipped records: {reason}" for reason in gaps]
