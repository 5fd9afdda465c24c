"""Connected agents: measures the answers to keepalives, lost connections and the cost. It opens no socket itself."""

from __future__ import annotations

from garrison.bench.load.tally import LoadTally
from garrison.bench.run import BenchmarkRun
from garrison.bench.scenarios.connect import connect_all
from garrison.bench.usage import memory_bytes


async def play(run: BenchmarkRun) -> None:
    """Connect all agents, wait for two keepalives, then measure for the given time."""
    options, result = run.options, run.result
    await run.start_workers(events_per_s=options.rate)
    await run.get_keys()
    empty = memory_bytes(run.usage())
    await connect_all(run)
    run.say("the manager settles ...")
    await run.sleep(min(2 * options.keepalive_s, options.seconds))
    run.follower.begin()
    await run.flow(options.rate)
    before, at, first = run.usage(), run.now(), await run.worker_pool.read()
    lowest = await _watch_connected_agents(run, first)
    seconds, after, last = run.now() - at, run.usage(), await run.worker_pool.read()
    await run.flow(0.0)
    await run.sleep(min(1.0, options.seconds))
    await run.follower.end()
    cpu_s = run.record_usage(before, after, seconds)
    keepalives = last.keepalives - first.keepalives
    result.note("steady: seconds", seconds, "s")
    result.note("steady: keepalives", keepalives / seconds, "1/s")
    result.note("steady: answers", (last.acks - first.acks) / seconds, "1/s")
    result.note("steady: late answers", last.late - first.late, "", "less")
    result.note("steady: connections dropped", last.dropped - first.dropped, "", "less")
    result.note("steady: fewest agents connected", lowest, "", "more")
    result.record_durations("steady: keepalive to answer", last.ack)
    if options.rate:
        result.note("steady: events", (last.events - first.events) / seconds, "1/s")
        result.record_durations("steady: line to alert", run.follower.reader.latency)
    if after:
        result.note("steady: cores used", cpu_s / seconds, "", "less")
        if keepalives and not options.rate:
            result.note("steady: CPU of a keepalive", cpu_s / keepalives, "s", "less")
        memory = memory_bytes(after)
        result.note("memory: of all processes", memory / 1e6, "MB", "less")
        result.note("memory: without agents", empty / 1e6, "MB", "less")
        result.note("memory: all in, per agent", memory / options.agents / 1000, "kB", "less")
    result.note("load: cores used by the benchmark", (last.cpu_s - first.cpu_s) / seconds, "")
    _record_problems(run, first, last, lowest)


async def _watch_connected_agents(run: BenchmarkRun, first: LoadTally) -> int:
    """Return the lowest number of connected agents during the measurement."""
    lowest, began = first.up, run.now()
    while (left := run.options.seconds - (run.now() - began)) > 0:
        await run.sleep(min(1.0, left))
        lowest = min(lowest, (await run.worker_pool.read()).up)
    return lowest


def _record_problems(run: BenchmarkRun, first: LoadTally, last: LoadTally, lowest: int) -> None:
    problems = run.result.problems
    if dropped := last.dropped - first.dropped:
        problems.append(f"{dropped} connections were dropped by the manager")
    if late := last.late - first.late:
        problems.append(f"{late} keepalives had no answer when the next one was due")
    if lowest < run.options.agents and not problems:
        problems.append(f"at one time only {lowest} of {run.options.agents} agents were connected")
