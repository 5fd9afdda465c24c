"""The event buffer between the log sources and the connection to the manager. Pure.

    offer ──▶ [ buffer of queue_size ] ──▶ take, at most events_per_second

The buffer has four levels. Changes that operators must know go to the log, and as an event to the manager, ahead of the
waiting events:

    normal ──≥ warn_level──▶ warning ──no room left──▶ full ──tolerance_s──▶ flooded
       ▲                        │  ▲                     │                      │
       └──────≤ normal_level────┘  └────── < warn_level ─┴──────────────────────┘   (this way: silent)

A full buffer drops new events. Sources that can wait, such as files, ask for `room` first and read no more lines than
fit. Source: docs/protocol/agent-channel.md 5.5, 8.5.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass
from enum import Enum
from typing import Generic, TypeVar

Item = TypeVar("Item")

BURST_S = 0.02
"""An idle buffer may send the events of this time at once: ten at 500 events a second."""


class BufferLevel(Enum):
    """Fill level of the buffer, as operators know it."""

    NORMAL = "normal"
    WARNING = "warning"
    FULL = "full"
    FLOODED = "flooded"


@dataclass(frozen=True, slots=True, kw_only=True)
class LevelChange:
    """A change to report: `event` to the manager, `line` with `log_level` to the log."""

    event: bytes
    log_level: str
    line: str


@dataclass(frozen=True, slots=True, kw_only=True)
class BufferSettings:
    """Settings of the buffer; defaults are those of stock agents."""

    enabled: bool = True
    """False: no rate limit and no levels."""
    queue_size: int = 5000
    events_per_second: int = 500
    warn_level: int = 90
    """Percentage at which operators are warned."""
    normal_level: int = 70
    """Percentage at which a warned buffer becomes normal again."""
    tolerance_s: float = 15
    """A buffer that is full for this time counts as flooded."""


class EventBuffer(Generic[Item]):
    """Events in the order of their arrival. `now` is in monotonic seconds."""

    def __init__(self, settings: BufferSettings) -> None:
        self._settings = settings
        self._waiting: deque[Item] = deque()
        self._level = BufferLevel.NORMAL
        self._full_since = 0.0
        self._changes: deque[LevelChange] = deque()
        self._credit_at = float("-inf")
        self.offered = 0
        self.dropped = 0

    def __len__(self) -> int:
        return len(self._waiting)

    @property
    def level(self) -> BufferLevel:
        return self._level

    @property
    def settings(self) -> BufferSettings:
        return self._settings

    def reconfigure(self, settings: BufferSettings) -> None:
        """Use other limits. Waiting events stay, even when they exceed the new size."""
        self._settings = settings
        if not settings.enabled:
            self._level = BufferLevel.NORMAL
            self._changes.clear()

    def room(self) -> int:
        """The number of events that still fit."""
        return max(0, self._settings.queue_size - len(self._waiting))

    def offer(self, item: Item, now: float) -> bool:
        """True when `item` was added; False when the buffer was full and dropped it."""
        self.offered += 1
        fits = self.room() > 0
        if fits:
            self._waiting.append(item)
        else:
            self.dropped += 1
        self._raise_level(now)
        return fits

    def empty(self) -> list[Item]:
        """Remove and return all events, oldest first, without regard to the rate limit."""
        items = list(self._waiting)
        self._waiting.clear()
        return items

    def put_back(self, items: list[Item]) -> None:
        """Insert events that could not be sent at the front, in their order."""
        self._waiting.extendleft(reversed(items))

    def next_change(self, now: float) -> LevelChange | None:
        """The next change of level to report; it is sent before the waiting events."""
        if self._settings.enabled:
            self._raise_level(now)
            self._lower_level()
        return self._changes.popleft() if self._changes else None

    def take(self, now: float) -> Item | None:
        """Remove and return the oldest event; None when there is none or the rate limit holds it back."""
        if not self._waiting or now < self.next_send_time(now):
            return None
        if self._settings.enabled:
            self._credit_at = max(self._credit_at, now - BURST_S) + 1 / self._settings.events_per_second
        return self._waiting.popleft()

    def next_send_time(self, now: float) -> float:
        """The time at which the rate limit lets the next event pass."""
        if not self._settings.enabled or now - self._credit_at > BURST_S:
            return now
        return self._credit_at

    def next_deadline(self) -> float | None:
        """The time at which a full buffer becomes a flooded one."""
        if self._level is BufferLevel.FULL and self._settings.enabled:
            return self._full_since + self._settings.tolerance_s
        return None

    def _fill_percent(self) -> float:
        return 100 * len(self._waiting) / self._settings.queue_size

    def _raise_level(self, now: float) -> None:
        if not self._settings.enabled:
            return
        if self._level in (BufferLevel.NORMAL, BufferLevel.WARNING) and self.room() == 0:
            self._level = BufferLevel.FULL
            self._full_since = now
            self._changes.append(_FULL)
        elif self._level is BufferLevel.NORMAL and self._fill_percent() >= self._settings.warn_level:
            self._level = BufferLevel.WARNING
            self._changes.append(_warning_level_change(self._settings.warn_level))
        elif self._level is BufferLevel.FULL and now - self._full_since >= self._settings.tolerance_s:
            self._level = BufferLevel.FLOODED
            self._changes.append(_FLOODED)

    def _lower_level(self) -> None:
        if (
            self._level in (BufferLevel.FULL, BufferLevel.FLOODED)
            and self._fill_percent() < self._settings.warn_level
        ):
            self._level = BufferLevel.WARNING
        if self._level is BufferLevel.WARNING and self._fill_percent() <= self._settings.normal_level:
            self._level = BufferLevel.NORMAL
            self._changes.append(_normal_level_change(self._settings.normal_level))


def _encode_level_event(level: str) -> bytes:
    return f"1:wazuh-agent:wazuh: Agent buffer: '{level}'.".encode()


def _warning_level_change(percent: int) -> LevelChange:
    return LevelChange(
        event=_encode_level_event(f"{percent}%"), log_level="WARNING", line=f"Agent buffer at {percent} %."
    )


def _normal_level_change(percent: int) -> LevelChange:
    line = f"Agent buffer is under {percent} %. Working properly again."
    return LevelChange(event=_encode_level_event("normal"), log_level="INFO", line=line)


_FULL = LevelChange(
    event=_encode_level_event("full"), log_level="WARNING", line="Agent buffer is full: Events may be lost."
)
_FLOODED = LevelChange(
    event=_encode_level_event("flooded"),
    log_level="WARNING",
    line="Agent buffer is flooded: Producing too many events.",
)
