"""Memory of the analysis besides earlier events: first-seen lines, last logs of `check_diff`, accumulated fields.
Pure.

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
"""Length of a first-seen line without and with dynamic fields. Fixed: the lines on disk are compared byte for byte."""
SIMILAR_BYTES = 14
SIMILAR_LINES = 32
MIN_SIMILAR = 3
"""As in 4.x: of the last 32 lines of an `ids` decoder, 3 with the same 14 bytes count as one kind."""

ACCUMULATE_S = 120
"""Age of accumulated fields."""
MAX_ACCUMULATED_BYTES = 80
"""Length of one accumulated field, as in 4.x."""
_ACCUMULATED = ("dstuser", "srcuser", "dstip", "srcip", "dstport", "srcport", "data")

MAX_DIFFERENCE_BYTES = 65_536
"""Longer logs are not compared. No agent's message is so long."""
FOLDER_BYTES = 12 << 10
"""Disk space of one stored log with its folders. A log's header can name any host, so such entries weigh this much."""

DifferenceKey = tuple[bytes, int]
"""(host name, rule id)."""
SeenLine = tuple[bytes, bytes]
"""(sender, first-seen line)."""

_LINES: Topic = (FIRST_SEEN, b"", b"")
_LOGS: Topic = (DIFFERENCES, b"", b"")
_FIELDS: Topic = (ACCUMULATED, b"", b"")


class FirstSeenLines:
    """Combinations of field values that were seen before."""

    def __init__(self, table: MemoryTable) -> None:
        self._table = table
        self._recent: deque[bytes] = deque(maxlen=SIMILAR_LINES)
        self._changes: list[SeenLine] | None = None

    def restore(self, lines: Iterable[SeenLine], at: float) -> None:
        """Add the lines of former runs, oldest first, and collect changes from now on."""
        for sender, line in lines:
            self._table.put((_LINES, line), True, sender, VALUE_BYTES + len(line), at, NEVER)
        self._changes = []

    def is_first(self, event: Event, node: DecoderNode) -> bool:
        """Return True the first time that the decoder's `fts` fields have these values together."""
        if node.first_seen is None or event.decoder is None:
            return False
        line = _first_seen_line(event, event.decoder.name, node.first_seen)
        if node.category == "ids" and not self.knows(line):
            line = self._collapse_similar(line)
            if not self.knows(line):
                self._recent.append(line)
        return self.add(line, event.sender(), event.at)

    def knows(self, line: bytes) -> bool:
        """Return True if the line was added before."""
        return self._table.get((_LINES, line)) is not None

    def add(self, line: bytes, sender: bytes, at: float) -> bool:
        """Remember a line, which must hold no line break. Return True if it is new."""
        is_new = not self.knows(line)
        if is_new and self._changes is not None:
            self._changes.append((sender, line))
        self._table.put((_LINES, line), True, sender, VALUE_BYTES + len(line), at, NEVER)
        return is_new

    def _collapse_similar(self, line: bytes) -> bytes:
        """Return `line`, or only its beginning if three recent lines begin alike: their kind is then known."""
        beginning = line[: SIMILAR_BYTES + 1]
        if len(beginning) <= SIMILAR_BYTES:
            return line
        alike = sum(recent.startswith(beginning) for recent in self._recent)
        if alike >= MIN_SIMILAR:
            return line[:SIMILAR_BYTES]
        return line

    def take_changes(self) -> list[SeenLine]:
        """Return the lines added since `restore` or the last call, without line ends."""
        changes, self._changes = self._changes or [], []
        return changes

    def all_lines(self) -> list[SeenLine]:
        """Return all known lines; those of each sender stand oldest first."""
        return [(sender, key[1]) for sender, key in self._table.of_kind(FIRST_SEEN)]


def _first_seen_line(event: Event, decoder: bytes, first: FirstSeen) -> bytes:
    static = event.static

    def listed(word: str, value: bytes | None) -> bytes:
        return (value or b"") if word in first.words else b""

    parts = [
        decoder,
        *(listed(word, static.get(word)) for word in ("id", "dstuser", "srcuser", "srcip", "dstip", "data")),
        listed("system_name", static.get("system_name")),
        listed("location", event.location),
    ]
    line = b" ".join(parts)[:MAX_LINE_BYTES]
    for name in first.dynamic:
        value = event.by_name.get(name.lower())
        if value is not None:
            line = (line + b" " + value)[:MAX_WHOLE_BYTES]
    if b"\n" in line:  # the store writes one line for each
        return line.replace(b"\n", b" ") + b" #" + hashlib.blake2b(line, digest_size=16).hexdigest().encode()
    return line


class Differences:
    """The last log of each rule and host, for `check_diff`."""

    def __init__(self, table: MemoryTable) -> None:
        self._table = table
        self._changes: dict[DifferenceKey, bytes | None] | None = None

    def restore(self, logs: Iterable[tuple[DifferenceKey, bytes]], at: float) -> None:
        """Add the logs of former runs, and collect changes from now on."""
        self._changes = {}
        self._table.on_cut(DIFFERENCES, self._record_eviction)
        for (host, rule_id), log in logs:
            self._table.put((_LOGS, host, rule_id), log, STORED, _difference_size(host, log), at, NEVER)

    def differs(self, event: Event, rule_id: int) -> bytes | None:
        """Return the previous log if this one differs; None for the first log, an equal one, and one that is too long."""
        if event.size >= MAX_DIFFERENCE_BYTES:
            return None
        key = (_LOGS, event.hostname, rule_id)
        before: bytes | None = self._table.get(key)
        if before != event.log and self._changes is not None:
            self._changes[event.hostname, rule_id] = event.log
        size = _difference_size(event.hostname, event.log) + (
            FOLDER_BYTES if event.agent_id == LOCAL_AGENT else 0
        )
        self._table.put(key, event.log, event.sender(), size, event.at, NEVER)
        return None if before == event.log else before

    def _record_eviction(self, key: Key) -> None:
        if self._changes is not None:
            self._changes[key[1], key[2]] = None

    def take_changes(self) -> dict[DifferenceKey, bytes | None]:
        """Return the changes since `restore` or the last call: the new log of each key, None if the key was cut."""
        changes, self._changes = self._changes or {}, {}
        return changes


def _difference_size(host: bytes, log: bytes) -> int:
    return 3 * VALUE_BYTES + len(host) + len(log)


class Accumulator:
    """Collects fields of events that share host, decoder and id, for example the lines of one mail."""

    def __init__(self, table: MemoryTable) -> None:
        self._table = table

    def accumulate(self, event: Event) -> None:
        """Fill the event's empty fields from earlier events, and remember its new ones."""
        identity = event.static.get("id")
        if event.decoder is None or identity is None:
            return
        names_bytes = len(event.hostname) + len(event.decoder.name) + len(identity)
        if names_bytes + 2 >= 256:
            return
        key = (_FIELDS, event.hostname, event.decoder.name, identity)
        earlier: tuple[float, dict[str, bytes]] | None = self._table.get(key)
        at, kept = earlier or (event.at, {})
        if event.at - at > ACCUMULATE_S:
            kept = {}
        for name in _ACCUMULATED:
            value = event.static.get(name)
            if not value and name in kept:
                event.static[name] = kept[name]
            elif value and name not in kept and len(value) <= MAX_ACCUMULATED_BYTES:
                kept[name] = value
        size = names_bytes + VALUE_BYTES * (8 + len(kept)) + sum(map(len, kept.values()))
        self._table.put(key, (event.at, kept), event.sender(), size, event.at, event.at + ACCUMULATE_S)
