"""State that rules keep between events: first-time-seen (FTS) lines, the last logs for `check_diff`, and accumulated
decoder fields. Pure.

All parts keep their entries in a `MemoryTable`. `take_changes` returns the changes for `memory_store`.
Source: docs/protocol/decoding.md 4.12; docs/protocol/rules.md 5.7, 5.8.
"""

from __future__ import annotations

import hashlib
from collections import deque
from collections.abc import Iterable

from garrison.analysis.event import LOCAL_AGENT, Event
from garrison.analysis.memory_table import (
    ACCUMULATED,
    DIFFERENCES,
    FIRST_SEEN,
    IGNORE_PERIODS,
    MAX_WORTH,
    NEVER,
    STORED,
    VALUE_BYTES,
    Key,
    MemoryTable,
    Topic,
)
from garrison.analysis.program import DecoderNode, FirstSeen

MAX_LINE_BYTES = 255
MAX_WHOLE_BYTES = 256
"""Maximum length of a first-seen line including its dynamic fields; MAX_LINE_BYTES applies without them.

Do not change either: stored lines are compared byte for byte.
"""
SIMILAR_BYTES = 14
SIMILAR_LINES = 32
MIN_SIMILAR = 3
"""If this many of the last 32 first-seen lines of `ids` decoders share their first 14 bytes, they count as one, as in
Wazuh 4.x.
"""

MAX_ACCUMULATED_AGE_S = 120
"""Seconds for which fields of an `<accumulate>` decoder are retained for later events."""
MAX_ACCUMULATED_BYTES = 80
"""Maximum length of one accumulated field value, as in Wazuh 4.x."""
_ACCUMULATED = ("dstuser", "srcuser", "dstip", "srcip", "dstport", "srcport", "data")

MAX_DIFFERENCE_BYTES = 65_536
"""Size limit for logs that `check_diff` compares. No agent message is this long."""
FOLDER_BYTES = 12 << 10
"""The disk space taken by the folders of one stored `check_diff` log.

It is counted toward the memory limit for events without an agent. Such events can name any host, and each host gets its
own folders.
"""

DifferenceKey = tuple[bytes, int]
"""Key of a stored `check_diff` log: (host name, rule id)."""
SeenLine = tuple[bytes, bytes]
"""A first-time-seen (FTS) entry: (sender id, first-seen line)."""

_LINES: Topic = (FIRST_SEEN, b"", b"")
_LOGS: Topic = (DIFFERENCES, b"", b"")
_FIELDS: Topic = (ACCUMULATED, b"", b"")


class FirstSeenLines:
    """The first-time-seen (FTS) cache: the combinations of field values that have already occurred, each stored as one
    line.
    """

    def __init__(self, table: MemoryTable) -> None:
        self._table = table
        self._recent: deque[bytes] = deque(maxlen=SIMILAR_LINES)
        self._changes: list[SeenLine] | None = None

    def restore(self, lines: Iterable[SeenLine], timestamp: float) -> None:
        """Load the first-seen lines saved by earlier runs, oldest first, and start tracking changes."""
        for sender, line in lines:
            self._table.put((_LINES, line), 0, sender, VALUE_BYTES + len(line), timestamp, NEVER)
        self._changes = []

    def record_if_first_seen(self, event: Event, node: DecoderNode) -> bool:
        """Record the event's values of the decoder's `fts` fields, and return True if this combination is new."""
        line = self.build_line(event, node)
        return line is not None and self.add(line, event.sender_id(), event.at)

    def build_line(self, event: Event, node: DecoderNode) -> bytes | None:
        """Return the line that stands for the event's values of the decoder's `fts` fields; None without `fts`."""
        if node.first_seen is None or event.decoder is None:
            return None
        line = _build_first_seen_line(event, event.decoder.name, node.first_seen)
        if node.category == "ids" and not self.has_line(line):
            line = self._truncate_if_recent_lines_share_prefix(line)
            if not self.has_line(line):
                self._recent.append(line)
        return line

    def has_line(self, line: bytes) -> bool:
        """Return True if this combination of field values (`line`) is already in the first-time-seen cache."""
        return self._table.get((_LINES, line)) is not None

    def add(self, line: bytes, sender: bytes, timestamp: float, token: int = 0) -> bool:
        """Add a combination of field values (`line`) to the first-time-seen cache, and return True if it is new.

        `line` must not contain a line break. It stays new for the event with this `token`, which may be replayed.
        """
        first_token: int | None = self._table.get((_LINES, line))
        is_new = first_token is None
        if is_new and self._changes is not None:
            self._changes.append((sender, line))
        stored_token = token if first_token is None else first_token
        self._table.put((_LINES, line), stored_token, sender, VALUE_BYTES + len(line), timestamp, NEVER)
        return is_new or (token != 0 and token == first_token)

    def _truncate_if_recent_lines_share_prefix(self, line: bytes) -> bytes:
        """Shorten a first-time-seen line to its prefix if at least three recent lines start the same way; otherwise
        return it unchanged.

        Similar IDS events then share one cache entry.
        """
        beginning = line[: SIMILAR_BYTES + 1]
        if len(beginning) <= SIMILAR_BYTES:
            return line
        alike = sum(recent.startswith(beginning) for recent in self._recent)
        if alike >= MIN_SIMILAR:
            return line[:SIMILAR_BYTES]
        return line

    def take_changes(self) -> list[SeenLine]:
        """Return and clear the (sender, line) pairs that were added to the first-time-seen cache since `restore` or the
        previous call.
        """
        changes, self._changes = self._changes or [], []
        return changes

    def all_lines(self) -> list[SeenLine]:
        """Return all stored (sender, line) pairs, oldest first within each sender."""
        return [(sender, key[1]) for sender, key in self._table.iter_keys_of_kind(FIRST_SEEN)]


def _build_first_seen_line(event: Event, decoder: bytes, fts_fields: FirstSeen) -> bytes:
    static = event.static

    def value_if_selected(field_name: str, value: bytes | None) -> bytes:
        return (value or b"") if field_name in fts_fields.words else b""

    parts = [
        decoder,
        *(
            value_if_selected(field_name, static.get(field_name))
            for field_name in ("id", "dstuser", "srcuser", "srcip", "dstip", "data")
        ),
        value_if_selected("system_name", static.get("system_name")),
        value_if_selected("location", event.location),
    ]
    line = b" ".join(parts)[:MAX_LINE_BYTES]
    for name in fts_fields.dynamic:
        value = event.by_name.get(name.lower())
        if value is not None:
            line = (line + b" " + value)[:MAX_WHOLE_BYTES]
    if b"\n" in line:  # the store writes one line for each
        return line.replace(b"\n", b" ") + b" #" + hashlib.blake2b(line, digest_size=16).hexdigest().encode()
    return line


class Differences:
    """Stores the most recent log for each rule and host, so that `<check_diff>` rules can detect a change."""

    def __init__(self, table: MemoryTable) -> None:
        self._table = table
        self._changes: dict[DifferenceKey, bytes | None] | None = None

    def restore(self, logs: Iterable[tuple[DifferenceKey, bytes]], timestamp: float) -> None:
        """Load the `check_diff` logs saved by earlier runs, and start tracking changes."""
        self._changes = {}
        self._table.set_eviction_listener(DIFFERENCES, self._record_eviction)
        for (host, rule_id), log in logs:
            self._table.put(
                (_LOGS, host, rule_id), log, STORED, _diff_entry_size(host, log), timestamp, NEVER
            )

    def store_log_and_get_previous_if_changed(self, event: Event, rule_id: int) -> bytes | None:
        """Store the event's log for this rule and host, and return the previous log if it differs.

        Return None for a first, unchanged or oversized log.
        """
        if event.size >= MAX_DIFFERENCE_BYTES:
            return None
        key = (_LOGS, event.hostname, rule_id)
        before: bytes | None = self._table.get(key)
        if before != event.log and self._changes is not None:
            self._changes[event.hostname, rule_id] = event.log
        size = _diff_entry_size(event.hostname, event.log) + (
            FOLDER_BYTES if event.agent_id == LOCAL_AGENT else 0
        )
        self._table.put(key, event.log, event.sender_id(), size, event.at, NEVER)
        return None if before == event.log else before

    def _record_eviction(self, key: Key) -> None:
        if self._changes is not None:
            self._changes[key[1], key[2]] = None

    def take_changes(self) -> dict[DifferenceKey, bytes | None]:
        """Return and clear the `check_diff` logs that changed since `restore` or the previous call.

        The result maps (host, rule id) to the new log, or to None if the entry was evicted.
        """
        changes, self._changes = self._changes or {}, {}
        return changes


def _diff_entry_size(host: bytes, log: bytes) -> int:
    return 3 * VALUE_BYTES + len(host) + len(log)


class Accumulator:
    """Collects fields of events that share host, decoder and id, for example the lines of one mail."""

    def __init__(self, table: MemoryTable) -> None:
        self._table = table

    def merge_fields_from_related_events(self, event: Event) -> None:
        """Fill the event's empty fields from earlier events with the same host, decoder and id, and store its new
        fields for later events.
        """
        identity = event.static.get("id")
        if event.decoder is None or identity is None:
            return
        names_bytes = len(event.hostname) + len(event.decoder.name) + len(identity)
        if names_bytes + 2 >= 256:
            return
        key = (_FIELDS, event.hostname, event.decoder.name, identity)
        earlier: tuple[float, dict[str, bytes]] | None = self._table.get(key)
        stored_at, stored_fields = earlier or (event.read_at, {})
        if event.read_at - stored_at > MAX_ACCUMULATED_AGE_S:
            stored_fields = {}
        for name in _ACCUMULATED:
            value = event.static.get(name)
            if not value and name in stored_fields:
                event.static[name] = stored_fields[name]
            elif value and name not in stored_fields and len(value) <= MAX_ACCUMULATED_BYTES:
                stored_fields[name] = value
        size = names_bytes + VALUE_BYTES * (8 + len(stored_fields)) + sum(map(len, stored_fields.values()))
        self._table.put(
            key,
            (event.read_at, stored_fields),
            event.sender_id(),
            size,
            event.at,
            event.at + MAX_ACCUMULATED_AGE_S,
        )


class IgnorePeriods:
    """The periods in which rules with `ignore` raise no further alert.

    A key names the rule, and the sender if each sender has its own periods. It changes with the rule's text.
    """

    def __init__(self, table: MemoryTable) -> None:
        self._table = table

    def find_start(self, key: Key, period_s: int, timestamp: float, token: int = 0) -> int | None:
        """Return the second at which the running period began; None if none runs, or the event `token` began it."""
        period: tuple[int, int] | None = self._table.get(key)
        if period is None or abs(int(timestamp) - period[0]) >= period_s:  # the clock may have gone back
            return None
        return None if token != 0 and token == period[1] else period[0]

    def start(
        self, key: Key, period_s: int, sender: bytes, timestamp: float, token: int = 0, age_s: float = 0.0
    ) -> None:
        """Begin a period at `timestamp`, which lies `age_s` in the past."""
        value, now = (int(timestamp), token), timestamp + age_s
        self._table.put(key, value, sender, 4 * VALUE_BYTES, now, now + period_s + 1, MAX_WORTH)


def make_ignore_key(rule_id: int, checksum: int, sender: bytes = b"") -> Key:
    """Return the key of a rule's `ignore` period. `checksum` is that of the rule's text."""
    return (IGNORE_PERIODS, b"rule %d" % rule_id, b""), sender, checksum
