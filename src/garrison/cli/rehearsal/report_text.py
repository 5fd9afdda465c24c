"""The status of a job as text for a terminal. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from garrison.cli.terminal.output import table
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


def status_lines(status: JobStatus, samples: int) -> Iterator[str]:
    """Yield the report, with at most `samples` events for each rule or indicator."""
    job = status.job
    senders = f" of group {job.group}" if job.group else ""
    yield f"{status.events:,} events{senders} from {utc_text(job.period.since)} to {utc_text(job.period.until)}"
    yield from _node_lines(status)
    yield ""
    match status.result:
        case RehearsalResult() as result:
            yield from _rehearsal_lines(result, samples)
            for each in (each for each in result.rules if each.rule.id in status.over_limit):
                yield (
                    f"\nOVER THE LIMIT: rule {each.rule.id} raises {max(each.after):,} alerts on one day; "
                    f"{job.max_alerts_per_day:,} are allowed."
                )
        case HuntResult() as result:
            yield from _hunt_lines(result, job.period, samples)
        case SilenceResult() as result:
            yield from _silence_lines(result, job.period)
        case None if status.state == "done":
            yield "The history has no events in this period. See --since, and <history> in ossec.conf."
    if status.state in STATES:
        yield STATES[status.state]


def _node_lines(status: JobStatus) -> Iterator[str]:
    notes = defaultdict(list)
    for node, each in status.nodes.items():
        since = f", the first at {utc_text(each.first_at)}" if each.first_at else ""
        yield f"  {node}: {each.state}, {each.events:,} events{since}"
        for note in each.notes:
            notes[note].append(node)
    for note, nodes in notes.items():
        yield note if len(nodes) == len(status.nodes) else f"{', '.join(nodes)}: {note}"


def chart(days: Sequence[int], top: int) -> str:
    """Return one bar for each day, full at `top`. In long periods a bar shows the busiest of several days."""
    step = -(-len(days) // MAX_BARS)
    peaks = (max(days[at : at + step]) for at in range(0, len(days), step))
    return "".join(BARS[-(-peak * (len(BARS) - 1) // max(top, 1))] for peak in peaks)


def _rehearsal_lines(result: RehearsalResult, samples: int) -> Iterator[str]:
    changed = [each for each in result.rules if each.change != "same"]
    yield f"Alerts: {result.alerts_before:,} with the present ruleset, {result.alerts_after:,} with the changed one."
    yield f"Rules: {len(changed):,} with a change, {len(result.rules) - len(changed):,} with the same alerts."
    if len(never := [each.rule.id for each in changed if each.change == "never"]) > MAX_UNUSED_ROWS:
        yield f"These new or edited rules match no event: {_listed(never)}."
        changed = [each for each in changed if each.change != "never"]
    if changed:
        yield ""
        yield table(
            ["rule", "level", "fires", "before", "after", "by day", "description"], map(_rule_row, changed)
        )
    for each in changed:
        for sample in each.samples[:samples]:
            yield from _sample_lines(each.rule.id, sample)


def _rule_row(each: RuleChange) -> list[str]:
    rule, top = each.rule, max(each.before + each.after)
    levels = dict.fromkeys(str(level) for level in (rule.level_before, rule.level_after) if level is not None)
    sums = f"{sum(each.before):,}", f"{sum(each.after):,}"
    days = f"{chart(each.before, top)} > {chart(each.after, top)}"
    return [str(rule.id), " > ".join(levels), CHANGES[each.change], *sums, days, rule.description]


def _sample_lines(rule: int, sample: ChangeSample) -> Iterator[str]:
    verb = {"gained": "gains", "lost": "loses", "level": "gives another level to", "missed": "misses"}[
        sample.kind
    ]
    yield ""
    yield f"Rule {rule} {verb} this event (before: {_listed(sample.before) or 'no rule'}):"
    yield from _event_lines(sample.event)
    yield from (f"    {reason}" for reason in sample.reasons)


def _event_lines(event: SampleEvent) -> tuple[str, str]:
    return f"  {utc_text(event.at)}  {event.location}", f"  {event.log}"


def _hunt_lines(result: HuntResult, period: ReplayPeriod, samples: int) -> Iterator[str]:
    yield f"Indicators found: {len(result.sightings):,}"
    for each in result.sightings:
        days = [each.days.get(day, 0) for day in period.days]
        yield ""
        yield f"{each.indicator}  {each.events:,} events  {chart(days, max(days))}"
        yield f"  first {utc_text(each.first_at)}, last {utc_text(each.last_at)}"
        yield "  from " + _listed([f"{sender}: {count:,}" for sender, count in each.senders.items()])
        yield from (f"  {line}" for sample in each.samples[:samples] for line in _event_lines(sample))


def _silence_lines(result: SilenceResult, period: ReplayPeriod) -> Iterator[str]:
    yield f"Silent sources: {len(result.sources):,} of {result.watched:,} with a habit"
    if result.sources:
        rows = (
            [
                each.kind,
                f"{each.agent_id} {each.agent_name} {each.location}".strip(),
                utc_text(each.last_at),
                duration_text(period.until - each.last_at),
                duration_text(each.usual_pause_s),
            ]
            for each in result.sources
        )
        yield table(["kind", "source", "last event", "silent for", "usual pause"], rows)
    yield f"\nDecoders that stopped matching: {len(result.decoders):,}"
    if result.decoders:
        rows = (
            [
                each.decoder,
                each.program,
                f"no {each.loss}",
                utc_text(each.last_at),
                utc_text(each.undecoded_at),
            ]
            for each in result.decoders
        )
        yield table(["decoder", "program", "reads", "since", "program last logged"], rows)
    yield f"\nRules that cannot fire here: {sum(len(each.rules) for each in result.rules):,}"
    for each in result.rules:
        if each.reason == "field":
            yield f"  {_listed(each.rules)}: no decoder gives the field '{each.field}' that rule {each.cause} needs"
        else:
            yield f"  {_listed(each.rules)}: parent {each.cause} never matched ({each.description})"


def _listed(items: Sequence[object]) -> str:
    more = f" and {len(items) - MAX_LISTED:,} more" if len(items) > MAX_LISTED else ""
    return ", ".join(map(str, items[:MAX_LISTED])) + more
