"""The sums of a segment of alerts, from which a histogram without a filter is answered. Pure.

The buckets of a histogram can begin at any millisecond. So the sums keep the time of each alert, sorted, and a bucket
costs one binary search.
"""

from __future__ import annotations

import sys
from array import array
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from itertools import repeat
from operator import add
from typing import Any

import msgspec

MAX_TEXT_LENGTH = 160
"""Maximum length of a rule's description and of an agent's name."""


class Totals(msgspec.Struct, frozen=True, array_like=True):
    """The counts of rules or agents. Their details stay encoded, because a reader seldom needs them."""

    ids: list[str]
    counts: list[int]
    encoded_details: memoryview

    def add_to(self, counts: dict[str, int], details: dict[str, Any], detail_type: Any) -> None:
        """Add the counts to `counts`, and the details of new ids to `details`."""
        sums = list(map(add, self.counts, map(counts.get, self.ids, repeat(0))))
        dict.update(counts, zip(self.ids, sums, strict=True))  # that of a `Counter` is far slower
        if len(counts) > len(details):
            decoded = msgspec.msgpack.decode(self.encoded_details, type=list[detail_type])
            for key, detail in zip(self.ids, decoded, strict=True):
                details.setdefault(key, detail)


def _build_totals(counts: Mapping[str, int], details: Mapping[str, Any]) -> Totals:
    encoded = msgspec.msgpack.encode(list(details.values()))
    return Totals(list(details), [counts[key] for key in details], memoryview(encoded))


class AlertSums(msgspec.Struct, frozen=True, array_like=True):
    """The alerts of one segment by level, by rule and by agent.

    `times` has each level with the sorted times of its alerts, as milliseconds after the segment's first alert (u32).
    """

    times: list[tuple[int, memoryview]]
    rules: Totals
    agents: Totals


class SumCollector:
    """Adds up the alerts of a new segment. A rule and an agent get the details of their first alert."""

    def __init__(self) -> None:
        self._times_us: defaultdict[int | None, list[int]] = defaultdict(list)
        self._rules: Counter[str] = Counter()
        self._agents: Counter[str] = Counter()
        self._rule_details: dict[str, tuple[int, str]] = {}
        self._agent_names: dict[str, str] = {}

    def add(self, batch: Mapping[str, Sequence[Any]]) -> None:
        """Add a batch of `alert_rows`."""
        rules, levels, agents = batch["rule.id"], batch["rule.level"], batch["agent.id"]
        for level, time_us in zip(levels, batch["@timestamp"], strict=True):
            self._times_us[level].append(time_us)
        self._rules.update(rules)
        self._agents.update(agents)
        for rule in set(rules).difference(self._rule_details, [None]):
            place = rules.index(rule)
            self._rule_details[rule] = (
                levels[place] or 0,
                (batch["rule.description"][place] or "")[:MAX_TEXT_LENGTH],
            )
        for agent in set(agents).difference(self._agent_names):
            self._agent_names[agent] = (batch["agent.name"][agents.index(agent)] or "")[:MAX_TEXT_LENGTH]

    def encode(self, first_ms: int, last_ms: int) -> bytes | None:
        """Return the encoded sums of a segment with this period, or None if its times do not fit."""
        if last_ms - first_ms >= 2**32 or sys.byteorder != "little":
            return None
        times = [
            (level or 0, memoryview(array("I", [us // 1000 - first_ms for us in sorted(times_us)]).tobytes()))
            for level, times_us in self._times_us.items()
        ]
        rules, agents = (
            _build_totals(self._rules, self._rule_details),
            _build_totals(self._agents, self._agent_names),
        )
        return msgspec.msgpack.encode(AlertSums(times, rules, agents))


def decode_alert_sums(content: bytes | None) -> AlertSums | None:
    """Return the sums in a sidecar file, or None if there are none that this release can read."""
    try:
        return (
            msgspec.msgpack.decode(content, type=AlertSums) if content and sys.byteorder == "little" else None
        )
    except ValueError:
        return None
