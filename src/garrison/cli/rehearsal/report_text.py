"""Formats the status and result of a history job as text for a terminal. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from garrison.cli.terminal.output import format_table
from garrison.core.log import join_first
from garrison.core.times import format_duration, format_utc_time
from garrison.history.rehearsal.changes import ChangeSample, RehearsalResult, RuleChange
from garrison.history.rehearsal.hunt import HuntResult
from garrison.history.rehearsal.period import ReplayPeriod, SampleEvent
from garrison.history.rehearsal.rpc import JobStatus
from garrison.history.rehearsal.silence import SilenceResult
from garrison.web.answers.reports import SourceCheck

CHANGE_LABELS = {
    "first": "first time",
    "more": "more",
    "less": "less",
    "gone": "no longer",
    "other": "other alerts",
    "silent": "no alert",
    "never": "never",
}
STATE_MESSAGES = {
    "running": "The job is still running.",
    "partial": "INCOMPLETE: some events are missing or were counted apart; see the notes of the nodes.",
    "stopped": "STOPPED: the result covers only the events that were read until then.",
    "failed": "FAILED: no node has a result.",
}
BARS = "·▁▂▃▄▅▆▇█"
MAX_BARS = 31
"""Maximum width of a bar chart, in characters."""
MAX_UNUSED_ROWS = 30
"""Maximum number of table rows for rules that never fire.

If there are more such rules, one summary line replaces their rows.
"""
MAX_LISTED = 6
"""Maximum number of ids or names to print in one list."""
MAX_LISTED_HOSTS = 100
"""Maximum number of names to print of the hosts that lack the same sources. `--json` has all."""

_LACKS = {
    "feed": "there is no feed of indicators (garrison indicators add)",
    "places": "there is no database of places (garrison places install)",
}


def format_job_status(status: JobStatus, max_sample_events: int) -> Iterator[str]:
    """Yield the text lines of a history job's report.

    At most `max_sample_events` events are shown for each rule or indicator.
    """
    job = status.job
    senders = f" of group {job.group}" if job.group else ""
    yield (
        f"{status.events:,} events{senders} from {format_utc_time(job.period.since)} to "
        f"{format_utc_time(job.period.until)}"
    )
    yield from _format_node_statuses(status)
    yield ""
    match status.result:
        case RehearsalResult() as result:
            yield from _format_rule_backtest_result(result, max_sample_events)
            for rule_result in (
                rule_result for rule_result in result.rules if rule_result.rule.id in status.over_limit
            ):
                yield (
                    f"\nOVER THE LIMIT: rule {rule_result.rule.id} raises {max(rule_result.after):,} alerts on one day; "
                    f"{job.max_alerts_per_day:,} are allowed."
                )
        case HuntResult() as result:
            yield from _format_indicator_hunt_result(result, job.period, max_sample_events)
        case SilenceResult() as result:
            yield from _format_silent_sources_result(result, job.period)
            yield from _format_missing_sources(result.hosts, is_complete=status.state == "done")
        case None if status.state == "done":
            yield "The history has no events in this period. See --since, and <history> in ossec.conf."
    if status.state in STATE_MESSAGES:
        yield STATE_MESSAGES[status.state]


def _format_node_statuses(status: JobStatus) -> Iterator[str]:
    notes = defaultdict(list)
    for node, node_status in status.nodes.items():
        since = f", the first at {format_utc_time(node_status.first_at)}" if node_status.first_at else ""
        yield f"  {node}: {node_status.state}, {node_status.events:,} events{since}"
        for note in node_status.notes:
            notes[note].append(node)
    for note, nodes in notes.items():
        yield note if len(nodes) == len(status.nodes) else f"{', '.join(nodes)}: {note}"


def format_bar_chart(daily_counts: Sequence[int], max_count: int) -> str:
    """Return a one-line bar chart of daily counts, scaled to `max_count`.

    For long periods, each bar shows the busiest of several days.
    """
    step = -(-len(daily_counts) // MAX_BARS)
    peaks = (max(daily_counts[start : start + step]) for start in range(0, len(daily_counts), step))
    return "".join(BARS[-(-peak * (len(BARS) - 1) // max(max_count, 1))] for peak in peaks)


def _format_rule_backtest_result(result: RehearsalResult, max_sample_events: int) -> Iterator[str]:
    changed = [rule_result for rule_result in result.rules if rule_result.change != "same"]
    yield f"Alerts: {result.alerts_before:,} with the present ruleset, {result.alerts_after:,} with the changed one."
    yield f"Rules: {len(changed):,} with a change, {len(result.rules) - len(changed):,} with the same alerts."
    if (
        len(never := [rule_result.rule.id for rule_result in changed if rule_result.change == "never"])
        > MAX_UNUSED_ROWS
    ):
        yield f"These new or edited rules match no event: {join_first(never, MAX_LISTED)}."
        changed = [rule_result for rule_result in changed if rule_result.change != "never"]
    if changed:
        yield ""
        yield format_table(
            ["rule", "level", "fires", "before", "after", "by day", "description"],
            map(_format_rule_row, changed),
        )
    for rule_result in changed:
        for sample in rule_result.samples[:max_sample_events]:
            yield from _format_event_affected_by_rule_change(rule_result.rule.id, sample)


def _format_rule_row(rule_change: RuleChange) -> list[str]:
    rule, top = rule_change.rule, max(rule_change.before + rule_change.after)
    levels = dict.fromkeys(str(level) for level in (rule.level_before, rule.level_after) if level is not None)
    sums = f"{sum(rule_change.before):,}", f"{sum(rule_change.after):,}"
    days = f"{format_bar_chart(rule_change.before, top)} > {format_bar_chart(rule_change.after, top)}"
    return [
        str(rule.id),
        " > ".join(levels),
        CHANGE_LABELS[rule_change.change],
        *sums,
        days,
        rule.description,
    ]


def _format_event_affected_by_rule_change(rule_id: int, sample: ChangeSample) -> Iterator[str]:
    verb = {"gained": "gains", "lost": "loses", "level": "gives another level to", "missed": "misses"}[
        sample.kind
    ]
    yield ""
    yield f"Rule {rule_id} {verb} this event (before: {join_first(sample.before, MAX_LISTED) or 'no rule'}):"
    yield from _format_event(sample.event)
    yield from (f"    {reason}" for reason in sample.reasons)


def _format_event(event: SampleEvent) -> tuple[str, str]:
    return f"  {format_utc_time(event.at)}  {event.location}", f"  {event.log}"


def _format_indicator_hunt_result(
    result: HuntResult, period: ReplayPeriod, max_sample_events: int
) -> Iterator[str]:
    yield f"Indicators found: {len(result.sightings):,}"
    for sighting in result.sightings:
        days = [sighting.days.get(day, 0) for day in period.days]
        yield ""
        yield f"{sighting.indicator}  {sighting.events:,} events  {format_bar_chart(days, max(days))}"
        yield f"  first {format_utc_time(sighting.first_at)}, last {format_utc_time(sighting.last_at)}"
        yield "  from " + join_first(
            [f"{sender}: {count:,}" for sender, count in sighting.senders.items()], MAX_LISTED
        )
        yield from (
            f"  {line}" for sample in sighting.samples[:max_sample_events] for line in _format_event(sample)
        )


def _format_silent_sources_result(result: SilenceResult, period: ReplayPeriod) -> Iterator[str]:
    yield f"Silent sources: {len(result.sources):,} of {result.watched:,} with a habit"
    if result.sources:
        rows = (
            [
                source.kind,
                f"{source.agent_id} {source.agent_name} {source.location}".strip(),
                format_utc_time(source.last_at),
                format_duration(period.until - source.last_at),
                format_duration(source.usual_pause_s),
            ]
            for source in result.sources
        )
        yield format_table(["kind", "source", "last event", "silent for", "usual pause"], rows)
    yield f"\nDecoders that stopped matching: {len(result.decoders):,}"
    if result.decoders:
        rows = (
            [
                decoder.decoder,
                decoder.program,
                f"no {decoder.loss}",
                format_utc_time(decoder.last_at),
                format_utc_time(decoder.undecoded_at),
            ]
            for decoder in result.decoders
        )
        yield format_table(["decoder", "program", "reads", "since", "program last logged"], rows)
    yield f"\nRules that cannot fire here: {sum(len(rule_group.rules) for rule_group in result.rules):,}"
    for rule_group in result.rules:
        if lack := _LACKS.get(rule_group.reason):
            yield f"  {join_first(rule_group.rules, MAX_LISTED)}: {lack}"
        elif rule_group.reason == "field":
            yield (
                f"  {join_first(rule_group.rules, MAX_LISTED)}: no decoder gives the field "
                f"'{rule_group.field}' that rule {rule_group.cause} needs"
            )
        else:
            yield (
                f"  {join_first(rule_group.rules, MAX_LISTED)}: parent {rule_group.cause} never matched "
                f"({rule_group.description})"
            )
    if result.sigma_rules:
        yield f"\nSigma rules without data: {sum(len(group.rules) for group in result.sigma_rules):,}"
    for group in result.sigma_rules:
        yield f"  {join_first(group.rules, MAX_LISTED)}: no event came from the log source {group.source}"


def _format_missing_sources(check: SourceCheck | None, *, is_complete: bool) -> Iterator[str]:
    if check is None:
        yield "\nHosts that lack a source: not checked, because a node runs an earlier release"
        return
    yield f"\nHosts that lack a source: {sum(len(group.hosts) for group in check.lacking):,} of {check.checked:,}"
    if check.without_system:
        yield f"Hosts not checked, because their agent has not reported its system yet: {check.without_system:,}"
    if check.on_other_systems:
        yield f"Hosts not checked, because they run neither Windows nor Linux: {check.on_other_systems:,}"
    if check.lacking and not is_complete:
        yield "INCOMPLETE: some events were not read, so these hosts may send more."
    for group in check.lacking:
        remark = "" if group.has_events else "; no event at all"
        yield f"\n{join_first(list(group.hosts.values()), MAX_LISTED_HOSTS)} ({group.platform}{remark})"
        rows = [[source.name, source.wakes, source.rules] for source in group.sources]
        rows += [["all of them", group.wakes, ""]] if len(rows) > 1 else []
        yield format_table(["missing source", "rules it would wake", "rules that read it"], rows)
    if check.lacking:
        yield "\n'garrison agents preset' gives the sources to a group: see docs/host-sources.md."
