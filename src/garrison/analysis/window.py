"""Bounded memory of earlier events for composite rules. Pure.

Each recorded event enters the list of all events and the windows that its rule feeds. The list of all events is bounded
by count and bytes. An event that leaves this list leaves the windows too.
Source: spec/analysis.md 12.2, 13.3; spec/analysis-2-rules.md 5.1, 5.3.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from typing import Final

from garrison.analysis.correlation import CorrelationIndex, correlates
from garrison.analysis.event import Event
from garrison.analysis.program import Correlation, Program, Rule, Search

DROPPED_AT_ONCE: Final = 10
"""Dropped events when the list is full, fixed by the specification."""
MAX_PREVIOUS: Final = 11
"""Earlier logs in one alert, fixed by the specification."""
MIN_SIZE: Final = 2_048
"""Smallest list. Halved: slow attacks are forgotten on small settings; doubled: small machines need more memory."""
MAX_BYTES = 128 << 20
"""Estimated memory of all events. Halved: long logs push out earlier events too soon; doubled: twice the memory."""

_NO_FEEDS: tuple[int, ...] = ()


class EarlierEvents:
    """Earlier events of one analyzer: at most `memory_size` events (at least 2048) and `max_bytes`."""

    def __init__(self, program: Program, memory_size: int, *, max_bytes: int = MAX_BYTES) -> None:
        self._memory_size = max(MIN_SIZE, memory_size)
        self._max_bytes = max_bytes
        self._keep_s = max(0, program.largest_frequency - 2)
        self._all: deque[tuple[Event, Rule | None, int]] = deque()
        self._bytes = 0
        self._indexes: dict[tuple[int | None, Correlation], CorrelationIndex] = {}
        self._of_window: list[list[CorrelationIndex]] = [[] for _ in range(program.windows)]
        self._of_all: list[CorrelationIndex] = []
        for rule in program.rules:
            if rule.search is not None:
                self._file(rule.search)
        self.forgotten = 0

    def _file(self, search: Search) -> None:
        """Create the index for `search`; equal searches share one."""
        key = (search.window, search.correlation)
        if key not in self._indexes:
            index = CorrelationIndex(search.correlation, by_category=search.window is None)
            self._indexes[key] = index
            (self._of_all if search.window is None else self._of_window[search.window]).append(index)

    def __len__(self) -> int:
        return len(self._all)

    def record(self, event: Event, rule: Rule | None) -> None:
        """Remember `event`, which matched `rule`, for later composite rules. None: no rule counts it by id or group."""
        for window in rule.feeds if rule is not None else _NO_FEEDS:
            for index in self._of_window[window]:
                index.add(event)
        for index in self._of_all:
            index.add(event)
        weight = _weight(event)
        self._all.append((event, rule, weight))
        self._bytes += weight
        if len(self._all) > self._memory_size:
            self._shrink(int(event.at))
        while self._bytes > self._max_bytes and len(self._all) > 1:
            self._drop()

    def _shrink(self, now: int) -> None:
        """Drop the ten oldest events, and all events older than the largest frequency taken as seconds.

        The second condition mixes units, but the specification demands it.
        """
        for _ in range(DROPPED_AT_ONCE):
            self._drop()
        while len(self._all) > 1 and now - int(self._all[0][0].at) > self._keep_s:
            self._drop()

    def _drop(self) -> None:
        event, rule, weight = self._all.popleft()
        self._bytes -= weight
        self.forgotten += 1
        for window in rule.feeds if rule is not None else _NO_FEEDS:
            for index in self._of_window[window]:
                index.drop(event)
        for index in self._of_all:
            index.drop(event)

    def transferred(
        self, program: Program, memory_size: int, successor: Callable[[Rule], Rule | None]
    ) -> EarlierEvents:
        """Return the events for another program. `successor` returns the new rule that replaces an old one."""
        new = EarlierEvents(program, memory_size, max_bytes=self._max_bytes)
        for event, rule, _ in self._all:
            new.record(event, successor(rule) if rule is not None else None)
        new.forgotten += self.forgotten
        return new

    def search(self, search: Search, level: int, event: Event, previous: dict[int, bytes]) -> bool:
        """Return True if enough earlier events correlate; `previous` then gets their logs, the newest at 0.

        The newest counted event and this one are marked with `level`, so that the next count begins after them.
        """
        count = 0
        newest: Event | None = None
        for each in self._correlated(search, level, event):
            decides = count >= search.needed
            if count < MAX_PREVIOUS and not (decides and search.window is None):
                previous.setdefault(count, each.full_log)
            if not decides:
                count += 1
                newest = newest or each
                continue
            event.mark = level
            if newest is not None:
                newest.mark = level
            return True
        previous.clear()
        return False

    def count_correlated(self, search: Search, level: int, event: Event) -> int:
        """Return how many earlier events `search` would count for `event`, without marking them."""
        return sum(each is not event for each in self._correlated(search, level, event))

    def _correlated(self, search: Search, level: int, event: Event) -> Iterator[Event]:
        """Yield the correlating events, newest first, up to one that a rule of this level has already counted."""
        now = int(event.at)
        correlation = search.correlation
        pattern = search.pattern if search.window is None else None
        for each in self._indexes[search.window, correlation].newest_first(event):
            if now - int(each.at) > search.timeframe_s:
                return
            if pattern is not None and not pattern.test(each.log):
                continue
            if not correlates(correlation, each, event):
                continue
            if each.mark >= level:
                return
            yield each


def _weight(event: Event) -> int:
    """Estimate the memory of an event in bytes: its log in three copies, its fields, and the objects around them.

    Fields are counted on their own, because a log of a few kilobytes may have hundreds of long field names.
    """
    weight = 3 * len(event.full_log) + 1_000
    for name, value in event.dynamic:
        weight += 250 + len(name) + len(value)
    return weight
