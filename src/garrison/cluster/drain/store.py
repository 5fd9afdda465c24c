"""Stores the drain marks of all nodes. A mark stays until an operator removes it.

    bucket `drains`, key: the node's name, value {"at": seconds since 1970, "forced": false}

Each node keeps a copy of its own mark in a file. A drained node that starts without the engine therefore stays closed.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from garrison.coordination.link import BucketEntry, CaughtUp, ClusterLink
from garrison.coordination.records import decode_record, encode_record
from garrison.core.clock import Clock
from garrison.core.errors import PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.core.log import printable
from garrison.core.tasks import Stop, follow

log = logging.getLogger(__name__)

BUCKET = "drains"


@dataclass(frozen=True, slots=True, kw_only=True)
class DrainMark:
    """A node is drained since `at`, seconds since 1970. `forced` is True when the other nodes had no room for its
    agents."""

    at: float
    forced: bool = False


def encode_mark(mark: DrainMark) -> bytes:
    """Return the value of the entry."""
    return encode_record(mark)


def decode_mark(text: bytes) -> DrainMark:
    """Return the mark; `PeerError` for anything else. Unknown members are ignored."""
    return decode_record(text, DrainMark)


class DrainMarks:
    """The marks of all nodes, as this node knows them."""

    def __init__(self, link: ClusterLink, clock: Clock, copy: Path) -> None:
        """`copy` is the file with this node's own mark."""
        self._link = link
        self._clock = clock
        self._copy = copy
        self._marks: dict[str, DrainMark] = {}
        self._listeners: list[Callable[[], None]] = []
        self.settled = asyncio.Event()
        """Set when the engine has sent all marks."""

    def all(self) -> Mapping[str, DrainMark]:
        """Return node -> mark."""
        return self._marks

    def own(self) -> DrainMark | None:
        """Return this node's mark."""
        return self._marks.get(self._link.node_name)

    def on_change(self, listener: Callable[[], None]) -> None:
        """Call `listener` after each change of a mark."""
        self._listeners.append(listener)

    async def mark(self, node: str, mark: DrainMark) -> None:
        """Mark the node as drained, for all nodes."""
        bucket = await self._link.bucket(BUCKET)
        await bucket.put(node, encode_mark(mark))
        self._set_mark(node, mark)

    async def unmark(self, node: str) -> bool:
        """Remove the node's mark; return True when it had one."""
        bucket = await self._link.bucket(BUCKET)
        was = await bucket.get(node) is not None
        if was:
            await bucket.delete(node)
        self._set_mark(node, None)
        return was

    async def run(self, stop: Stop) -> None:
        """Follow the marks until `stop`, beginning with the copy on the disk."""
        self._load_copy()
        await follow(self._clock, self._watch_table, stop, name="drained nodes")

    async def _watch_table(self, stop: Stop) -> None:
        bucket = await self._link.bucket(BUCKET)
        seen: set[str] = set()
        async for change in bucket.watch(stop):
            if isinstance(change, CaughtUp):
                self._drop_all_but(seen)
                self.settled.set()
            elif isinstance(change, BucketEntry):
                seen.add(change.key)
                self._apply_entry(change)
            else:
                seen.discard(change.key)
                self._set_mark(change.key, None)

    def _drop_all_but(self, seen: set[str]) -> None:
        for node in [node for node in self._marks if node not in seen]:
            self._set_mark(node, None)

    def _apply_entry(self, entry: BucketEntry) -> None:
        try:
            self._set_mark(entry.key, decode_mark(entry.value))
        except PeerError as error:
            log.warning("Drain mark of %s ignored: %s", printable(entry.key), error.reason)

    def _set_mark(self, node: str, mark: DrainMark | None) -> None:
        if self._marks.get(node) == mark:
            return
        if mark is None:
            del self._marks[node]
        else:
            self._marks[node] = mark
        if node == self._link.node_name:
            self._write_copy(mark)
        for listener in self._listeners:
            listener()

    def _load_copy(self) -> None:
        try:
            mark = decode_mark(self._copy.read_bytes())
        except FileNotFoundError:
            return
        except (OSError, PeerError) as error:
            log.warning("%s cannot be read and is ignored: %s", self._copy, error)
            return
        self._set_mark(self._link.node_name, mark)

    def _write_copy(self, mark: DrainMark | None) -> None:
        try:
            if mark is None:
                self._copy.unlink(missing_ok=True)
            else:
                write_atomic(self._copy, encode_mark(mark))
        except (OSError, StoreError) as error:
            log.error("%s cannot be written: started without the engine, this node would not know whether "
                      "it is drained: %s", self._copy, error)  # fmt: skip
