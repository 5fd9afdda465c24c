"""A node's copy of a small bucket whose entries change. It restores them after the engine lost them (see `timeline`).

Invariants:

* The copy follows the bucket only along one timeline. At a fork, its differences become a loss, and it begins anew.
* A loss raises an alarm until some node has settled this copy of the lost timeline, or a newer one. So a node that
  returns late with an older copy brings nothing back.
* An entry that was written after the fork is merged with the lost one. Any other is replaced, also one that an
  older copy has restored.

`kept_mirror` does this job for keys that are written once, where a deletion revokes something and cannot wait.
"""

from __future__ import annotations

import asyncio
import logging
import zlib
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from garrison.coordination.kept_mirror import CopyFile, describe_loss, find_last_shared_revision
from garrison.coordination.link import (
    TIMELINE_KEY,
    UNWATCHED_PREFIX,
    Bucket,
    BucketEntry,
    BucketWrite,
    ClusterLink,
    Removed,
)
from garrison.coordination.mirror import Mirror
from garrison.coordination.timeline import MAX_MARKS, Marks, decode_marks, read_marks
from garrison.core.clock import Clock
from garrison.core.errors import Conflict, CoordinationError, PeerError
from garrison.core.rpc import decode, encode
from garrison.core.tasks import Stop, run_concurrently, run_periodically, sleep_or_stop

log = logging.getLogger(__name__)

SETTLED_KEY = UNWATCHED_PREFIX + "settled"
"""Has the position of the newest settled copy, by the id of each of its marks."""

RESTORED_KEY = UNWATCHED_PREFIX + "restored"
"""Exists once a node has restored the bucket. A backup is older than that copy.

It has the CRC-32 of each restored value, by its key.
"""

CHECK_INTERVAL_S = 2.0
"""The file is written at most this often, because a flood of blocks changes a bucket many times in a second."""

Merge = Callable[[str, bytes, bytes, bytes | None], bytes]
"""Returns the value of a key from its lost one, its present one, and that at the fork. It may raise `PeerError`."""


class _Loss(Struct, frozen=True):
    """The changes that a bucket lost after the revision `shared`, where None is a deletion, and their copy's place."""

    values: dict[str, bytes | None]
    shared: int
    position: int
    marks: Marks
    bases: dict[str, bytes] = {}
    """The values at the fork, unless they had changed again before this node saw them."""


class _Copy(Struct, frozen=True):
    entries: dict[str, BucketEntry] = {}
    position: int = 0
    marks: Marks = ()
    loss: _Loss | None = None
    checksum: int = 0


class KeptValues(Mirror[BucketEntry]):
    """The copy at `path`. `has_bucket` lets it wait for the bucket's first use, because each one costs the engine."""

    def __init__(
        self,
        link: ClusterLink,
        clock: Clock,
        bucket_name: str,
        merge: Merge,
        *,
        has_bucket: Callable[[str], Awaitable[bool]],
        path: Path,
        title: str,
    ) -> None:
        super().__init__(link, clock, bucket_name, lambda entry: entry, self._follow_bucket)
        self._merge, self._has_bucket, self._title = merge, has_bucket, f"entries of the {title}"
        self._file, self._lock = CopyFile(path, title), asyncio.Lock()
        self._copy = self._saved = _Copy()
        self._read_position, self._next_save_at = 0, 0.0
        self._read_marks: Marks = ()
        self.is_compared = False
        """True once the copy was compared with the bucket, or if it is empty."""

    async def run(self, stop: Stop) -> None:
        """Load the copy, then follow the bucket until `stop` is set."""
        self._copy = self._saved = await asyncio.to_thread(self._file.load, _Copy)
        self.is_compared = self._copy == _Copy()
        while self.is_compared:
            with suppress(CoordinationError):
                if await self._has_bucket(self._name):
                    break
            if not await sleep_or_stop(self._clock, CHECK_INTERVAL_S, stop):
                return
        saving = run_periodically(self._clock, CHECK_INTERVAL_S, self._check_and_save, stop, name=self._name)
        try:
            await run_concurrently(super().run(stop), saving, name=self._name)
        finally:
            await self._save()

    def count_lost(self) -> int:
        """Return the number of entries whose change only this node has."""
        return len(self._copy.loss.values) if self._copy.loss else 0

    def get_lost_position(self) -> int:
        """Return the last revision of the lost timeline that this node has seen."""
        return self._copy.loss.position if self._copy.loss else 0

    def data_loss_alarm(self) -> str:
        """Return the alarm while the bucket lacks changes of the copy, else an empty text."""
        return describe_loss(self.count_lost(), self._title)

    async def check_for_loss(self) -> None:
        """Compare the copy with the engine now, because the watch may be late. Raises `CoordinationError`."""
        async with self._lock:
            if not (copy := self._copy).marks:
                return
            bucket = await self.open_bucket()
            marks = await read_marks(bucket, copy.marks, copy.position, is_same_table=False)
            if (shared := find_last_shared_revision(marks, copy.marks, copy.position)) is None:
                return
            present = {
                entry.key: entry for entry in await bucket.list_entries() if self._is_copied(entry.key)
            }
            restored = await _read_restored(bucket, copy.marks)
            bases = {
                key: entry.value for key, entry in present.items() if not _is_edit(entry, shared, restored)
            }
            values: dict[str, bytes | None] = {key: None for key in bases if key not in copy.entries}
            for key, entry in copy.entries.items():
                if entry.revision > shared and (key not in present or present[key].value != entry.value):
                    values[key] = entry.value
            if copy.loss:  # a second loss before the recovery
                for key, value in copy.loss.values.items():
                    values[key] = self._merge_values(key, value, values.get(key))
                shared = min(shared, copy.loss.shared)
            loss = _Loss(
                values, shared, copy.position, copy.marks, {key: bases[key] for key in values if key in bases}
            )
            if not values:
                await _mark_settled(bucket, loss)
            self._copy = _Copy(loss=None if await _is_settled(bucket, loss) else loss)
            if alarm := self.data_loss_alarm():
                log.critical("%s", alarm)
        await self._save()

    async def settle_loss(self, *, is_accepted: bool) -> None:
        """Write the lost changes back, or give them up if `is_accepted`. Raises `CoordinationError`."""
        async with self._lock:
            if (loss := self._copy.loss) and not await _is_settled(bucket := await self.open_bucket(), loss):
                if not is_accepted:
                    await self._restore_entries(bucket, loss)
                await _mark_settled(bucket, loss)
            self._copy = replace(self._copy, loss=None)
        await self._save()

    async def _restore_entries(self, bucket: Bucket, loss: _Loss) -> None:
        def choose_value(key: str, entry: BucketEntry | None) -> bytes | None:
            present = entry.value if entry and _is_edit(entry, loss.shared, restored) else None
            return self._merge_values(key, loss.values[key], present, loss.bases.get(key))

        restored = await _read_restored(bucket, loss.marks)
        for key in loss.values:
            await _change_entry(bucket, key, partial(choose_value, key))
        restored |= {key: zlib.crc32(value) for key, value in loss.values.items() if value is not None}
        await bucket.put(RESTORED_KEY, encode(restored))

    def _merge_values(
        self, key: str, lost: bytes | None, present: bytes | None, base: bytes | None = None
    ) -> bytes | None:
        if lost is None or present is None:
            return lost if present is None else present
        try:
            return self._merge(key, lost, present, base)
        except PeerError as error:
            log.error("One of the %s is damaged, and is not restored: %s", self._title, error.reason)
            return present

    def _begin_table(self) -> dict[str, BucketEntry]:
        self._read_position, self._read_marks = 0, ()
        return {}

    def _apply(self, table: dict[str, BucketEntry], change: BucketEntry | Removed) -> None:
        self._read_position = max(self._read_position, change.revision)
        if change.key == TIMELINE_KEY and isinstance(change, BucketEntry):
            self._read_marks = decode_marks(change)
        if self._is_copied(change.key):
            super()._apply(table, change)

    def _is_copied(self, key: str) -> bool:
        return True

    def _is_continued(self) -> bool:
        copy = self._copy
        shared = find_last_shared_revision(self._read_marks, copy.marks, copy.position)
        return shared is None and self._read_position >= copy.position

    async def _follow_bucket(self) -> None:
        if not self._is_continued():
            await self.check_for_loss()
        async with self._lock:
            if self._is_continued():  # else the replica is behind
                self._copy = _Copy(dict(self.items), self._read_position, self._read_marks, self._copy.loss)
        self.is_compared = True
        if self._clock.monotonic() >= self._next_save_at:
            await self._save()

    async def _check_and_save(self) -> None:
        with suppress(CoordinationError):  # the alarm stays
            if self._copy.loss and await _is_settled(await self.open_bucket(), self._copy.loss):
                await self.settle_loss(is_accepted=True)
        await self._save()

    async def _save(self) -> None:
        if (copy := self._copy) is not self._saved:
            self._next_save_at = self._clock.monotonic() + CHECK_INTERVAL_S
            if await self._file.save(copy):
                self._saved = copy


class ReturningValues(KeptValues):
    """A copy that restores its bucket without a command, because its entries neither admit nor order anything."""

    def data_loss_alarm(self) -> str:
        return ""

    async def _check_and_save(self) -> None:
        if count := self.count_lost():
            with suppress(CoordinationError):  # the next check tries again
                await self.settle_loss(is_accepted=False)
                log.warning("The cluster engine had lost %d %s. They are restored.", count, self._title)
        await self._save()


def _decode_numbers(entry: BucketEntry | None) -> dict[str, int]:
    with suppress(PeerError):
        return decode(entry.value, dict[str, int]) if entry else {}
    return {}


async def _read_restored(bucket: Bucket, marks: Marks) -> dict[str, int]:
    """Return the checksums of the values that another copy of this timeline has restored."""
    settled = _decode_numbers(await bucket.get(SETTLED_KEY))
    return (
        _decode_numbers(await bucket.get(RESTORED_KEY)) if any(mark.id in settled for mark in marks) else {}
    )


def _is_edit(entry: BucketEntry, shared: int, restored: dict[str, int]) -> bool:
    return entry.revision > shared and restored.get(entry.key) != zlib.crc32(entry.value)


async def _is_settled(bucket: Bucket, loss: _Loss) -> bool:
    return _decode_numbers(await bucket.get(SETTLED_KEY)).get(loss.marks[-1].id, -1) >= loss.position


async def _mark_settled(bucket: Bucket, loss: _Loss) -> None:
    def add_marks(entry: BucketEntry | None) -> bytes:
        settled = _decode_numbers(entry)
        settled |= {mark.id: max(loss.position, settled.get(mark.id, 0)) for mark in loss.marks}
        return encode(dict(list(settled.items())[-10 * MAX_MARKS :]))

    await _change_entry(bucket, SETTLED_KEY, add_marks)


async def _change_entry(
    bucket: Bucket, key: str, change: Callable[[BucketEntry | None], bytes | None]
) -> None:
    while True:  # it is repeated only after another node's write
        entry = await bucket.get(key)
        with suppress(Conflict):
            if (value := change(entry)) != (entry.value if entry else None):
                await bucket.write(
                    [BucketWrite(key=key, value=value, revision=entry.revision if entry else 0)]
                )
            return
