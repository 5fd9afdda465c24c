"""A mirror that also lives on the node's disk, and so notices a bucket that went back in time (see `timeline`).

Each key of the bucket is written once and never again after its deletion. Invariants:

* A key whose deletion this node has seen is never an item again. If the bucket shows it, this node deletes it again.
* An entry that the bucket lost is logged, and is no deletion.
* An engine without a common mark is another one, and the node follows it as it is.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Generic, TypeVar

import msgspec

from garrison.coordination.link import TIMELINE_KEY, BucketEntry, ClusterLink, Removed
from garrison.coordination.mirror import Mirror
from garrison.coordination.timeline import Marks, decode_marks, find_fork, read_marks
from garrison.core.clock import Clock
from garrison.core.errors import Refused, StoreError
from garrison.core.files import write_atomic
from garrison.core.tasks import Stop, run_concurrently, run_periodically

log = logging.getLogger(__name__)

T = TypeVar("T")

MAX_DELETED_KEYS = 5000
"""Deletions that a node remembers. An older one is undone if the bucket goes back that far."""

SAVE_RETRY_S = 5.0


class _Copy(msgspec.Struct):
    """The content of the file."""

    entries: dict[str, BucketEntry] = {}
    position: int = 0
    marks: Marks = ()
    deleted: list[str] = []


class KeptMirror(Mirror[T], Generic[T]):
    """The entries of one bucket, with a copy at `path`. `title` names them in the log, as in "issued identities"."""

    def __init__(
        self,
        link: ClusterLink,
        clock: Clock,
        bucket_name: str,
        decode: Callable[[BucketEntry], T],
        on_change: Callable[[], None] = lambda: None,
        *,
        path: Path | None,
        title: str,
    ) -> None:
        super().__init__(link, clock, bucket_name, decode, self._compare_with_copy)
        self._notify, self._path, self._title = on_change, path, title
        self._copy, self._saved, self._save_lock = _Copy(), b"", asyncio.Lock()
        self._read: dict[str, BucketEntry] = {}
        """The entries of the present connection, with its marks."""
        self._read_position = 0

    async def run(self, stop: Stop) -> None:
        """Load the copy, then follow the bucket until `stop` is set."""
        await asyncio.to_thread(self._load)
        saving = run_periodically(self._clock, SAVE_RETRY_S, self._save, stop, name=self._title)
        await run_concurrently(super().run(stop), saving, name=self._title)

    def _begin_table(self) -> dict[str, T]:
        self._read, self._read_position = {}, 0
        return {}

    def _apply(self, table: dict[str, T], change: BucketEntry | Removed) -> None:
        self._read_position = max(self._read_position, change.revision)
        if isinstance(change, BucketEntry):
            self._read[change.key] = change
            if change.key == TIMELINE_KEY or change.key in self._copy.deleted:
                return
        else:
            self._read.pop(change.key, None)
            if change.revision:
                self._remember_deletion(change.key)
        super()._apply(table, change)

    def _remember_deletion(self, key: str) -> None:
        copy = self._copy
        copy.entries.pop(key, None)
        if key not in copy.deleted:
            copy.deleted = [*copy.deleted, key][-MAX_DELETED_KEYS:]

    async def _compare_with_copy(self) -> None:
        self._notify()
        copy, entries = self._copy, dict(self._read)
        marks = decode_marks(entries.pop(TIMELINE_KEY, None))
        missing = [entry for key, entry in copy.entries.items() if key not in entries]
        revived = entries.keys() & set(copy.deleted)
        try:
            if missing or revived:
                entries |= await self._explain_differences(missing, revived)
            copy.entries = {key: entry for key, entry in entries.items() if key not in copy.deleted}
            copy.position, copy.marks = self._read_position, marks
        finally:
            await self._save()

    async def _explain_differences(
        self, missing: list[BucketEntry], revived: set[str]
    ) -> dict[str, BucketEntry]:
        """Sort the missing entries into lost and deleted ones, and return those that the replica lacks only for now."""
        copy, bucket, late = self._copy, await self.open_bucket(), {}
        marks = await read_marks(bucket, copy.marks, copy.position, is_same_table=False)
        fork = find_fork(marks, copy.marks, copy.position, is_same_table=False)
        for entry in () if set(marks).isdisjoint(copy.marks) else missing:
            if await bucket.get(entry.key) is not None:
                late[entry.key] = entry
            elif fork is not None and entry.revision > fork.after:
                log.error(
                    "The cluster engine went back in time, and lost %s of the %s", entry.key, self._title
                )
            else:
                self._remember_deletion(entry.key)
        with suppress(Refused):  # a restricted node only reads
            for key in revived:
                if await bucket.get(key) is not None:
                    await bucket.delete(key)
                    log.error(
                        "The cluster engine brought back %s of the %s: it is deleted again", key, self._title
                    )
        return late

    def _load(self) -> None:
        try:
            if self._path is not None and self._path.exists():
                self._saved = self._path.read_bytes()
                self._copy = msgspec.json.decode(self._saved, type=_Copy)
        except (OSError, ValueError) as error:
            log.warning("%s is unusable, and is read again from the cluster engine: %s", self._path, error)

    async def _save(self) -> None:
        async with self._save_lock:
            if self._path is not None and (text := msgspec.json.encode(self._copy)) != self._saved:
                try:
                    await asyncio.to_thread(write_atomic, self._path, text, 0o600)
                    self._saved = text
                except StoreError as error:
                    log.warning("The copy of the %s is written later: %s", self._title, error)
