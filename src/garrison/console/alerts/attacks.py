"""The most severe alerts of a period, with one row for each rule. Pure.

The rows come from counts over the whole period, so that a frequent rule cannot hide a more severe one.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, NamedTuple

from garrison.console.alerts.rows import AlertRow, build_equality_query

HIGH, MEDIUM = 12, 7
"""Lowest levels of the bands. Successful attacks are high, and attempts are medium."""

MAX_ROWS = 8
"""Rules on the overview. The page says how many more there are."""


class FiredRule(NamedTuple):
    """The alerts of one rule with one level. `last` is the ISO time of the newest."""

    level: int
    last: str
    id: str
    alerts: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Attack:
    """The newest alert of a rule, with the number of its alerts and agents."""

    row: AlertRow
    count: int
    agents: int


def ranked_rules(counted: Mapping[str, Any]) -> list[FiredRule]:
    """Return the rules of a count by `rule.level,rule.id`: the highest level first, then the newest."""
    rules = (
        FiredRule(int(group["values"][0]), group["last"], group["values"][1], group["count"])
        for group in counted["groups"]
        if group["values"][0].isdecimal()
    )
    return sorted(rules, reverse=True)


def build_rules_query(rules: Iterable[FiredRule]) -> str:
    """Return the query for the alerts of these rules."""
    return ",".join(f"{build_equality_query('rule.id', rule.id)};rule.level={rule.level}" for rule in rules)
