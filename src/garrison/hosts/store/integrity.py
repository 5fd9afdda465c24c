"""Computes range checksums, and builds the responses to the integrity checks of agents. Pure.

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
"""Number of unanswered `no_data` requests for a range, after which `checksum_fail` is sent to narrow the range down."""
MAX_RANGES = 64
"""Maximum number of requested key ranges that are remembered for one table."""


class OrderedChecksums:
    """The keys of one table of one host in the agent's order, with their row checksums."""

    def __init__(self, rows: Iterable[tuple[bytes, str]]) -> None:
        self.checksums = dict(rows)
        self._keys = sorted(self.checksums)

    def put(self, key: bytes, checksum: str) -> None:
        """Insert or replace the checksum of the row with this key."""
        if key not in self.checksums:
            self._keys.insert(bisect_left(self._keys, key), key)
        self.checksums[key] = checksum

    def delete(self, key: bytes) -> None:
        """Delete the row key and its checksum. The key must exist."""
        del self.checksums[key], self._keys[bisect_left(self._keys, key)]

    def find_keys_missing_on_agent(self, integrity_check: RangeCheck) -> list[bytes]:
        """Return the stored row keys that the agent no longer has, according to an integrity check.

        For a global check, these are the keys outside its range. For a split range, they are the keys between the two
        halves.
        """
        keys = self._keys
        after = bisect_right(keys, integrity_check.end)
        if integrity_check.is_global:
            return keys[: bisect_left(keys, integrity_check.begin)] + keys[after:]
        return (
            keys[after : bisect_left(keys, integrity_check.tail)] if integrity_check.tail is not None else []
        )

    def range_checksum(self, begin: bytes, end: bytes) -> tuple[int, str]:
        """Return the number of rows from `begin` to `end`, both included, and their range checksum."""
        keys = self._keys[bisect_left(self._keys, begin) : bisect_right(self._keys, end)]
        joined = "".join(map(self.checksums.__getitem__, keys))
        return len(keys), hashlib.sha1(joined.encode(), usedforsecurity=False).hexdigest()


@dataclass(slots=True)
class TableRepair:
    """Tracks the resynchronization of one table that differs from the agent's.

    `rounds` counts its global integrity checks.

    For some keys an agent sends nothing after `no_data`, but it follows `checksum_fail` down to the single row.
    """

    rounds: int = 0
    _requested: dict[int, int] = field(default_factory=dict)
    _searched_id: int | None = None

    def build_failed_check_response(self, integrity_check: RangeCheck, row_count: int) -> bytes:
        """Return the `checksum_fail` or `no_data` message for a failed integrity check.

        `row_count` is the number of stored rows in the checked key range.
        """
        self.rounds += integrity_check.is_global
        if not row_count:
            if len(self._requested) >= MAX_RANGES:
                self._requested.clear()
            place = hash((integrity_check.begin, integrity_check.end))
            self._requested[place] = self._requested.get(place, 0) + 1
            if self._requested[place] > MAX_UNANSWERED:
                self._searched_id = integrity_check.id
        return encode_integrity_check_response(
            integrity_check,
            "checksum_fail" if row_count or integrity_check.id == self._searched_id else "no_data",
        )


def encode_integrity_check_response(integrity_check: RangeCheck, response_type: str) -> bytes:
    """Encode the response to an agent's integrity check as a control message.

    `response_type` is `no_data` or `checksum_fail`.
    """
    begin, end = (
        key.decode("utf-8", "surrogateescape") for key in (integrity_check.begin, integrity_check.end)
    )
    named = json.dumps(
        {"begin": begin, "end": end, "id": integrity_check.id}, ensure_ascii=False, separators=(",", ":")
    )
    return PREFIX + f"{integrity_check.component} dbsync {response_type} {named}".encode(
        "utf-8", "surrogateescape"
    )
