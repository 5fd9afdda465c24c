"""The earlier events that composite rules count: a small window for each kind of search and key. Pure.

    key (agent, values of the `same_*` options)  ->  the newest events that a search can still need

An event enters only the windows of rules that count it. A search reads no more events than its rule's `frequency`, so a
window keeps no more. Other traffic therefore cannot push an event out before its `timeframe` ends. The reference differs:
all its rules and agents share one list of `memory_size` events.
Source: docs/protocol/rules.md 5.1, 5.3 to 5.5.
"""

from __future__ import annotations

from typing import Any, Final

from garrison.analysis.event import Event
from garrison.analysis.memory_table import VALUE_BYTES, WINDOWS, Key, MemoryTable, Topic, worth_of_count
from garrison.analysis.program import Correlation, Program, Rule, Search

MAX_PREVIOUS: Final = 11
"""Earlier logs in one alert, as in 4.x."""

WINDOW_BYTES: Final = 200
SIGHTING_BYTES: Final = 210
"""Memory of the objects around the data, measured by `benchmarks/detection_memory.py`."""

Values = tuple[bytes | None, ...]
"""The values that the `different_*` options of a search compare; None for a missing one, which differs from all."""

_NO_VALUES: Final[Values] = ()


class Sighting:
    """An event as its windows share it. `at` is in whole seconds since 1970, and `mark` is that of `Event`."""

    __slots__ = ("at", "log", "mark")

    def __init__(self, at: int, log: bytes, mark: int) -> None:
        self.at = at
        self.log = log
        self.mark = mark


class Window:
    """The events of one key, oldest first, each with its values. `size` is the estimated memory in bytes."""

    __slots__ = ("events", "size")

    def __init__(self, size: int) -> None:
        self.events: list[tuple[Sighting, Values]] = []
        self.size = size


class WindowPlan:
    """The windows that equal searches share. They keep `depth` events for `timeframe_s`, the most that a search needs."""

    __slots__ = ("completed_by", "correlation", "depth", "search", "timeframe_s", "topic")

    def __init__(self, topic: Topic, search: Search) -> None:
        self.topic = topic
        self.search = search
        self.correlation = search.correlation
        self.depth = 0
        self.timeframe_s = 0
        self.completed_by: Event | None = None  # this event ended a count, so it does not begin the next

    def key(self, event: Event) -> Key | None:
        """Return the key of the event's window; None if it lacks a value that must be equal."""
        correlation = self.correlation
        key: list[Any] = [self.topic, b"" if correlation.crosses_agents else event.agent_id]
        if self.search.window is None:
            key.append(event.category)
        for name in correlation.same:
            value = _static_value(event, name)
            if value is None:
                return None
            key.append(value)
        for field in correlation.same_fields:
            value = event.by_name.get(field)
            if value is None:
                return None
            key.append(value)
        return tuple(key)


class EarlierEvents:
    """The windows of one program in `table`. Another program finds them there if it counts the same rules alike."""

    def __init__(self, program: Program, table: MemoryTable) -> None:
        self._table = table
        self._plans: dict[Search, WindowPlan] = {}
        self._of_window: list[list[WindowPlan]] = [[] for _ in program.windows]
        self._of_all: list[tuple[WindowPlan, bool]] = []
        self._last_event: Event | None = None
        self._last_sighting: Sighting | None = None
        by_topic: dict[Topic, WindowPlan] = {}
        for rule in program.rules:
            search = rule.search
            if search is None:
                continue
            topic = _topic(program, rule, search)
            plan = by_topic.get(topic)
            if plan is None:
                plan = by_topic[topic] = WindowPlan(topic, search)
                if search.window is None:
                    self._of_all.append((plan, rule.is_fallback))
                else:
                    self._of_window[search.window].append(plan)
            plan.depth = max(plan.depth, search.needed + 1)
            plan.timeframe_s = max(plan.timeframe_s, search.timeframe_s)
            self._plans[search] = plan

    def record(self, event: Event, rule: Rule, parents: tuple[Rule, ...]) -> None:
        """Put `event` into the windows that count `rule`, or one of the `parents` that a rule above them took it from."""
        feeds = rule.feeds
        for parent in parents:
            feeds += tuple([window for window in parent.feeds if window not in feeds])
        if not feeds and not self._of_all:
            return
        sighting = Sighting(int(event.at), event.full_log, event.mark)
        self._last_event, self._last_sighting = event, sighting
        for window in feeds:
            for plan in self._of_window[window]:
                self._add(plan, event, sighting)
        for plan, is_fallback in self._of_all:
            pattern = plan.search.pattern
            if (is_fallback or not rule.is_fallback) and (pattern is None or pattern.test(event.log)):
                self._add(plan, event, sighting)

    def _add(self, plan: WindowPlan, event: Event, sighting: Sighting) -> None:
        key = plan.key(event)
        if key is None or event is plan.completed_by:
            return
        window: Window | None = self._table.get(key)
        if window is None:
            window = Window(WINDOW_BYTES + sum([VALUE_BYTES + len(value) for value in key[1:]]))
        events, values = window.events, _differing_values(plan.correlation, event)
        events.append((sighting, values))
        window.size += _estimate_size(sighting, values)
        earliest = sighting.at - plan.timeframe_s
        while events[0][0].at < earliest or (not values and len(events) > plan.depth):
            window.size -= _estimate_size(*events.pop(0))
        if values and len(events) % (2 * plan.depth) == 0:
            _drop_unreachable(window, plan.depth)
        expires_at, worth = event.at + plan.timeframe_s + 1, worth_of_count(len(window.events), plan.depth)
        self._table.put(key, window, event.sender(), window.size, event.at, expires_at, worth)

    def search(self, search: Search, level: int, event: Event, previous: dict[int, bytes]) -> bool:
        """Return True if enough earlier events correlate; `previous` then gets their logs, the newest at 0.

        The newest counted event and this one are marked with `level`, so that the next count begins after them.
        A search that counts alone empties its window instead.
        """
        counted = self._find_correlated(search, level, event)
        if len(counted) <= search.needed:
            previous.clear()
            return False
        shown = search.needed if search.window is None else search.needed + 1
        for place in range(min(shown, MAX_PREVIOUS)):
            previous.setdefault(place, counted[place].log)
        if not search.counts_alone:
            event.mark = level
            if search.needed:
                counted[0].mark = level
        elif search.needed:
            plan = self._plans[search]
            plan.completed_by = event
            self._table.remove(plan.key(event) or ())
        return True

    def count_correlated(self, search: Search, level: int, event: Event) -> int:
        """Return how many earlier events `search` would count for `event`, at most the needed ones. Mark none."""
        own = self._last_sighting if event is self._last_event else None
        return len(
            [sighting for sighting in self._find_correlated(search, level, event) if sighting is not own]
        )

    def _find_correlated(self, search: Search, level: int, event: Event) -> list[Sighting]:
        """Return the correlating events, newest first, up to one that a rule of this level has already counted."""
        counted: list[Sighting] = []
        key = self._plans[search].key(event)
        window: Window | None = None if key is None else self._table.get(key)
        if window is None:
            return counted
        earliest, mine = int(event.at) - search.timeframe_s, _differing_values(search.correlation, event)
        for sighting, values in reversed(window.events):
            if sighting.at < earliest:
                break
            if mine and not _all_values_differ(mine, values):
                continue
            if sighting.mark >= level and not search.counts_alone:
                break
            counted.append(sighting)
            if len(counted) > search.needed:
                break
        return counted


def _topic(program: Program, rule: Rule, search: Search) -> Topic:
    if search.window is not None:
        subject, detail = program.windows[search.window]
    else:
        subject, detail = b"rule %d" % rule.info.id, b"" if search.pattern is None else search.pattern.source
    if search.counts_alone:
        subject = b"rule %d" % rule.info.id
        detail += b" alone"
    return WINDOWS, subject, detail + repr(search.correlation).encode()


def _static_value(event: Event, name: str) -> bytes | None:
    return event.location if name == "location" else event.static.get(name)


def _differing_values(correlation: Correlation, event: Event) -> Values:
    if not correlation.different and not correlation.different_fields:
        return _NO_VALUES
    values = [_static_value(event, name) for name in correlation.different]
    if correlation.different_fields:
        values += [event.by_name.get(field) for field in correlation.different_fields]
        values.append(None if event.dynamic else b"")  # two events without any dynamic field do not differ
    return tuple(values)


def _all_values_differ(mine: Values, others: Values) -> bool:
    return all(value is None or value != others[place] for place, value in enumerate(mine))


def _estimate_size(sighting: Sighting, values: Values) -> int:
    """Estimate the memory of one event in a window. Each window counts the log, although they share it."""
    size = SIGHTING_BYTES + len(sighting.log)
    for value in values:
        size += VALUE_BYTES + (0 if value is None else len(value))
    return size


def _drop_unreachable(window: Window, depth: int) -> None:
    """Remove the events that no search reaches, because it would always count `depth` newer ones first.

    A search skips the events that share a value with the present one. To count an event, it must differ from it in all
    values. At worst, it then skips the newer events with the most frequent other value of each field.
    """
    kept: list[tuple[Sighting, Values]] = []
    equals: dict[Values, int] = {}
    fields = [_ValueCounts() for _ in window.events[0][1]]
    for sighting, values in reversed(window.events):
        skipped = sum([counts.most_besides(values[place]) for place, counts in enumerate(fields)])
        if equals.get(values, 0) >= depth or len(kept) - skipped >= depth:
            window.size -= _estimate_size(sighting, values)
            continue
        kept.append((sighting, values))
        equals[values] = equals.get(values, 0) + 1
        for place, counts in enumerate(fields):
            counts.add(values[place])
    kept.reverse()
    window.events = kept


class _ValueCounts:
    """Counts the values of one field, and knows the two highest counts."""

    def __init__(self) -> None:
        self._counts: dict[bytes, int] = {}
        self._leader: bytes | None = None
        self._first = 0
        self._second = 0

    def add(self, value: bytes | None) -> None:
        if value is None:
            return
        count = self._counts[value] = self._counts.get(value, 0) + 1
        if value == self._leader:
            self._first = count
        elif count > self._first:
            self._leader, self._first, self._second = value, count, self._first
        else:
            self._second = max(self._second, count)

    def most_besides(self, value: bytes | None) -> int:
        return self._second if value == self._leader else self._first
