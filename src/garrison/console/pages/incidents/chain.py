"""Reduces an incident of the API to its chain: the hosts in their order, each with sources, accounts and steps. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from garrison.web.answers.incidents import (
    ActivityItem,
    DetailItem,
    HostItem,
)

MAX_STATIONS, MAX_STEPS = 4, 7
"""The drawing counts further hosts, and leaves out a host's least severe steps."""
MIN_STEP_LEVEL = 5
"""A lower level makes a step only with a tactic, or as a login."""
MIN_SERIOUS_LEVEL = 7
"""From this level, a step is more serious than any failed attempt, and one failed attempt is no typing error."""


@dataclass(frozen=True, slots=True)
class Step:
    """The activities of one tactic on one host, failed ones apart. `leading` is the most severe one."""

    tactic: str
    leading: ActivityItem


@dataclass(frozen=True, slots=True)
class Station:
    """One host of the chain. `sources` are the addresses that reached it, those that got in first."""

    host: HostItem
    sources: list[str]
    accounts: list[str]
    steps: list[Step]


@dataclass(frozen=True, slots=True)
class Chain:
    """The facts behind an incident's first sentences and its drawing."""

    stations: list[Station]
    leading: ActivityItem | None
    """The most serious activity."""
    entry: ActivityItem | None
    """The first login of the address with the worst failed attempts before it."""
    tactics: list[str]
    """The tactics in the order of their first steps."""
    has_only_failed: bool


def build_chain(incident: DetailItem) -> Chain:
    """Return the chain of an incident. Routine counts only if there is nothing else."""
    activities = [item for item in incident.activities if not item.is_routine] or incident.activities
    # An earlier trifle, such as the restart of an agent, must not put its host first.
    by_host: dict[tuple[str, str], list[ActivityItem]] = {
        (item.host.id, item.host.name): []
        for item in activities
        if item.level >= MIN_STEP_LEVEL or item.outcome
    }
    for item in activities:
        by_host.setdefault((item.host.id, item.host.name), []).append(item)
    entry = _find_entry(activities)

    def rank(item: ActivityItem) -> tuple[bool, bool, int]:
        is_success = item.outcome != "failed" and item.level >= MIN_SERIOUS_LEVEL
        return is_success, item.rule_id == incident.rule_id, item.level

    # The first sentence tells the entry, so the second one takes a further step of the same level if there is one.
    further = [
        item
        for item in activities
        if entry and item.outcome == "" and item.level >= max(entry.level, MIN_SERIOUS_LEVEL)
    ]
    steps = (item for item in activities if item.level >= MIN_STEP_LEVEL or item is entry)
    return Chain(
        stations=[
            _build_station(items) for items in list(by_host.values())[: 2 if incident.kind else MAX_STATIONS]
        ],
        leading=max(further or activities, key=rank, default=None),
        entry=entry,
        tactics=_list_distinct(item.tactics[0] for item in steps if item.tactics),
        has_only_failed=all(item.outcome == "failed" for item in activities),
    )


def _find_entry(activities: Sequence[ActivityItem]) -> ActivityItem | None:
    attempts: dict[str, list[ActivityItem]] = {}
    for item in activities:
        if item.outcome == "failed" and (item.count > 2 or item.level >= MIN_SERIOUS_LEVEL):
            attempts.setdefault(item.address, []).append(item)
    entries = (
        ((attempt.level, attempt.count), item)
        for item in activities
        if item.outcome == "entered" and item.address
        for attempt in attempts.get(item.address, ())
        if attempt.first_at <= item.last_at
    )
    return max(entries, key=lambda pair: pair[0], default=((0, 0), None))[1]


def _build_station(activities: Sequence[ActivityItem]) -> Station:
    notable = [
        item
        for item in activities
        if item.level >= MIN_STEP_LEVEL or item.tactics or item.outcome == "entered"
    ]
    by_tactic: dict[tuple[str, bool], list[ActivityItem]] = {}
    for item in notable or activities:
        by_tactic.setdefault((next(iter(item.tactics), ""), item.outcome == "failed"), []).append(item)
    steps = [
        Step(tactic, max(items, key=lambda item: item.level)) for (tactic, _), items in by_tactic.items()
    ]
    kept = sorted(steps, key=lambda step: -step.leading.level)[:MAX_STEPS]
    successes = [item for item in activities if item.outcome != "failed"]
    return Station(
        host=activities[0].host,
        sources=_list_distinct(item.address for item in (*successes, *activities)),
        accounts=_list_distinct(name for item in successes for name in item.accounts),
        steps=[step for step in steps if step in kept],
    )


def _list_distinct(texts: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(filter(None, texts)))
