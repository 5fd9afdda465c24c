"""Stores which nodes are drained (closed to agents).

Each drained node has a record, its drain mark, until an operator removes it.

    bucket `drains`, key: the node's name, value {"at": seconds since 1970, "forced": false}

Each node keeps a copy of its own mark in a file. A drained node that starts without the engine therefore stays closed.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path

from garrison.coordination.kept_mirror import CHECK_INTERVAL_S
from garrison.coordination.link import ClusterLink
from garrison.coordination.mirror import Mirror
from garrison.coordination.records import decode_record, encode_record
from garrison.core.clock import Clock
from garrison.core.errors import PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.core.tasks import Stop, run_concurrently, run_periodically

log = logging.getLogger(__name__)

BUCKET = "drains"


@dataclass(frozen=True, slots=True, kw_only=True)
class DrainMark:
    """The record that a node is drained, since the Unix time `at`.

    `forced` is True if the operator overrode the check that other nodes have room.
    """

    at: float
    forced: bool = False


def encode_mark(mark: DrainMark) -> bytes:
    """Encode a drain mark, the record that a node is drained, as JSON for the key-value bucket."""
    return encode_record(mark)


def decode_mark(text: bytes) -> DrainMark:
    """Decode a stored drain mark, ignoring unknown fields. Raises `PeerError` if it is invalid."""
    return decode_record(text, DrainMark)


class DrainMarks:
    """Tracks which nodes are drained, as a local copy of the `drains` NATS key-value bucket."""

    def __init__(self, link: ClusterLink, clock: Clock, local_mark_path: Path) -> None:
        """Start without marks. `local_mark_path` is the file that persists this node's own drain mark."""
        self._link, self._clock = link, clock
        self._is_unsaved = False
        self._local_mark_path = local_mark_path
        self._marks: dict[str, DrainMark] = {}
        self._listeners: list[Callable[[], None]] = []
        self._mirror = Mirror(link, clock, BUCKET, lambda entry: decode_mark(entry.value), self._adopt_marks)
        self.settled = self._mirror.caught_up
        """Set once all stored drain marks have been received from the cluster engine."""

    def get_marks_by_node(self) -> Mapping[str, DrainMark]:
        """Return the drain mark of each drained node, by node name."""
        return self._marks

    def get_local_mark(self) -> DrainMark | None:
        """Return this node's drain mark, or None if it is not drained."""
        return self._marks.get(self._link.node_name)

    def on_change(self, listener: Callable[[], None]) -> None:
        """Register a listener that is called whenever a node's drain mark changes."""
        self._listeners.append(listener)

    async def mark_drained(self, node: str, mark: DrainMark) -> None:
        """Store a node's drain mark in the NATS key-value bucket, so that the whole cluster sees that node as drained."""
        await (await self._mirror.open_bucket()).put(node, encode_mark(mark))
        self._mirror.items[node] = mark
        self._adopt_marks()

    async def unmark_drained(self, node: str) -> bool:
        """Remove a node's drain mark for the whole cluster; return True if it had one."""
        bucket = await self._mirror.open_bucket()
        was_marked = await bucket.get(node) is not None
        if was_marked:
            await bucket.delete(node)
        self._mirror.items.pop(node, None)
        self._adopt_marks()
        return was_marked

    async def run(self, stop: Stop) -> None:
        """Load this node's drain mark from disk, then watch the bucket of drain marks until `stop` is set."""
        self._load_local_mark()
        saving = run_periodically(self._clock, CHECK_INTERVAL_S, self._repeat_failed_save, stop, name=BUCKET)
        await run_concurrently(self._mirror.run(stop), saving, name=BUCKET)

    async def _repeat_failed_save(self) -> None:
        if self._is_unsaved:
            self._save_local_mark(self.get_local_mark())

    def _adopt_marks(self) -> None:
        former, self._marks = self._marks, dict(self._mirror.items)
        if former.get(self._link.node_name) != self.get_local_mark():
            self._save_local_mark(self.get_local_mark())
        if former != self._marks:
            for listener in self._listeners:
                listener()

    def _load_local_mark(self) -> None:
        try:
            mark = decode_mark(self._local_mark_path.read_bytes())
        except FileNotFoundError:
            return
        except (OSError, PeerError) as error:
            # Only a drained node has this file.
            log.warning("%s cannot be read, so this node counts as drained: %s", self._local_mark_path, error)
            mark = DrainMark(at=0.0)
        self._mirror.items[self._link.node_name] = mark
        self._adopt_marks()

    def _save_local_mark(self, mark: DrainMark | None) -> None:
        try:
            if mark is None:
                self._local_mark_path.unlink(missing_ok=True)
            else:
                write_atomic(self._local_mark_path, encode_mark(mark))
            self._is_unsaved = False
        except (OSError, StoreError) as error:
            if not self._is_unsaved:
                log.error(
                    "This node's drain mark cannot be written yet; a start without the engine needs it: %s",
                    error,
                )
            self._is_unsaved = True
