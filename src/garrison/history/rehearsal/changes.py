"""The differences between the alerts of two rulesets: one node's counts, and their sum over all nodes. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import chain, islice, zip_longest
from typing import Literal, get_args

from garrison.history.rehearsal.period import MAX_SAMPLES, Amount, JobValue, ReplayPeriod, SampleEvent

ChangeKind = Literal["first", "more", "less", "gone", "other", "silent", "never", "same"]
"""How a rule's alerts changed between two rulesets, in report order. docs/rehearsal.md explains each value."""
SampleKind = Literal["gained", "lost", "level", "missed"]


class ChangeSample(JobValue, frozen=True, kw_only=True):
    """A sample event that shows how a ruleset change affects one rule.

    `kind` says whether the rule gained an alert, lost one, changed its level, or nearly matched the event.

    `before` and `after` are the ids of the matching rules. `reasons` explain the verdict of the changed ruleset.
    """

    kind: SampleKind
    event: SampleEvent
    before: tuple[int, ...]
    after: tuple[int, ...]
    reasons: tuple[str, ...]


class ComparedRule(JobValue, frozen=True, kw_only=True):
    """One rule in a comparison of the current ruleset with a changed one.

    `level_before` is None for a new rule, and `level_after` is None for a removed rule. `is_edited` is True if the rule
    is new or its text changed.
    """

    id: Amount
    description: str
    level_before: Amount | None
    level_after: Amount | None
    is_edited: bool


class NodeRuleCounts(JobValue, frozen=True, kw_only=True):
    """One rule's alert counts on one node in a rule backtest.

    `before` and `after` hold the alerts per day (days since 1970) under the current and the changed ruleset.

    `gained` and `lost` count the events that newly alert or no longer alert, which shows a change even if the totals
    are equal. `matches` counts the events that match the rule in the changed ruleset, with or without an alert.
    """

    rule: ComparedRule
    before: dict[int, Amount]
    after: dict[int, Amount]
    gained: Amount
    lost: Amount
    matches: Amount
    samples: tuple[ChangeSample, ...]


class NodeChanges(JobValue, frozen=True, kw_only=True, tag="rehearsal"):
    """One node's report of a rehearsal (rule backtest). An event that matches several Sigma rules counts as one alert."""

    alerts_before: Amount
    alerts_after: Amount
    rules: tuple[NodeRuleCounts, ...]


class RuleChange(JobValue, frozen=True, kw_only=True):
    """The change in one rule's alerts across the cluster.

    `before` and `after` hold its alert count for each day of the period.
    """

    rule: ComparedRule
    change: ChangeKind
    before: tuple[int, ...]
    after: tuple[int, ...]
    gained: int
    lost: int
    matches: int
    samples: tuple[ChangeSample, ...]


class RehearsalResult(JobValue, frozen=True, kw_only=True, tag="rehearsal"):
    """The result of a rehearsal (rule backtest): all rules that raised an alert or were edited, sorted by the kind and
    size of their change.
    """

    alerts_before: int
    alerts_after: int
    rules: tuple[RuleChange, ...]

    def find_rules_over_limit(self, max_alerts_per_day: int) -> list[RuleChange]:
        """Return the rules that the ruleset change makes too noisy.

        On at least one day, such a rule raises more alerts than before and more than `max_alerts_per_day`.
        """
        return [
            change
            for change in self.rules
            if any(
                after > max(before, max_alerts_per_day)
                for before, after in zip(change.before, change.after, strict=True)
            )
        ]


def join_node_reports(first: NodeChanges, second: NodeChanges) -> NodeChanges:
    """Return one report with the counts of both. It may list a rule twice, and the merge adds such entries up."""
    return NodeChanges(
        alerts_before=first.alerts_before + second.alerts_before,
        alerts_after=first.alerts_after + second.alerts_after,
        rules=first.rules + second.rules,
    )


def merge_node_backtest_reports(reports: Sequence[NodeChanges], period: ReplayPeriod) -> RehearsalResult:
    """Merge the nodes' rehearsal reports into one result for the cluster.

    A rule's description comes from the first report that has the rule.
    """
    by_rule: dict[int, list[NodeRuleCounts]] = defaultdict(list)
    for counts in chain.from_iterable(report.rules for report in reports):
        by_rule[counts.rule.id].append(counts)
    rules = [_merge_rule_counts_of_all_nodes(parts, period.days) for parts in by_rule.values()]
    kinds = get_args(ChangeKind)
    rules.sort(
        key=lambda rule_change: (
            kinds.index(rule_change.change),
            -rule_change.gained - rule_change.lost,
            rule_change.rule.id,
        )
    )
    return RehearsalResult(
        alerts_before=sum(report.alerts_before for report in reports),
        alerts_after=sum(report.alerts_after for report in reports),
        rules=tuple(rules),
    )


def _merge_rule_counts_of_all_nodes(counts_per_node: Sequence[NodeRuleCounts], days: range) -> RuleChange:
    before = tuple(sum(part.before.get(day, 0) for part in counts_per_node) for day in days)
    after = tuple(sum(part.after.get(day, 0) for part in counts_per_node) for day in days)
    gained, matches = (
        sum(part.gained for part in counts_per_node),
        sum(part.matches for part in counts_per_node),
    )
    change = _classify_rule_alert_change(counts_per_node[0].rule, sum(before), sum(after), gained, matches)
    kinds = {"never": ["missed"], "less": ["lost", "gained", "level"]}.get(
        change, ["gained", "lost", "level"]
    )
    groups = (
        [sample for sample in part.samples if sample.kind == kind]
        for kind in kinds
        for part in counts_per_node
    )
    return RuleChange(
        rule=counts_per_node[0].rule,
        change=change,
        before=before,
        after=after,
        gained=gained,
        lost=sum(part.lost for part in counts_per_node),
        matches=matches,
        samples=_pick_samples_round_robin(groups),
    )


def _classify_rule_alert_change(
    rule: ComparedRule, alerts_before: int, alerts_after: int, gained: int, matches: int
) -> ChangeKind:
    if alerts_after > alerts_before:
        return "more" if alerts_before else "first"
    if alerts_after < alerts_before:
        return "less" if alerts_after else "gone"
    if not alerts_after:
        return "silent" if matches else "never"
    return "other" if gained or rule.level_before != rule.level_after else "same"


def _pick_samples_round_robin(groups: Iterable[list[ChangeSample]]) -> tuple[ChangeSample, ...]:
    """Return up to MAX_SAMPLES samples, picked round-robin from the groups, so that every node and both gained and lost
    alerts appear.
    """
    return tuple(islice(filter(None, chain.from_iterable(zip_longest(*groups))), MAX_SAMPLES))
