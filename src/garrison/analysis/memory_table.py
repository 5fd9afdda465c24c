"""The memory of detection: one bounded table in which each sender has a share. Pure.

    table ─▶ share of each sender ─▶ shelf for each topic ─▶ entries, the least recently written first

Windows, Sigma groups, throttles, first-seen lines, `check_diff` and accumulators all keep their entries here. An entry
stays until it expires. Only a full table drops entries earlier: it cuts the largest shares (max-min fairness). In a
share, old entries of little worth on large shelves go first. So a flood of new keys costs its own sender, and there
mostly the flooded rule. Each cut is recorded for the status. Source: docs/decisions/040-memory-of-detection.md.
"""

from __future__ import annotations

import heapq
import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any, Final

DEFAULT_BYTES: Final = 256 << 20
"""The default of `garrison.detection_memory_mb`."""

WINDOWS: Final = "events"
SIGMA_GROUPS: Final = "sigma_groups"
THROTTLES: Final = "throttles"
FIRST_SEEN: Final = "first_seen"
DIFFERENCES: Final = "differences"
ACCUMULATED: Final = "accumulated"
KINDS: Final = (WINDOWS, SIGMA_GROUPS, THROTTLES, FIRST_SEEN, DIFFERENCES, ACCUMULATED)
"""The kinds of entries, as the label `memory` of `garrison_forgotten_total` spells them."""

STORED: Final = b"stored"
"""The sender of entries that were read from disk without their sender. They pass to the next sender that uses them."""

NEVER: Final = 1e18
"""The expiry of entries that have none."""

ENTRY_BYTES: Final = 380
SHELF_BYTES: Final = 400
SHARE_BYTES: Final = 420
VALUE_BYTES: Final = 48
"""Memory of the objects around the data, measured on CPython 3.11 by `benchmarks/detection_memory.py`."""

MAX_WORTH: Final = 16.0
"""The worth of a count that lacks only its last event. An ordinary entry has the worth 1."""
MIN_AGE: Final = 0.05
"""Added to the spent part of an entry's lifetime, so that a flood within one second still loses by its size."""

CUT_FRACTION: Final = 64
"""A full table frees this fraction of its bound at once, so that it sorts its senders seldom."""
SWEEP_EVERY_S: Final = 10.0
WRITES_PER_SWEEP: Final = 8
"""Expired entries are removed from one share after so many writes, so that no event waits for all shares."""
MAX_SWEPT_BYTES: Final = 1 << 20
"""Expired entries that one write removes. Later writes remove the rest."""
MIN_SHARE_BYTES: Final = 32 << 10
"""The address of a datagram is easy to forge. If senders without an agent hold over half of the table, they cannot push
other shares below this size: the least active of them lose their entries instead, and the status names them."""
MAX_CUTS: Final = 1_000
"""Pairs of sender and topic whose cuts are kept by name; the oldest go first. `forgotten` counts all cuts."""

Topic = tuple[str, bytes, bytes]
"""(kind, subject for operators such as a rule's id, further text that tells topics apart)."""
Key = tuple[Any, ...]
"""A topic, followed by the values that name one entry. They are mostly bytes."""


class Share:
    """The shelves of one sender. `size` is their estimated memory in bytes, and `written_at` the last of `writes`."""

    __slots__ = ("sender", "shelves", "size", "writes", "written_at")

    def __init__(self, sender: bytes) -> None:
        self.sender = sender
        self.shelves: dict[Topic, Shelf] = {}
        self.size = 0
        self.writes = 0
        self.written_at = 0.0

    def activity(self, at: float) -> float:
        """Return a number that is lowest for a sender that wrote little, and long ago."""
        return self.writes / (abs(at - self.written_at) + 1.0)


class Shelf:
    """The entries of one sender and topic, the least recently written first."""

    __slots__ = ("entries", "share", "size", "topic")

    def __init__(self, share: Share, topic: Topic) -> None:
        self.share = share
        self.topic = topic
        self.entries: dict[Entry, None] = {}
        self.size = 0


class Entry:
    """One value of the table. Times are in seconds since 1970."""

    __slots__ = ("expires_at", "key", "shelf", "size", "value", "worth", "written_at")

    def __init__(self, key: Key, shelf: Shelf) -> None:
        self.key = key
        self.shelf = shelf
        self.value: Any = None
        self.size = 0
        self.worth = 1.0
        self.written_at = 0.0
        self.expires_at = 0.0

    def eviction_rank(self, at: float) -> float:
        """Return a number that is lowest for the entry that a full table drops first."""
        age = max(0.0, at - self.written_at) / max(1.0, self.expires_at - self.written_at)
        return -self.shelf.size * (age + MIN_AGE) / self.worth


def worth_of_count(counted: int, needed: int) -> float:
    """Return the worth of an entry that has `counted` of the `needed` earlier events: 1 to `MAX_WORTH`."""
    return MAX_WORTH if counted >= needed else math.pow(MAX_WORTH, counted / needed)


@dataclass(frozen=True, slots=True, kw_only=True)
class Cut:
    """Entries that one sender lost from one topic before they expired. `at` is the last time, in seconds since 1970."""

    sender: bytes
    kind: str
    subject: bytes
    entries: int
    at: float


class MemoryTable:
    """The entries of one analyzer, in at most `max_bytes` of estimated memory.

    Keys do not depend on the sender, so an entry can collect the events of several senders. It then belongs to the one
    with the smaller share. `forgotten` counts the cut entries of each kind.
    """

    def __init__(self, max_bytes: int = DEFAULT_BYTES) -> None:
        self.max_bytes = max_bytes
        self.size = 0
        self.forgotten: dict[str, int] = dict.fromkeys(KINDS, 0)
        self._entries: dict[Key, Entry] = {}
        self._shares: dict[bytes, Share] = {}
        self._cuts: dict[tuple[bytes, str, bytes], Cut] = {}
        self._on_cut: dict[str, Callable[[Key], None]] = {}
        self._unswept: list[Share] = []
        self._swept_at = 0.0
        self._all_swept_at = 0.0
        self._writes = 0

    def __len__(self) -> int:
        return len(self._entries)

    def get(self, key: Key) -> Any:
        """Return the value, or None. It may have expired: the caller compares times itself."""
        entry = self._entries.get(key)
        return None if entry is None else entry.value

    def put(
        self, key: Key, value: Any, sender: bytes, size: int, at: float, expires_at: float, worth: float = 1.0
    ) -> None:
        """Store or renew an entry. `size` is the memory of the value and of the key's values, in bytes.

        `at` is the present time. A full table cuts entries afterwards, which may include this one. Entries of a higher
        `worth` stay longer then.
        """
        entry = self._entries.get(key)
        if entry is not None and not self._should_change_owner(sender, entry.shelf.share):
            del entry.shelf.entries[entry]
        else:
            if entry is not None:
                self._remove(entry)
            entry = self._entries[key] = Entry(key, self._get_or_create_shelf(sender, key[0]))
        entry.shelf.entries[entry] = None
        self._adjust_size(entry.shelf, size + ENTRY_BYTES - entry.size)
        entry.value, entry.size, entry.worth = value, size + ENTRY_BYTES, worth
        entry.written_at, entry.expires_at = at, expires_at
        share = entry.shelf.share
        share.writes += 1
        share.written_at = at
        self._writes += 1
        if self._writes >= WRITES_PER_SWEEP:
            self._writes = 0
            self._sweep_next(at)
        if self.size > self.max_bytes:
            self._make_room(at)

    def remove(self, key: Key) -> None:
        """Remove an entry that is no longer needed, if it exists."""
        entry = self._entries.get(key)
        if entry is not None:
            self._remove(entry)

    def of_kind(self, kind: str) -> Iterator[tuple[bytes, Key]]:
        """Yield sender and key of all entries of a kind, by sender and then oldest first. The table must not change."""
        for share in self._shares.values():
            for shelf in share.shelves.values():
                if shelf.topic[0] == kind:
                    for entry in shelf.entries:
                        yield share.sender, entry.key

    def on_cut(self, kind: str, listener: Callable[[Key], None]) -> None:
        """Call `listener` with the key of each entry of this kind that is cut."""
        self._on_cut[kind] = listener

    def cuts(self) -> list[Cut]:
        """Return the recorded cuts, the latest last."""
        return list(self._cuts.values())

    def _should_change_owner(self, sender: bytes, owner: Share) -> bool:
        if owner.sender == sender:
            return False
        share = self._shares.get(sender)
        return share is None or share.size < owner.size or owner.sender == STORED

    def _get_or_create_shelf(self, sender: bytes, topic: Topic) -> Shelf:
        share = self._shares.get(sender)
        if share is None:
            share = self._shares[sender] = Share(sender)
            share.size = SHARE_BYTES
            self.size += SHARE_BYTES
        shelf = share.shelves.get(topic)
        if shelf is None:
            shelf = share.shelves[topic] = Shelf(share, topic)
            self._adjust_size(shelf, SHELF_BYTES)
        return shelf

    def _adjust_size(self, shelf: Shelf, size: int) -> None:
        shelf.size += size
        shelf.share.size += size
        self.size += size

    def _remove(self, entry: Entry) -> None:
        shelf = entry.shelf
        del self._entries[entry.key]
        del shelf.entries[entry]
        self._adjust_size(shelf, -entry.size)
        if not shelf.entries:
            share = shelf.share
            del share.shelves[shelf.topic]
            self._adjust_size(shelf, -SHELF_BYTES)
            if not share.shelves:
                del self._shares[share.sender]
                self.size -= SHARE_BYTES
                share.size = 0

    # -- expiry

    def _sweep_next(self, at: float) -> None:
        if self._unswept:
            if self._remove_expired(self._unswept[-1], at, MAX_SWEPT_BYTES):
                self._unswept.pop()
        elif abs(at - self._swept_at) >= SWEEP_EVERY_S:
            self._swept_at = at
            self._unswept = list(self._shares.values())

    def _remove_expired(self, share: Share, at: float, wanted_bytes: int) -> bool:
        """Remove expired entries until `wanted_bytes` are free. Return True if they ran out before."""
        expired: list[Entry] = []
        for shelf in share.shelves.values():
            for entry in shelf.entries:
                if entry.expires_at >= at or wanted_bytes <= 0:
                    break
                expired.append(entry)
                wanted_bytes -= entry.size
        for entry in expired:
            self._remove(entry)
        return wanted_bytes > 0

    # -- a full table

    def _make_room(self, at: float) -> None:
        target = self.max_bytes - self.max_bytes // CUT_FRACTION
        if abs(at - self._all_swept_at) >= SWEEP_EVERY_S:
            for share in list(self._shares.values()):
                if not self._remove_expired(share, at, self.size - target):
                    return
            self._all_swept_at = at
            if self.size <= self.max_bytes:
                return
        shares = sorted(self._shares.values(), key=lambda share: -share.size)
        level = _find_size_cap([share.size for share in shares], self.size - target)
        crowd = [share for share in shares if not share.sender.isdigit()] if level < MIN_SHARE_BYTES else []
        if sum([share.size for share in crowd]) <= self.max_bytes // 2:
            self._cut_to_level(shares, level, target, at)
            return
        level = _find_size_cap([share.size for share in crowd], self.size - target)
        self._cut_to_level(crowd, max(level, MIN_SHARE_BYTES), target, at)
        for share in sorted(crowd, key=lambda share: share.activity(at)):
            if self.size <= target:
                break
            self._shrink_share(share, share.size - (self.size - target), at)

    def _cut_to_level(self, shares: list[Share], level: int, target: int, at: float) -> None:
        """Cut `shares`, the largest first, down to `level` until the table has at most `target` bytes."""
        for share in shares:
            if self.size <= target or share.size <= level:
                break
            self._remove_expired(share, at, share.size - level)
            self._shrink_share(share, level, at)

    def _shrink_share(self, share: Share, size: int, at: float) -> None:
        """Drop entries until the share has at most `size`. Each shelf offers its oldest entry."""
        queues = [list(shelf.entries)[::-1] for shelf in share.shelves.values()]
        offers = [(queue[-1].eviction_rank(at), place) for place, queue in enumerate(queues)]
        heapq.heapify(offers)
        lost: dict[Topic, int] = {}
        while offers and share.size > size:
            place = heapq.heappop(offers)[1]
            entry = queues[place].pop()
            topic = entry.shelf.topic
            self._remove(entry)
            if entry.expires_at >= at:
                lost[topic] = lost.get(topic, 0) + 1
            if topic[0] in self._on_cut:
                self._on_cut[topic[0]](entry.key)
            if queues[place]:
                heapq.heappush(offers, (queues[place][-1].eviction_rank(at), place))
        for (kind, subject, _), entries in lost.items():
            self._record_eviction(share.sender, kind, subject, entries, at)

    def _record_eviction(self, sender: bytes, kind: str, subject: bytes, entries: int, at: float) -> None:
        self.forgotten[kind] += entries
        earlier = self._cuts.pop((sender, kind, subject), None)
        entries += earlier.entries if earlier is not None else 0
        self._cuts[sender, kind, subject] = Cut(
            sender=sender, kind=kind, subject=subject, entries=entries, at=at
        )
        if len(self._cuts) > MAX_CUTS:
            del self._cuts[next(iter(self._cuts))]


def _find_size_cap(sizes: list[int], excess: int) -> int:
    """Return the highest level that frees `excess` when all `sizes` above it are cut to it. The largest size is first."""
    total = 0
    for place, size in enumerate(sizes):
        total += size
        level = (total - excess) // (place + 1)
        if place + 1 == len(sizes) or level >= sizes[place + 1]:
            return max(level, 0)
    return 0
