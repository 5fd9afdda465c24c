"""Sends events at increasing rates, until the manager is too slow. It opens no socket itself.

A manager holds a rate if all events were sent and every marked line became an alert in time. Unread events wait in the
kernel's buffers, so a rate that seems to be accepted at first may not be held.
"""

from __future__ import annotations

from dataclasses import dataclass

from garrison.bench.run import BenchmarkRun
from garrison.bench.scenarios.connect import connect_all

RATES = (
    500.0,
    1000.0,
    2000.0,
    3000.0,
    4000.0,
    6000.0,
    8000.0,
    10000.0,
    12000.0,
    15000.0,
    20000.0,
    25000.0,
    30000.0,
)
SENT_SHARE = 0.97
MAX_DELAY_S = 1.5
"""Maximum delay of the last mark, and of 99 % of all marks."""

DRAIN_TIMEOUT_S = 180.0
QUIET_S = 30.0
"""Missing events count as lost after this time without a new one."""

MODERATE_LOAD = 0.8
UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True, kw_only=True)
class RateStep:
    """The measurements of one rate.

    `drained_s` is the time from the end of sending to the last mark, or to the timeout.
    """

    wished: float
    sent: float
    alerts: float
    marks_sent: int
    marks_found: int
    received: int | None
    events: int
    drained_s: float
    median_s: float
    p99_s: float
    max_s: float
    cpu_s: float
    slowed: int
    wall_s: float
    sees_alerts: bool = True

    @property
    def is_held(self) -> bool:
        """True when the manager held the rate."""
        is_sent = self.sent >= self.wished * SENT_SHARE
        is_seen = self.marks_found >= self.marks_sent and not self.lost
        return is_sent and is_seen and max(self.drained_s, self.p99_s) <= MAX_DELAY_S

    @property
    def lost(self) -> int | None:
        """The number of events that were not analyzed; None if the manager does not count them.

        Events of other senders can make its count too high. It is not believed when more marks are missing.
        """
        if self.received is None:
            return None
        lost = max(0, self.events - self.received)
        return lost if lost >= self.missing_marks else None

    @property
    def missing_marks(self) -> int:
        """The marked lines without an alert. They are a sample, so at least this many events were lost."""
        return max(0, self.marks_sent - self.marks_found) if self.sees_alerts else 0

    def row(self) -> dict[str, float | str]:
        """Return a row of the table."""
        return {
            "wished/s": self.wished,
            "sent/s": round(self.sent, 1),
            "analyzed/s": UNKNOWN if self.lost is None else round((self.events - self.lost) / self.wall_s, 1),
            "alerts/s": round(self.alerts, 1),
            "lost": UNKNOWN if self.lost is None else self.lost,
            "median ms": round(self.median_s * 1000, 2),
            "p99 ms": round(self.p99_s * 1000, 2),
            "max ms": round(self.max_s * 1000, 2),
            "drained s": round(self.drained_s, 2),
            "CPU us/event": round(self.cpu_s / self.events * 1e6, 1) if self.events else 0.0,
            "held": float(self.is_held),
        }


async def play(run: BenchmarkRun) -> None:
    """Increase the rate until the manager does not hold it, or use all given rates; then note the results."""
    rates = run.options.rates or RATES
    await run.start_workers(events_per_s=max(rates))
    await run.get_keys()
    await connect_all(run)
    run.follower.begin()
    await run.sleep(2.0)
    if not run.sees_alerts:
        run.result.problems.append("no alert file to follow (--alerts): losses cannot be counted")
    steps = []
    for rate in rates:
        step = await _measure_rate_step(run, rate)
        steps.append(step)
        run.result.steps.append(step.row())
        run.say(_format_step(step))
        if not step.is_held and not run.options.rates:
            break
    await run.follower.end()
    record_results(run, steps)


def _format_step(step: RateStep) -> str:
    return (
        f"  {step.wished:,.0f}/s requested: {step.sent:,.0f}/s sent, {step.row()['lost']} lost, "
        f"p99 {step.p99_s * 1000:,.0f} ms, "
        f"{step.cpu_s / max(1, step.events) * 1e6:.0f} us an event, {'held' if step.is_held else 'not held'}"
    )


async def _measure_rate_step(run: BenchmarkRun, rate: float) -> RateStep:
    reader = run.follower.reader
    reader.take_latency()
    first, usage, at = await run.worker_pool.read(), run.usage(), run.now()
    records, marks, known = reader.records, reader.marks, await run.events_received()
    await run.flow(rate)
    await run.sleep(run.options.seconds)
    await run.flow(0.0)
    sending_s, last = run.now() - at, await run.worker_pool.read()
    drained_s = await _wait_until_drained(run, marks + last.marks - first.marks)
    wall_s = run.now() - at if drained_s > MAX_DELAY_S else sending_s + drained_s
    cpu_s = run.record_usage(usage, run.usage(), wall_s)
    now_known = await _wait_for_received_count(run, known, last.events - first.events)
    latency = reader.take_latency()
    return RateStep(
        wished=rate,
        sent=(last.events - first.events) / sending_s,
        events=last.events - first.events,
        alerts=(reader.records - records) / wall_s,
        marks_sent=last.marks - first.marks,
        marks_found=reader.marks - marks,
        received=now_known - known if known is not None and now_known is not None else None,
        drained_s=drained_s,
        median_s=latency.percentile(0.5),
        p99_s=latency.percentile(0.99),
        max_s=latency.maximum,
        cpu_s=cpu_s,
        slowed=last.slowed - first.slowed,
        wall_s=wall_s,
        sees_alerts=run.sees_alerts,
    )


async def _wait_for_received_count(run: BenchmarkRun, before: int | None, sent: int) -> int | None:
    """Return the number of received events when it is complete or stops growing; None if a manager does not report it.

    Events of other agents can arrive after the last mark.
    """
    if before is None:
        return None
    seen, seen_at = await run.events_received(), run.now()
    while seen is not None and seen < before + sent and run.now() - seen_at < QUIET_S:
        await run.sleep(0.2)
        if (now := await run.events_received()) != seen:
            seen, seen_at = now, run.now()
    return seen


async def _wait_until_drained(run: BenchmarkRun, wanted: int) -> float:
    """Wait until all marks have arrived and no data is unsent, or until nothing changes; return the seconds."""
    reader, began = run.follower.reader, run.now()
    seen, seen_at = (-1, -1), began
    while run.now() - began < DRAIN_TIMEOUT_S:
        unsent = (await run.worker_pool.read()).unsent_bytes
        if not unsent and (reader.marks >= wanted or not run.sees_alerts):
            return run.now() - began
        if (now_seen := (reader.records, unsent)) != seen:
            seen, seen_at = now_seen, run.now()
        elif run.now() - seen_at > QUIET_S:
            break
        await run.sleep(0.05)
    return run.now() - began


def record_results(run: BenchmarkRun, steps: list[RateStep]) -> None:
    """Note the results of all rates."""
    result = run.result
    held = [step for step in steps if step.is_held]
    if held:
        best = held[-1]
        result.note("throughput: highest rate held", best.sent, "1/s", "more")
        if best.cpu_s:
            result.note("throughput: events per CPU second", best.events / best.cpu_s, "", "more")
        comfortable = [step for step in held if step.wished <= MODERATE_LOAD * best.wished] or held[:1]
        result.note("throughput: line to alert at 80 %, median", comfortable[-1].median_s, "s", "less")
        result.note("throughput: line to alert at 80 %, 99 %", comfortable[-1].p99_s, "s", "less")
    over = next((step for step in steps if not step.is_held), None)
    if over is not None:
        result.note("beyond: wished", over.wished, "1/s")
        result.note("beyond: sent", over.sent, "1/s")
        if over.lost is not None:
            result.note("beyond: analyzed", (over.events - over.lost) / over.wall_s, "1/s", "more")
        result.note("beyond: turns slowed by back-pressure", over.slowed)
        result.note("beyond: caught up after", over.drained_s, "s", "less")
    lost = sum(step.missing_marks if step.lost is None else step.lost for step in steps)
    doubled, is_counted = run.follower.reader.doubled, all(step.lost is not None for step in steps)
    result.note("events lost", lost if is_counted else None, "", "less")
    if not held:
        result.problems.append(f"not even {steps[0].wished:,.0f} events/s were held")
    if lost:
        result.problems.append(
            f"{'' if is_counted else 'at least '}{lost} events were sent and are not known to have been analyzed"
        )
    if doubled:
        result.problems.append(f"{doubled} marked lines raised more than one alert")
