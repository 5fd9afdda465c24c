"""The earlier events that composite rules count. Source: docs/protocol/rules.md 5; docs/decisions/054-late-events.md."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from garrison.analysis.event import LOCAL_AGENT
from garrison.analysis.program import Correlation, Program, Rule, RuleCondition, Search
from garrison.analysis.rules.conditions import name_field
from tests.oracle.analysis.conditions import passes, read_field
from tests.oracle.analysis.fields import Event, add_internal_field, find_field
from tests.oracle.analysis.log_times import find_excess_span
from tests.oracle.analysis.patterns import matches

MAX_PREVIOUS_LOGS: Final = 11
"""Maximum number of earlier logs included in one alert, as in Wazuh 4.x."""


MAX_LATE_EVENTS: Final = 64
"""Late events that one count across agents keeps beyond those that its rule needs."""

Key = tuple[Any, ...]
Values = tuple[bytes | None, ...]
"""The event field values that a rule's `different_*` options compare, or the one value of `<distinct>`.

None stands for a missing field, which differs from every value.
"""

_NO_VALUES: Final[Values] = ()

NETWORK: Final = b"network"
"""Stands for all syslog and OTLP senders in a key. Rules with a `same_*` option count them together, as in Wazuh."""


class RecordedEvent:
    """An earlier event stored for correlation, shared by all windows that count it.

    `at` is in whole seconds since 1970; `mark` is the level of the composite rule that has already counted the event.
    `log_span_s` is that of the event's own verdict.
    """

    def __init__(self, at: int, sender: bytes, log: bytes, mark: int, log_span_s: int) -> None:
        self.log_span_s = log_span_s
        self.sender = sender
        self.at = at
        self.log = log
        self.mark = mark


Window = list[tuple[RecordedEvent, Values]]
"""The earlier events with one correlation key, oldest first."""


@dataclass
class Attempts:
    """The logins of one user from one source. `failures` counts since the last success."""

    event: RecordedEvent
    name: bytes = b""
    failures: int = 0
    has_passed: bool = False
    is_reported: bool = False


class WindowPlan:
    """The settings of the correlation windows that composite rules with identical searches share.

    Each window retains up to `depth` events for `timeframe_s` seconds.
    """

    def __init__(self, topic: Key, search: Search, tests: tuple[RuleCondition, ...]) -> None:
        distinct = search.correlation.distinct
        self.get_distinct: Callable[[Event], bytes | None] | None = None
        if distinct:
            self.get_distinct = (
                _get_host if distinct == b"host" else partial(read_field, field=name_field(distinct))
            )
        self.tests = tests if distinct else ()
        """The conditions that an event must pass to be counted."""
        self.topic = topic
        self.search = search
        self.correlation = search.correlation
        self.depth = 0
        self.is_private = False
        """True if the plan's marks do not hold for other windows; see `Program.private_windows`."""
        self.timeframe_s = 0
        self.completed_by: Event | None = None  # this event ended a count, so it does not begin the next

    def get_window_key(self, event: Event) -> Key | None:
        """Return the table key of the correlation window for an event; None if the event lacks a field that a `same_*`
        option requires.
        """
        correlation = self.correlation
        source = b"" if correlation.crosses_agents else event.agent_id
        if source == LOCAL_AGENT and event.is_from_network():
            source = NETWORK if correlation.same or correlation.same_fields else event.location
        key: list[Any] = [self.topic, source]
        if self.search.window is None:
            key.append(event.category.encode())
        for name in correlation.same:
            value = _get_static_field_or_location(event, name)
            if value is None:
                return None
            key.append(value)
        for field in correlation.same_fields:
            value = find_field(event, field)
            if value is None:
                return None
            key.append(value)
        return None if self.get_distinct is not None and not self.get_distinct(event) else tuple(key)

    def get_values(self, event: Event) -> Values:
        """Return the event's values that the search compares with those of other events."""
        if self.get_distinct is not None:
            return (self.get_distinct(event),)
        return _get_different_option_values(self.correlation, event)

    def counts(self, event: Event) -> bool:
        """Return True if the event passes `tests`."""
        return not self.tests or all(passes(test.check, event) for test in self.tests)


def _forget_logins_before_run(users: dict[bytes, Attempts], frequency: int, at: int) -> None:
    run, passed = list(users)[-frequency - 1 :], [user for user, item in users.items() if item.has_passed]
    refused = {user for user, item in users.items() if item.failures and not item.is_reported}
    if len(passed) < max(frequency, len(users) - len(passed)) or len(refused.intersection(run)) < frequency:
        return
    next_at = min((users[user].event.at for user in run if user not in passed), default=at)
    pause_s, ordinary = max(60, at - next_at), list(users)[: len(users) - len(run) + 1]
    while ordinary:
        if not (ordinary[-1] in passed and ordinary[-1] in refused):
            if next_at - users[ordinary[-1]].event.at > pause_s:
                break
            next_at = users[ordinary[-1]].event.at
        ordinary.pop()
    for user in passed:
        if user in refused:
            users[user].has_passed, users[user].failures = False, 1
        elif user in ordinary:
            del users[user]


class EarlierEvents:
    """The windows of all composite rules."""

    def __init__(self, program: Program) -> None:
        self._table: dict[Key, Window] = {}
        self._attempts: dict[Key, dict[bytes, Attempts]] = {}
        self._plans: dict[Search, WindowPlan] = {}
        self._plans_by_window: list[list[WindowPlan]] = [[] for _ in program.windows]
        self._plans_for_all_events: list[tuple[WindowPlan, bool]] = []
        self._has_starter_base = program.starter is not None and program.starter.is_base
        by_topic: dict[Key, WindowPlan] = {}
        for rule in program.rules:
            search = rule.search
            if search is None:
                continue
            topic = _build_window_key_prefix(program, rule, search)
            plan = by_topic.get(topic)
            if plan is None:
                plan = by_topic[topic] = WindowPlan(topic, search, rule.conditions)
                plan.is_private = search.window in program.private_windows
                if search.success_group is not None:
                    pass  # the rule enters its events itself
                elif search.window is None:
                    self._plans_for_all_events.append((plan, rule.is_starter))
                else:
                    self._plans_by_window[search.window].append(plan)
            plan.depth = max(plan.depth, search.needed + 1)
            plan.timeframe_s = max(plan.timeframe_s, search.timeframe_s)
            self._plans[search] = plan

    def find_counting_plans(
        self, event: Event, matched_rule: Rule, parents: tuple[Rule, ...], first_rule: Rule | None = None
    ) -> list[WindowPlan]:
        """Return the plans of the windows that count matches of `matched_rule`, or of any rule in `parents`.

        `first_rule` is the event's rule in an earlier layer. No window counts the event a second time.
        """
        feeds = matched_rule.feeds
        for parent in parents:
            feeds += tuple([window for window in parent.feeds if window not in feeds])
        if first_rule is not None and not matched_rule.is_starter:
            return []  # the rule stands in both layers, and only the first feeds its counts
        if first_rule is not None and first_rule.info.level > 0:
            feeds = tuple([window for window in feeds if window not in first_rule.feeds])
        plans: list[WindowPlan] = []
        for window in feeds:
            for plan in self._plans_by_window[window]:
                if plan.counts(event):
                    plans.append(plan)
        for plan, is_starter in self._plans_for_all_events:
            pattern, sees_event = plan.search.pattern, matched_rule.is_starter
            if not is_starter:
                sees_event = first_rule is None and (self._has_starter_base or not matched_rule.is_starter)
            if sees_event and (pattern is None or matches(pattern, event.log)):
                if plan.counts(event):
                    plans.append(plan)
        return plans

    def add_to_windows(self, event: Event, plans: list[WindowPlan]) -> None:
        """Add an event to its window of each plan."""
        if not plans:
            return
        sightings: dict[bool, RecordedEvent] = {}
        for plan in plans:
            if plan.is_private not in sightings:
                sightings[plan.is_private] = RecordedEvent(
                    int(event.read_at),
                    event.sender_id(),
                    event.full_log,
                    event.mark,
                    event.log_span_s,
                )
            self._add_to_window(plan, event, sightings[plan.is_private])

    def _add_to_window(self, window_plan: WindowPlan, event: Event, recorded_event: RecordedEvent) -> None:
        key = window_plan.get_window_key(event)
        if key is None or event is window_plan.completed_by:
            return
        window, values = self._table.setdefault(key, []), window_plan.get_values(event)
        if event.age_s and window_plan.correlation.crosses_agents:
            _insert_late_event(window, window_plan, recorded_event, values)
        else:
            _append_event(window, window_plan, recorded_event, values)

    def try_fire_frequency_rule(
        self, search: Search, rule_level: int, event: Event, previous_logs: dict[int, bytes]
    ) -> bool:
        """Return True if enough earlier events correlate with `event` for a composite rule to fire.

        If so, `previous_logs` is filled with the logs of those events, with the newest at key 0.

        The newest counted event and this one are marked with `rule_level`, so that the next count begins after them.
        A rule with `<throttle>` empties its window instead.
        """
        counted = self._find_correlated(search, rule_level, event)
        if len(counted) <= search.needed:
            previous_logs.clear()
            return False
        shown = search.needed if search.window is None else search.needed + 1
        for index in range(min(shown, MAX_PREVIOUS_LOGS)):
            previous_logs.setdefault(index, counted[index].log)
        event.log_span_s = max(event.log_span_s, _find_log_span(search, counted, event))
        plan = self._plans[search]
        key = plan.get_window_key(event) or ()
        if not search.counts_alone:
            event.mark = rule_level
            if search.needed:
                for sighting in (
                    counted if event.age_s else counted[:1]
                ):  # a later event may sort in among them
                    sighting.mark = rule_level
        elif search.needed:
            plan.completed_by = event
            del self._table[key]
        return True

    def count_attempt(
        self, search: Search, event: Event, groups: bytes, previous_logs: dict[int, bytes]
    ) -> bool:
        """Return True if a rule with `<success_group>` fires below a parent with these groups."""
        assert search.success_group is not None
        plan, at, frequency = self._plans[search], int(event.read_at), search.needed + 2
        if (key := plan.get_window_key(event)) is None or (name := plan.get_values(event)[0]) is None:
            return False
        is_across = search.correlation.crosses_agents
        if is_across and event.agent_id == LOCAL_AGENT and event.is_from_network():
            return False
        users = self._attempts[key] = {
            user: item
            for user, item in self._attempts.get(key, {}).items()
            if abs(item.event.at - at) <= search.timeframe_s
        }
        now = RecordedEvent(at, event.sender_id(), event.full_log, event.mark, event.log_span_s)
        own = users[name.lower()] = users.pop(name.lower(), Attempts(now))
        if len(users) > frequency + 27:
            del users[next(iter(users))]
        is_success = matches(search.success_group, groups)
        own.event = now if is_success or not own.has_passed else own.event
        own.name, own.failures, own.has_passed = (
            name,
            0 if is_success else own.failures + 1,
            own.has_passed or is_success,
        )
        if all(item.has_passed for item in users.values()):
            now.log = b""
        is_first_error = not (own.is_reported or is_across) and 0 < own.failures <= 2 - own.has_passed
        _forget_logins_before_run(users, frequency, at)
        failures = [item.failures for item in users.values() if not item.has_passed]
        passed = len(users) - len(failures)
        if is_first_error and len(failures) < frequency and passed >= 2 and max(failures, default=0) <= 2:
            add_internal_field(event, b"spray.excuse", b"typing")
        found = [item for item in reversed(users.values()) if item.has_passed and not item.is_reported]
        senders = [item.event.sender for item in users.values() if is_across and not item.has_passed]
        due = next((item for item in found if senders.count(item.event.sender) < frequency), None)
        if due is None or len(failures) < frequency or len(failures) <= passed:
            return False
        event.static["dstuser"], due.is_reported = due.name, True
        add_internal_field(event, b"spray.users", b", ".join(item.name for item in found))
        users[due.name.lower()] = users.pop(due.name.lower())
        earlier = [
            item.event for item in reversed(users.values()) if item.event is not now and item.event.log
        ]
        previous_logs.clear()
        previous_logs.update(enumerate(item.log for item in earlier[:MAX_PREVIOUS_LOGS]))
        event.log_span_s = _find_log_span(search, earlier, event)
        return True

    def _find_correlated(self, search: Search, rule_level: int, event: Event) -> list[RecordedEvent]:
        """Return the earlier events that correlate with `event`, newest first.

        Stop at an event that a rule of `rule_level` or higher has already counted.
        """
        plan = self._plans[search]
        key = plan.get_window_key(event)
        window: Window | None = None if key is None else self._table.get(key)
        if window is None:
            return []
        at, values, events = int(event.read_at), plan.get_values(event), window
        if not (event.age_s and search.correlation.crosses_agents):
            return _count_back(events, search, rule_level, at, values)
        # The time frame may end at a late event or after it. A rule that follows one match needs that match first.
        end = len([entry for entry in events if entry[0].at <= at])
        counted = _count_back(events[:end], search, rule_level, at, values)
        while search.needed and len(counted) <= search.needed and end < len(events):
            end += 1
            if events[end - 1][0].at > at + search.timeframe_s:
                break
            counted = _count_back(events[:end], search, rule_level, at, values)
        return counted


def _count_back(
    events: list[tuple[RecordedEvent, Values]], search: Search, rule_level: int, at: int, event_values: Values
) -> list[RecordedEvent]:
    """Return the last of `events` that count together with an event of the second `at`, newest first."""
    counted: list[RecordedEvent] = []
    counted_values: list[Values] = []
    first = last = at
    for sighting, values in reversed(events):
        # The facts of a node that was cut off stand behind newer ones. All must lie within one time frame.
        if not last - search.timeframe_s <= sighting.at <= first + search.timeframe_s:
            continue
        if event_values and not _all_values_differ(event_values, values):
            continue
        if sighting.mark >= rule_level and not search.counts_alone:
            break
        if search.correlation.distinct:
            if values in counted_values:
                continue
            counted_values.append(values)
        counted.append(sighting)
        first, last = min(first, sighting.at), max(last, sighting.at)
        if len(counted) > search.needed:
            break
    return counted


def _append_event(window: Window, plan: WindowPlan, recorded_event: RecordedEvent, values: Values) -> None:
    """Add the newest event, and drop those that no later event can count."""
    is_distinct = plan.get_distinct is not None
    if is_distinct:
        window[:] = [entry for entry in window if entry[1] != values]
    window.append((recorded_event, values))
    depth = plan.depth + 1 if is_distinct else plan.depth  # the next event may repeat one of the values
    while window[0][0].at < recorded_event.at - plan.timeframe_s or (
        (is_distinct or not values) and len(window) > depth
    ):
        del window[0]
    if values and not is_distinct and len(window) % (2 * depth) == 0:
        _drop_events_no_rule_can_count(window, depth)


def _insert_late_event(
    window: Window, plan: WindowPlan, recorded_event: RecordedEvent, values: Values
) -> None:
    if plan.get_distinct is not None:
        # One event stands for a tenth of the time frame, so that a busy value does not push the others out.
        for sighting, other_values in window:
            if other_values == values and abs(sighting.at - recorded_event.at) <= plan.timeframe_s // 10:
                return
    place = len(window)
    while place and window[place - 1][0].at > recorded_event.at:
        place -= 1
    window.insert(place, (recorded_event, values))
    while len(window) > plan.depth + MAX_LATE_EVENTS:
        del window[0]


def _find_log_span(search: Search, counted: list[RecordedEvent], event: Event) -> int:
    """Return `Verdict.log_span_s` of a rule that fires. A rule that follows one match takes over that match's span."""
    if not search.needed and counted[0].log_span_s:
        return counted[0].log_span_s
    logs = [(sighting.sender, sighting.log) for sighting in counted]
    return find_excess_span([*logs, (event.sender_id(), event.full_log)], search.timeframe_s, event.at)


def _get_host(event: Event) -> bytes:
    """Return the value of `<distinct>host</distinct>`. One agent may read the logs of many hosts."""
    return event.sender_id() + b" " + (event.header_host or event.hostname)


def _build_window_key_prefix(program: Program, rule: Rule, search: Search) -> Key:
    if search.window is not None:
        subject, detail = program.windows[search.window]
    else:
        subject, detail = b"rule %d" % rule.info.id, b"" if search.pattern is None else search.pattern.source
    if search.counts_alone:
        subject = b"rule %d" % rule.info.id
        detail += b" alone"
    return subject, detail, search.correlation


def _get_static_field_or_location(event: Event, name: str) -> bytes | None:
    return event.location if name == "location" else event.static.get(name)


def _get_different_option_values(correlation: Correlation, event: Event) -> Values:
    if not correlation.different and not correlation.different_fields:
        return _NO_VALUES
    values = [_get_static_field_or_location(event, name) for name in correlation.different]
    if correlation.different_fields:
        values += [find_field(event, field) for field in correlation.different_fields]
        values.append(None if event.dynamic else b"")  # two events without any dynamic field do not differ
    return tuple(values)


def _all_values_differ(values: Values, other_values: Values) -> bool:
    return all(value is None or value != other_values[index] for index, value in enumerate(values))


def _drop_events_no_rule_can_count(window: Window, depth: int) -> None:
    """Remove each event before which every search finds `depth` newer ones. Only a late event could tell."""
    kept: Window = []
    for sighting, values in reversed(window):
        newer = [others for _, others in kept]
        skipped = 0
        for index, value in enumerate(values):
            counts = Counter(others[index] for others in newer if others[index] not in (None, value))
            skipped += max(counts.values(), default=0)
        if newer.count(values) < depth and len(kept) - skipped < depth:
            kept.append((sighting, values))
    window[:] = reversed(kept)
