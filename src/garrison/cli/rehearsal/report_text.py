"""The status of a job as text for a terminal. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from garrison.cli.terminal.output import format_table
from garrison.core.times import duration_text, utc_text
from garrison.history.rehearsal.changes import ChangeSample, RehearsalResult, RuleChange
from garrison.history.rehearsal.hunt import HuntResult
from garrison.history.rehearsal.period import ReplayPeriod, SampleEvent
from garrison.history.rehearsal.rpc import JobStatus
from garrison.history.rehearsal.silence import SilenceResult

CHANGES = {
    "first": "first time",
    "more": "more",
    "less": "less",
    "gone": "no longer",
    "other": "other alerts",
    "silent": "no alert",
    "never": "never",
}
STATES = {
    "running": "The job is still running.",
    "partial": "INCOMPLETE: the result lacks some events; see the notes of the nodes.",
    "stopped": "STOPPED: the result covers only the events that were read until then.",
    "failed": "FAILED: no node has a result.",
}
BARS = "·▁▂▃▄▅▆▇█"
MAX_BARS = 31
"""Width of a chart."""
MAX_UNUSED_ROWS = 30
"""Rows of rules that never fire; more become one line."""
MAX_LISTED = 6
"""Ids or names in one cell."""


def format_job_status(status: JobStatus, samples: int) -> Iterator[str]:
    """Yield the report, with at most `samples` events for each rule or indicator."""
    job = status.job
    senders = f" of group {job.group}" if job.group else ""
    yield f"{status.events:,} events{senders} from {utc_text(job.period.since)} to {utc_text(job.period.until)}"
    yield from _format_nodes(status)
    yield ""
    match status.result:
        case RehearsalResult() as result:
            yield from _format_rehearsal_result(result, samples)
            for rule_result in (
                rule_result for rule_result in result.rules if rule_result.rule.id in status.over_limit
            ):
                yield (
                    f"\nOVER THE LIMIT: rule {rule_result.rule.id} raises {max(rule_result.after):,} alerts on one day; "
                    f"{job.max_alerts_per_day:,} are allowed."
                )
        case HuntResult() as result:
            yield from _format_hunt_result(result, job.period, samples)
        case SilenceResult() as result:
            yield from _format_silence_result(result, job.period)
        case None if status.state == "done":
            yield "The history has no events in this period. See --since, and <history> in ossec.conf."
    if status.state in STATES:
        yield STATES[status.state]


def _format_nodes(status: JobStatus) -> Iterator[str]:
    notes = defaultdict(list)
    for node, node_status in status.nodes.items():
        since = f", the first at {utc_text(node_status.first_at)}" if node_status.first_at else ""
        yield f"  {node}: {node_status.state}, {node_status.events:,} events{since}"
        for note in node_status.notes:
            notes[note].append(node)
    for note, nodes in notes.items():
        yield note if len(nodes) == len(status.nodes) else f"{', '.join(nodes)}: {note}"


def format_bar_chart(days: Sequence[int], top: int) -> str:
    """Return one bar for each day, full at `top`. In long periods a bar shows the busiest of several days."""
    step = -(-len(days) // MAX_BARS)
    peaks = (max(days[at : at + step]) for at in range(0, len(days), step))
    return "".join(BARS[-(-peak * (len(BARS) - 1) // max(top, 1))] for peak in peaks)


def _format_rehearsal_result(result: RehearsalResult, samples: int) -> Iterator[str]:
    changed = [rule_result for rule_result in result.rules if rule_result.change != "same"]
    yield f"Alerts: {result.alerts_before:,} with the present ruleset, {result.alerts_after:,} with the changed one."
    yield f"Rules: {len(changed):,} with a change, {len(result.rules) - len(changed):,} with the same alerts."
    if (
        len(never := [rule_result.rule.id for rule_result in changed if rule_result.change == "never"])
        > MAX_UNUSED_ROWS
    ):
        yield f"These new or edited rules match no event: {_format_truncated_list(never)}."
        changed = [rule_result for rule_result in changed if rule_result.change != "never"]
    if changed:
        yield ""
        yield format_table(
            ["rule", "level", "fires", "before", "after", "by day", "description"],
            map(_format_rule_row, changed),
        )
    for rule_result in changed:
        for sample in rule_result.samples[:samples]:
            yield from _format_sample(rule_result.rule.id, sample)


def _format_rule_row(each: RuleChange) -> list[str]:
    rule, top = each.rule, max(each.before + each.after)
    levels = dict.fromkeys(str(level) for level in (rule.level_before, rule.level_after) if level is not None)
    sums = f"{sum(each.before):,}", f"{sum(each.after):,}"
    days = f"{format_bar_chart(each.before, top)} > {format_bar_chart(each.after, top)}"
    return [str(rule.id), " > ".join(levels), CHANGES[each.change], *sums, days, rule.description]


def _format_sample(rule: int, sample: ChangeSample) -> Iterator[str]:
    verb = {"gained": "gains", "lost": "loses", "level": "gives another level to", "missed": "misses"}[
        sample.kind
    ]
    yield ""
    yield f"Rule {rule} {verb} this event (before: {_format_truncated_list(sample.before) or 'no rule'}):"
    yield from _format_event(sample.event)
    yield from (f"    {reason}" for reason in sample.reasons)


def _format_event(event: SampleEvent) -> tuple[str, str]:
    return f"  {utc_text(event.at)}  {event.location}", f"  {event.log}"


def _format_hunt_result(result: HuntResult, period: ReplayPeriod, samples: int) -> Iterator[str]:
    yield f"Indicators found: {len(result.sightings):,}"
    for sighting in result.sightings:
        days = [sighting.days.get(day, 0) for day in period.days]
        yield ""
        yield f"{sighting.indicator}  {sighting.events:,} events  {format_bar_chart(days, max(days))}"
        yield f"  first {utc_text(sighting.first_at)}, last {utc_text(sighting.last_at)}"
        yield "  from " + _format_truncated_list(
            [f"{sender}: {count:,}" for sender, count in sighting.senders.items()]
        )
        yield from (f"  {line}" for sample in sighting.samples[:samples] for line in _format_event(sample))


def _format_silence_result(result: SilenceResult, period: ReplayPeriod) -> Iterator[str]:
    yield f"Silent sources: {len(result.sources):,} of {result.watched:,} with a habit"
    if result.sources:
        rows = (
            [
                source.kind,
                f"{source.agent_id} {source.agent_name} {source.location}".strip(),
                utc_text(source.last_at),
                duration_text(period.until - source.last_at),
                duration_text(source.usual_pause_s),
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
                utc_text(decoder.last_at),
                utc_text(decoder.undecoded_at),
            ]
            for decoder in result.decoders
        )
        yield format_table(["decoder", "program", "reads", "since", "program last logged"], rows)
    yield f"\nRules that cannot fire here: {sum(len(rule_group.rules) for rule_group in result.rules):,}"
    for rule_group in result.rules:
        if rule_group.reason == "field":
            yield (
                f"  {_format_truncated_list(rule_group.rules)}: no decoder gives the field "
                f"'{rule_group.field}' that rule {rule_group.cause} needs"
            )
        else:
            yield (
                f"  {_format_truncated_list(rule_group.rules)}: parent {rule_group.cause} never matched "
                f"({rule_group.description})"
            )


def _format_truncated_list(items: Sequence[object]) -> str:
    more = f" and {len(items) - MAX_LISTED:,} more" if len(items) > MAX_LISTED else ""
    return ", ".join(map(str, items[:MAX_LISTED])) + more
