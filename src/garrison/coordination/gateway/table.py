"""A bucket for restricted nodes: all entries, and the last changes by position. Pure.

    table = GatewayTable(epoch="7f..")
    table.take(change)                       a change from the bucket's watch
    table.page(after="agent.017", ...)       entries by key, a limited number of bytes at a time
    table.since(120, ...)                    the changes after that position; None when they are forgotten

A client reads all pages, and then all changes since the position of the first page. It then has the whole table, even
if the table changed meanwhile.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections import deque
from itertools import islice

from garrison.coordination.link import BucketEntry, Removed

MAX_REMEMBERED = 20_000
"""Changes that a gateway remembers. A client that is further behind reads the whole table again."""


class GatewayTable:
    """The present entries and the last changes. `epoch` distinguishes the tables of two gateways, or of two
    processes."""

    def __init__(self, epoch: str, max_remembered: int = MAX_REMEMBERED) -> None:
        self.epoch = epoch
        self.position = 0
        """The number of all changes."""
        self._entries: dict[str, BucketEntry] = {}
        self._keys: list[str] = []
        self._changes: deque[BucketEntry | Removed] = deque(maxlen=max_remembered)

    def take(self, change: BucketEntry | Removed) -> None:
        """Applies a change of the bucket. A repeated entry is no change."""
        if isinstance(change, BucketEntry):
            known = self._entries.get(change.key)
            if known is None:
                insort(self._keys, change.key)
            elif known.revision == change.revision:
                return
            self._entries[change.key] = change
        elif self._entries.pop(change.key, None) is not None:
            del self._keys[bisect_right(self._keys, change.key) - 1]
        else:
            return
        self._changes.append(change)
        self.position += 1

    def page(self, after: str, max_bytes: int) -> tuple[list[BucketEntry], bool]:
        """Entries whose keys follow `after`, about `max_bytes` of them; True when there are more."""
        place = bisect_right(self._keys, after) if after else 0
        entries, size = [], 0
        while place < len(self._keys) and size < max_bytes:
            entry = self._entries[self._keys[place]]
            entries.append(entry)
            size += len(entry.key) + len(entry.value) + 50
            place += 1
        return entries, place < len(self._keys)

    def since(self, position: int, max_bytes: int) -> list[BucketEntry | Removed] | None:
        """The changes after `position`, about `max_bytes` of them; None when they are forgotten."""
        first = self.position - len(self._changes)
        if not first <= position <= self.position:
            return None
        changes: list[BucketEntry | Removed] = []
        size = 0
        for change in islice(self._changes, position - first, None):
            changes.append(change)
            size += len(change.key) + 50 + (len(change.value) if isinstance(change, BucketEntry) else 0)
            if size >= max_bytes:
                break
        return changes
