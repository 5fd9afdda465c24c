"""Live alerts on the way to listeners at any node: messages and bounded buffers. Pure.

    analyzer ──▶ BatchCollector ──AlertBatch──▶ other nodes ──▶ ListenerBuffer (one for each listener)

Each process numbers its alerts. A batch has room for a limited number; the others are omitted, severe ones last. The
numbers show each listener how many alerts it missed, also after a lost batch.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from functools import cached_property
from typing import Annotated, Any

import msgspec
from msgspec import Meta, Struct

from garrison.core.errors import PeerError
from garrison.history.search.lines import parse_alert_line, truncate_line

BATCH_EVERY_S = 0.25
MAX_IN_BATCH = 250
"""Alerts of one batch. A live view omits the others."""
MAX_SEVERE = 100
"""Extra places for alerts of SEVERE_LEVEL and above."""
SEVERE_LEVEL = 12
MAX_BATCH_BYTES = 256 << 10
"""Bytes of one batch, so that a node sends at most a megabyte per second."""
MAX_WAITING = 2_000
"""Alerts that wait for one listener."""
MAX_WAITING_BYTES = 4 << 20
"""Size of the alerts that wait for one listener."""

INTEREST_EVERY_S = 5.0
"""Nodes with listeners repeat their request this often."""
INTEREST_TTL_S = 15.0
"""A request expires after this time."""


class ListenRequest(Struct, frozen=True, forbid_unknown_fields=True):
    """Requests alerts of at least `min_level` for the listeners at `node`; None ends the request."""

    node: Annotated[str, Meta(min_length=1, max_length=128)]
    min_level: Annotated[int, Meta(ge=0, le=99)] | None = msgspec.field(name="least_level")


class AlertBatch(Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """`count` alerts, numbered from `first` by their process. `lines` holds those that had room."""

    first: Annotated[int, Meta(ge=0)]
    count: Annotated[int, Meta(ge=0)]
    lines: Annotated[tuple[bytes, ...], Meta(max_length=MAX_IN_BATCH + MAX_SEVERE)]


_encode = msgspec.msgpack.Encoder().encode
_decode_interest = msgspec.msgpack.Decoder(ListenRequest).decode
_decode_batch = msgspec.msgpack.Decoder(AlertBatch).decode


def encode_live(message: ListenRequest | AlertBatch) -> bytes:
    """Return the encoded message."""
    return _encode(message)


def decode_interest(data: bytes) -> ListenRequest:
    """Return the decoded request; raises `PeerError` for anything else."""
    try:
        return _decode_interest(data)
    except (msgspec.MsgspecError, ValueError) as error:
        raise PeerError("not a request for live alerts") from error


def decode_batch(data: bytes) -> AlertBatch:
    """Return the decoded batch; raises `PeerError` for anything else."""
    try:
        return _decode_batch(data)
    except (msgspec.MsgspecError, ValueError) as error:
        raise PeerError("not a batch of alerts") from error


class BatchCollector:
    """Collects the alerts of the next batch."""

    def __init__(self) -> None:
        self._first = 0
        self._count = 0
        self._lines: list[bytes] = []
        self._bytes = 0

    def add(self, level: int, line: bytes) -> None:
        """Add an alert; when the batch is full, only count it."""
        self._count += 1
        limit = MAX_IN_BATCH + (MAX_SEVERE if level >= SEVERE_LEVEL else 0)
        if len(self._lines) < limit and self._bytes < MAX_BATCH_BYTES:
            self._lines.append(line)
            self._bytes += len(line)

    def take(self) -> AlertBatch | None:
        """Return the batch and start a new one; None without alerts."""
        if not self._count:
            return None
        lines = tuple(truncate_line(line.rstrip()) for line in self._lines)
        batch = AlertBatch(self._first, self._count, lines)
        self._first += self._count
        self._count, self._lines, self._bytes = 0, [], 0
        return batch


class LiveAlert:
    """One alert for all listeners of a node; they share the decoded object."""

    def __init__(self, node: str, number: int, line: bytes) -> None:
        self.node = node
        self.number = number
        self.line = line

    @cached_property
    def alert(self) -> dict[str, Any]:
        """Return the alert's object; empty if the line has none."""
        return parse_alert_line(self.line) or {}

    @cached_property
    def lowered(self) -> str:
        """Return the line in lower case, as `match` needs it."""
        return self.line.decode("utf-8", "surrogateescape").lower()


def alerts_of(node: str, batch: AlertBatch) -> list[LiveAlert]:
    """Return the alerts of a batch that contain their lines."""
    return [LiveAlert(node, number, line) for number, line in enumerate(batch.lines, batch.first)]


class ListenerBuffer:
    """The alerts that wait for one listener."""

    def __init__(self) -> None:
        self._waiting: deque[LiveAlert] = deque()
        self._bytes = 0
        self._next: dict[str, int] = {}
        self._missed = 0

    def take(self, node: str, batch: AlertBatch, alerts: Sequence[LiveAlert]) -> None:
        """Add the `alerts` of a batch that this listener may want. Alerts without room count as missed."""
        lost = max(0, batch.first - self._next.get(node, batch.first))
        lost += max(0, batch.count - len(batch.lines))
        self._next[node] = batch.first + batch.count
        self._missed += lost
        for alert in alerts:
            if len(self._waiting) >= MAX_WAITING or self._bytes >= MAX_WAITING_BYTES:
                self._missed += 1
            else:
                self._waiting.append(alert)
                self._bytes += len(alert.line)

    def next(self) -> LiveAlert | None:
        """Remove and return the oldest alert; None without one."""
        if not self._waiting:
            return None
        alert = self._waiting.popleft()
        self._bytes -= len(alert.line)
        return alert

    def __len__(self) -> int:
        return len(self._waiting)

    def missed(self) -> int:
        """Return the number of missed alerts since the last call."""
        missed, self._missed = self._missed, 0
        return missed
