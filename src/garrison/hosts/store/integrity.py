"""Range checksums, and the answers to integrity checks. Pure.

    agent    begin, end, SHA-1 over the row checksums in the order of the keys' bytes
    manager  nothing if it is equal; `no_data` for all rows of the range; `checksum_fail` for a check of each half

Source: docs/protocol/host-states.md 2.2.
"""

from __future__ import annotations

import hashlib
import json
from bisect import bisect_left, bisect_right
from collections.abc import Iterable
from dataclasses import dataclass, field

from garrison.hosts.store.reports import RangeCheck
from garrison.wire.control import PREFIX

MAX_UNANSWERED = 2
"""Times that a range is requested in vain before it is searched."""
MAX_RANGES = 64
"""Remembered requests of one table."""


class OrderedChecksums:
    """The keys of one table of one host in the agent's order, with their row checksums."""

    def __init__(self, rows: Iterable[tuple[bytes, str]]) -> None:
        self.checksums = dict(rows)
        self._keys = sorted(self.checksums)

    def put(self, key: bytes, checksum: str) -> None:
        """Insert or replace a row."""
        if key not in self.checksums:
            self._keys.insert(bisect_left(self._keys, key), key)
        self.checksums[key] = checksum

    def delete(self, key: bytes) -> None:
        """Delete a row that exists."""
        del self.checksums[key], self._keys[bisect_left(self._keys, key)]

    def surplus(self, check: RangeCheck) -> list[bytes]:
        """Return the keys that the agent cannot have, because they are outside its table or between its halves."""
        keys = self._keys
        after = bisect_right(keys, check.end)
        if check.is_global:
            return keys[: bisect_left(keys, check.begin)] + keys[after:]
        return keys[after : bisect_left(keys, check.tail)] if check.tail is not None else []

    def range_checksum(self, begin: bytes, end: bytes) -> tuple[int, str]:
        """Return the number of rows from `begin` to `end`, both included, and their range checksum."""
        keys = self._keys[bisect_left(self._keys, begin) : bisect_right(self._keys, end)]
        joined = "".join(map(self.checksums.__getitem__, keys))
        return len(keys), hashlib.sha1(joined.encode(), usedforsecurity=False).hexdigest()


@dataclass(slots=True)
class TableRepair:
    """The requests for one table that differs from the agent's. `rounds` counts its global checks.

    For some keys an agent sends nothing after `no_data`, but it follows `checksum_fail` down to the single row.
    """

    rounds: int = 0
    _requested: dict[int, int] = field(default_factory=dict)
    _searched_id: int | None = None

    def answer(self, check: RangeCheck, rows: int) -> bytes:
        """Return the control message for a range that differs and has `rows` rows here."""
        self.rounds += check.is_global
        if not rows:
            if len(self._requested) >= MAX_RANGES:
                self._requested.clear()
            place = hash((check.begin, check.end))
            self._requested[place] = self._requested.get(place, 0) + 1
            if self._requested[place] > MAX_UNANSWERED:
                self._searched_id = check.id
        return encode_answer(check, "checksum_fail" if rows or check.id == self._searched_id else "no_data")


def encode_answer(check: RangeCheck, verb: str) -> bytes:
    """Return the control message `no_data` or `checksum_fail` for the range of a check."""
    begin, end = (key.decode("utf-8", "surrogateescape") for key in (check.begin, check.end))
    named = json.dumps(
        {"begin": begin, "end": end, "id": check.id}, ensure_ascii=False, separators=(",", ":")
    )
    return PREFIX + f"{check.component} dbsync {verb} {named}".encode("utf-8", "surrogateescape")
