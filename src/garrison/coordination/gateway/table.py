"""A gateway's local copy of a bucket, for restricted nodes: all entries, and a numbered log of recent changes. Pure.

    table = GatewayTable(epoch="7f..")
    table.apply_change(change)                       a change from the bucket's watch
    table.get_page("agent.017", ...)       entries by key, a limited number of bytes at a time
    table.get_changes_since(120, ...)                    the changes after that position; None when they are forgotten

A client reads all pages, and then all changes since the position of the first page. It then has the whole table, even
if the table changed meanwhile.
"""

from __future__ import annotations

from bisect import bisect_right, insort
from collections import deque
from itertools import islice

from garrison.coordination.link import BucketEntry, Removed

MAX_RETAINED_CHANGES = 20_000
"""The number of recent changes that a gateway retains per bucket.

A client that is further behind reads the whole bucket again.
"""


class GatewayTable:
    """A gateway's local copy of a bucket, with its recent changes.

    `epoch` distinguishes the copies of different gateways or processes.
    """

    def __init__(self, epoch: str, max_changes: int = MAX_RETAINED_CHANGES) -> None:
        self.epoch = epoch
        self.position = 0
        """The number of changes applied so far, which is the position of the newest change."""
        self._entries: dict[str, BucketEntry] = {}
        self._keys: list[str] = []
        self._changes: deque[BucketEntry | Removed] = deque(maxlen=max_changes)

    def apply_change(self, change: BucketEntry | Removed) -> None:
        """Apply a bucket change to the local copy and add it to the change log.

        An entry whose revision is already known is ignored.
        """
        if isinstance(change, BucketEntry):
            existing = self._entries.get(change.key)
            if existing is None:
                insort(self._keys, change.key)
            elif existing.revision == change.revision:
                return
            self._entries[change.key] = change
        elif self._entries.pop(change.key, None) is not None:
            del self._keys[bisect_right(self._keys, change.key) - 1]
        else:
            return
        self._changes.append(change)
        self.position += 1

    def get_page(self, after_key: str, max_bytes: int) -> tuple[list[BucketEntry], bool]:
        """Return the next page of bucket entries, and True if more entries follow.

        The page starts after the key `after_key` and holds about `max_bytes`.
        """
        index = bisect_right(self._keys, after_key) if after_key else 0
        entries, size = [], 0
        while index < len(self._keys) and size < max_bytes:
            entry = self._entries[self._keys[index]]
            entries.append(entry)
            size += len(entry.key) + len(entry.value) + 50
            index += 1
        return entries, index < len(self._keys)

    def get_changes_since(self, position: int, max_bytes: int) -> list[BucketEntry | Removed] | None:
        """Return the bucket changes that follow `position` in the change log, up to about `max_bytes`.

        Return None if the change log does not cover that position.
        """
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
