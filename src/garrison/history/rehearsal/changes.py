"""The differences between the alerts of two rulesets: one node's counts, and their sum over all nodes. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import chain, islice, zip_longest
from typing import Literal, get_args

from garrison.history.rehearsal.period import MAX_SAMPLES, Amount, JobValue, ReplayPeriod, SampleEvent

ChangeKind = Literal["first", "more", "less", "gone", "other", "silent", "never", "same"]
"""In the order of a report. docs/rehearsal.md has the meaning of each."""
SampleKind = Literal["gained", "lost", "level", "missed"]


class ChangeSample(JobValue, frozen=True, kw_only=True):
    """An event whose alert a rule gained, lost or raised at another level, or that an edited rule missed.

    `before` and `after` are the ids of the matching rules. `reasons` explain the verdict of the changed ruleset.
    """

    kind: SampleKind
    event: SampleEvent
    before: tuple[int, ...]
    after: tuple[int, ...]
    reasons: tuple[str, ...]


class ComparedRule(JobValue, frozen=True, kw_only=True):
    """A rule of either ruleset. A level is None if that ruleset lacks the rule. `is_edited`: its text is new."""

    id: Amount
    description: str
    level_before: Amount | None
    level_after: Amount | None
    is_edited: bool


class NodeRuleCounts(JobValue, frozen=True, kw_only=True):
    """One rule on one node. `before` and `after` map days since 1970 to alerts.

    `gained` and `lost` count single events, so that a rule with equal sums but other events is noticed. `matches`
    counts the verdicts of the changed ruleset, with or without an alert.
    """

    rule: ComparedRule
    before: dict[int, Amount]
    after: dict[int, Amount]
    gained: Amount
    lost: Amount
    matches: Amount
    samples: tuple[ChangeSample, ...]


class NodeChanges(JobValue, frozen=True, kw_only=True, tag="rehearsal"):
    """The report of one node. An event that matches several Sigma rules is one alert."""

    alerts_before: Amount
    alerts_after: Amount
    rules: tuple[NodeRuleCounts, ...]


class RuleChange(JobValue, frozen=True, kw_only=True):
    """One rule in the whole cluster. `before` and `after` hold its alerts on each day of the period."""

    rule: ComparedRule
    change: ChangeKind
    before: tuple[int, ...]
    after: tuple[int, ...]
    gained: int
    lost: int
    matches: int
    samples: tuple[ChangeSample, ...]


class RehearsalResult(JobValue, frozen=True, kw_only=True, tag="rehearsal"):
    """All rules that raised an alert or were edited, by the kind and the size of their change."""

    alerts_before: int
    alerts_after: int
    rules: tuple[RuleChange, ...]

    def over_limit(self, max_alerts_per_day: int) -> list[RuleChange]:
        """Return the rules that raise more alerts than before, and more than the limit, on at least one day."""
        return [
            change
            for change in self.rules
            if any(
                after > max(before, max_alerts_per_day)
                for before, after in zip(change.before, change.after, strict=True)
            )
        ]


def merge_changes(reports: Sequence[NodeChanges], period: ReplayPeriod) -> RehearsalResult:
    """Return the sum of the nodes' reports. The first report that has a rule gives its description."""
    by_rule: dict[int, list[NodeRuleCounts]] = defaultdict(list)
    for counts in chain.from_iterable(report.rules for report in reports):
        by_rule[counts.rule.id].append(counts)
    rules = [_merge_rule_change(parts, period.days) for parts in by_rule.values()]
    kinds = get_args(ChangeKind)
    rules.sort(key=lambda each: (kinds.index(each.change), -each.gained - each.lost, each.rule.id))
    return RehearsalResult(
        alerts_before=sum(report.alerts_before for report in reports),
        alerts_after=sum(report.alerts_after for report in reports),
        rules=tuple(rules),
    )


def _merge_rule_change(parts: Sequence[NodeRuleCounts], days: range) -> RuleChange:
    before = tuple(sum(part.before.get(day, 0) for part in parts) for day in days)
    after = tuple(sum(part.after.get(day, 0) for part in parts) for day in days)
    gained, matches = sum(part.gained for part in parts), sum(part.matches for part in parts)
    change = _classify_change(parts[0].rule, sum(before), sum(after), gained, matches)
    kinds = {"never": ["missed"], "less": ["lost", "gained", "level"]}.get(
        change, ["gained", "lost", "level"]
    )
    groups = ([sample for sample in part.samples if sample.kind == kind] for kind in kinds for part in parts)
    return RuleChange(
        rule=parts[0].rule,
        change=change,
        before=before,
        after=after,
        gained=gained,
        lost=sum(part.lost for part in parts),
        matches=matches,
        samples=_take_in_turn(groups),
    )


def _classify_change(rule: ComparedRule, before: int, after: int, gained: int, matches: int) -> ChangeKind:
    if after > before:
        return "more" if before else "first"
    if after < before:
        return "less" if after else "gone"
    if not after:
        return "silent" if matches else "never"
    return "other" if gained or rule.level_before != rule.level_after else "same"


def _take_in_turn(groups: Iterable[list[ChangeSample]]) -> tuple[ChangeSample, ...]:
    """Return MAX_SAMPLES, one of each group in turn, so that every node and both directions are shown."""
    return tuple(islice(filter(None, chain.from_iterable(zip_longest(*groups))), MAX_SAMPLES))
