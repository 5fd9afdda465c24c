"""Evaluates a chaos run: outages by fault, lost and doubled lines, and lost changes. Pure."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from itertools import pairwise
from typing import Any

from tests.chaos.faults import FaultRecord

LINE = re.compile(r"agent (\w+) line (\d+) \.$")
KILLED_BEFORE_S, KILLED_AFTER_S = 5.0, 1.0
"""Lines may be lost within these times before and after the kill of their node; see docs/reliability.md."""
WRONG_DATE_S = 86_400
"""A line that seems this late was stamped by a wrong clock."""


@dataclass
class Lines:
    """The numbered lines by outcome. Each line is (agent, number)."""

    sent: int = 0
    seen: int = 0
    doubled: int = 0
    lost_with_killed: list[tuple[str, int]] = field(default_factory=list)
    lost: list[tuple[str, int]] = field(default_factory=list)
    lag_s: dict[tuple[str, int], float] = field(default_factory=dict)


def sightings(archives: Iterable[Mapping[str, Any]]) -> dict[tuple[str, int], list[float]]:
    """(agent, number) -> when nodes saw it, seconds since 1970."""
    found: dict[tuple[str, int], list[float]] = defaultdict(list)
    for event in archives:
        if match := LINE.search(str(event.get("full_log", ""))):
            at = datetime.strptime(str(event["timestamp"]), "%Y-%m-%dT%H:%M:%S.%f%z").timestamp()
            found[match[1], int(match[2])].append(at)
    return found


def judge_lines(
    written: Mapping[str, Sequence[float]],
    seen: Mapping[tuple[str, int], Sequence[float]],
    courses: Sequence[FaultRecord],
) -> Lines:
    """Return the outcome of every written line."""
    lines = Lines()
    killed = [(at, agents) for course in courses for at, agents in course.killed]
    for agent, times in written.items():
        for number, moment in enumerate(times):
            lines.sent += 1
            found = seen.get((agent, number), ())
            if found:
                lines.seen += 1
                lines.doubled += len(found) - 1
                if abs(min(found) - moment) < WRONG_DATE_S:
                    lines.lag_s[agent, number] = min(found) - moment
            elif any(
                agent in agents and at - KILLED_BEFORE_S <= moment <= at + KILLED_AFTER_S
                for at, agents in killed
            ):
                lines.lost_with_killed.append((agent, number))
            else:
                lines.lost.append((agent, number))
    return lines


def longest_gap(moments: Iterable[float], since: float, until: float) -> float:
    """The longest time within the span in which nothing happened."""
    inside = [since, *sorted(moment for moment in moments if since < moment < until), until]
    return max(later - earlier for earlier, later in pairwise(inside))


def two_masters(claims: Sequence[tuple[float, float, str]]) -> list[str]:
    """Return the moments at which two nodes claimed to be the master.

    A claim conflicts when another node claimed the role shortly before and after it. Claims that lie an election
    apart (TAKE_AFTER_S) may belong to different terms.
    """
    found = []
    by_node: dict[str, list[tuple[float, float]]] = defaultdict(list)
    for asked, answered, node in claims:
        by_node[node].append((asked, answered))
    for node, spans in by_node.items():
        spans.sort()
        for (_, before), (after, _) in pairwise(spans):
            if after - before > 2.0:
                continue
            found += [
                f"{other} claimed to be the master at {asked:.2f}, within {node}'s term"
                for asked, answered, other in claims
                if other != node and before < asked and answered < after
            ]
    return found


def rows(
    courses: Sequence[FaultRecord],
    claims: Sequence[tuple[float, float, str]],
    enrolled: Sequence[float],
    groups: Sequence[float],
    written: Mapping[str, Sequence[float]],
    lines: Lines,
    calls: Mapping[str, Sequence[float]],
) -> list[list[str]]:
    """The table, fault by fault: outages in seconds."""
    table = []
    for course in courses:
        if course.skipped:
            continue
        since, until = course.began - 1.0, course.well + 1.0
        lags = [
            lag
            for (agent, number), lag in lines.lag_s.items()
            if since - 5.0 < written[agent][number] < until
        ]
        table.append(
            [
                course.name,
                f"{longest_gap((answered for _, answered, _ in claims), since, until):.1f}",
                f"{longest_gap(enrolled, since, until):.1f}",
                f"{longest_gap(groups, since, until):.1f}",
                f"{longest_gap(calls['read'], since, until):.1f}",
                f"{longest_gap(calls['write'], since, until):.1f}",
                f"{max(lags, default=0.0):.1f}",
                f"{course.well - course.ended:.1f}",
            ]
        )
    return table


def failed_attempts(
    courses: Sequence[FaultRecord],
    enrollments: Sequence[Mapping[str, Any]],
    refused: Sequence[tuple[float, str]],
    calls: Sequence[Mapping[str, Any]],
) -> list[str]:
    """Why enrollments, changes of groups and calls of the API failed, fault by fault, and how often."""
    told = []
    for course in courses:
        if course.skipped:
            continue
        since, until = course.began - 1.0, course.well + 1.0
        enrolling = Counter(
            f"{one['server']}: {one['why']}"
            for one in enrollments
            if "why" in one and since < one["began"] < until
        )
        changing = Counter(why for at, why in refused if since < at < until)
        told += [
            f"{course.name}: enrollment failed {count} x: {why}" for why, count in enrolling.most_common(5)
        ]
        told += [
            f"{course.name}: change of a group failed {count} x: {why}"
            for why, count in changing.most_common(5)
        ]
        calling = Counter(
            f"{one['kind']} at {one['server']}: {one['why']}"
            for one in calls
            if not one["ok"] and since < one["began"] < until
        )
        told += [f"{course.name}: the API failed {count} x: {why}" for why, count in calling.most_common(5)]
    return told


HEAD = [
    "fault",
    "master s",
    "enrollment s",
    "groups s",
    "API reads s",
    "API writes s",
    "slowest line s",
    "well after s",
]


RECOVERY_HEAD = ["fault", "well after s", "the operator's steps", "writes after the next loss s"]


def recovery_rows(courses: Sequence[FaultRecord]) -> list[list[str]]:
    """The table of recoveries, fault by fault."""
    return [
        [
            course.name,
            f"{course.well - course.ended:.1f}",
            ", ".join(dict.fromkeys(course.steps)) or "none",
            "" if course.next_loss_s is None else f"{course.next_loss_s:.1f}",
        ]
        for course in courses
        if not course.skipped
    ]


def as_text(table: Sequence[Sequence[str]], head: Sequence[str] = HEAD) -> str:
    """A Markdown table."""
    widths = [max(len(row[place]) for row in (head, *table)) for place in range(len(head))]
    lines = [head, ["-" * width for width in widths], *table]
    return "\n".join(
        "| " + " | ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)) + " |"
        for row in lines
    )


def lost_acknowledgements(
    enrolled: Sequence[Mapping[str, Any]],
    groups: Iterable[str],
    assigned: Iterable[tuple[str, str]],
    keys: Mapping[str, Mapping[str, tuple[str, str]]],
    known_groups: Mapping[str, set[str]],
    memberships: Mapping[str, Mapping[str, Sequence[str]]],
) -> list[str]:
    """Return the acknowledged changes that a node lacks. The last three arguments hold each node's data."""
    told = []
    names: dict[str, str] = {}
    for one in enrolled:
        if names.setdefault(one["id"], one["name"]) != one["name"]:
            told.append(f"id {one['id']} was given to {names[one['id']]} and {one['name']}")
        told += [
            f"{node} lacks agent {one['id']} {one['name']}, which was enrolled"
            for node, known in keys.items()
            if known.get(one["id"]) != (one["name"], one["key"])
        ]
    groups, assigned = list(groups), list(assigned)
    for node, known_here in known_groups.items():
        told += [f"{node} lacks the group {group}" for group in groups if group not in known_here]
    for node, members in memberships.items():
        told += [
            f"{node}: agent {agent} is not in {group}"
            for agent, group in assigned
            if group not in members.get(agent, ())
        ]
    return told
