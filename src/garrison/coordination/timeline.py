"""Marks in a bucket that show whether it went back in time, as after a snapshot or with a shortened file.

A bucket that went back gives its revisions a second time, so revisions alone cannot show that. Invariants:

* Each process of the engine gets a random mark into the bucket, before a node writes through it (`mark_start`).
* A node's copy holds all marks up to its position, because a watch delivers them among the other entries.

So a copy has changes that the bucket lost, if the bucket has an unknown mark below the copy's position. That mark is
the fork, and stays there whatever is written later.

    copy     A 2 3 4 5 6          position 6
    bucket   A 2 3 B 5 6 7 8      B came after 3: the bucket lacks the copy's changes 4 to 6

A deletion expires after a week and then looks like a lost change. So the owner of a copy compares the contents before
it raises an alarm. The model is the timeline history of PostgreSQL.
"""

from __future__ import annotations

import hashlib
from contextlib import suppress
from dataclasses import dataclass
from typing import Annotated

from msgspec import Meta

from garrison.coordination.link import TIMELINE_KEY, Bucket, BucketEntry, BucketWrite
from garrison.core.errors import ClusterUnavailable, Conflict, PeerError
from garrison.core.rpc import Count, decode, encode

BUCKETS = frozenset({"agents", "manifest", "security", "identities", "incident_work"}).union(
    ("notifications", "blocks", "drains", "collectors", "indicator_fetches", "search_alerts"),
    ("journal", "histories", "vulnerabilities", "versions", "upgrades"),
)
"""The buckets with marks. Nodes keep copies of them."""

MAX_MARKS = 100
"""Marks that a bucket keeps. After more starts of members, a fork is still found, but its place is a guess."""

MAX_TRIES = 20


@dataclass(frozen=True, slots=True)
class Mark:
    """A point in a bucket's history. `after` is the last revision that the bucket held at that time."""

    id: Annotated[str, Meta(pattern=r"\A[0-9a-f]{32}\Z")]
    after: Count
    is_gap: bool = False
    """True if later revisions than `after` were known to have existed."""


Marks = Annotated[tuple[Mark, ...], Meta(max_length=MAX_MARKS)]


def decode_marks(entry: BucketEntry | None) -> Marks:
    """Return the marks of the entry TIMELINE_KEY, oldest first; none if it is absent or damaged."""
    if entry is not None:
        with suppress(PeerError):
            marks: tuple[Mark, ...] = decode(entry.value, tuple[Mark, ...])
            if marks and not marks[-1].is_gap:  # its writer could not know the revision
                marks = (*marks[:-1], Mark(marks[-1].id, entry.revision - 1))
            return marks[-MAX_MARKS:]
    return ()


def advance_marks(known: Marks, entry: BucketEntry) -> Marks:
    """Return the marks of a watched entry, or `known` if the entry is older, because its replica is behind."""
    marks = decode_marks(entry)
    return known if not marks or marks[-1] in known else marks


def append_mark(entry: BucketEntry | None, mark: Mark) -> bytes:
    """Return the next value of the entry TIMELINE_KEY."""
    return encode((*decode_marks(entry), mark)[-MAX_MARKS:])


def find_fork(marks: Marks, known: Marks, position: int, *, is_same_table: bool) -> Mark | None:
    """Return the mark at which a bucket with `marks` left the history of a copy; None if it continues that copy.

    The copy has the marks `known` and the revisions up to `position`. Without a common mark, the two are compared
    only if `is_same_table`.
    """
    if common := [index for index, mark in enumerate(marks) if mark in known]:
        later = marks[common[-1] + 1 :]
        if (
            later
        ):  # the copy may be on a branch of its own, after a return to an older and then to a newer snapshot
            later += known[known.index(marks[common[-1]]) + 1 :]
        return min(
            (mark for mark in later if mark.after < position), key=lambda mark: mark.after, default=None
        )
    # A copy that has not changed since release 0.4.0 knows no marks.
    earlier = [mark for mark in marks if mark.after < position and (known or mark.is_gap)]
    return earlier[-1] if earlier and is_same_table else None


async def mark_start(bucket: Bucket, process_id: str) -> None:
    """Add the mark of an engine process, unless the bucket has it. Raises `CoordinationError`."""
    mark_id = _make_id(process_id)
    for _ in range(MAX_TRIES):
        entry = await bucket.get(TIMELINE_KEY)
        if any(mark.id == mark_id for mark in decode_marks(entry)):
            return
        end = await bucket.read_end()
        assert end is not None
        if await _try_append(bucket, entry, Mark(mark_id, end.stored, is_gap=end.stored < end.assigned)):
            return
    raise ClusterUnavailable("others kept marking the same table")


async def read_marks(bucket: Bucket, known: Marks, position: int, *, is_same_table: bool) -> Marks:
    """Return the bucket's marks, for `find_fork` with the same arguments. Raises `CoordinationError`.

    A machine that returns with its memory starts no process. So a bucket that ends before `position` gets a mark here.
    """
    for _ in range(MAX_TRIES):
        entry, end = await bucket.get(TIMELINE_KEY), await bucket.read_end()
        marks = decode_marks(entry)
        is_related = is_same_table or not set(marks).isdisjoint(known)
        if end is None or end.stored >= position or not is_related:
            return marks
        if find_fork(marks, known, position, is_same_table=is_same_table) is not None:
            return marks
        mark = Mark(_make_id(f"{marks[-1:]} {end.stored} {position}"), end.stored, is_gap=True)
        await _try_append(bucket, entry, mark)
    raise ClusterUnavailable("others kept marking the same table")


async def _try_append(bucket: Bucket, entry: BucketEntry | None, mark: Mark) -> bool:
    revision = entry.revision if entry else 0
    try:
        await bucket.write([BucketWrite(key=TIMELINE_KEY, value=append_mark(entry, mark), revision=revision)])
    except Conflict:
        return False
    return True


def _make_id(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:32]
