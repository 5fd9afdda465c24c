"""Benchmark scenario with steadily connected agents: measures keepalive responses, lost connections, CPU and memory.

It opens no socket itself.
"""

from __future__ import annotations

from garrison.bench.load.tally import LoadTally
from garrison.bench.run import BenchmarkRun
from garrison.bench.scenarios.connect import connect_all_agents_and_measure
from garrison.bench.usage import sum_memory_bytes


async def run_steady_state_benchmark(run: BenchmarkRun) -> None:
    """Connect all agents and wait for two keepalive intervals.

    Then measure keepalive responses, lost connections, CPU and memory for `--seconds`.
    """
    options, result = run.options, run.result
    await run.start_load_processes(events_per_s=options.rate)
    await run.provision_agent_keys()
    idle_memory_bytes = sum_memory_bytes(run.read_process_usage())
    await connect_all_agents_and_measure(run)
    run.say("the manager settles ...")
    await run.sleep(min(2 * options.keepalive_s, options.seconds))
    run.follower.start()
    await run.set_event_rate(options.rate)
    before, started_at, first = run.read_process_usage(), run.now(), await run.worker_pool.read_counters()
    lowest = await _track_min_connected_agents(run, first)
    seconds, after, last = (
        run.now() - started_at,
        run.read_process_usage(),
        await run.worker_pool.read_counters(),
    )
    await run.set_event_rate(0.0)
    await run.sleep(min(1.0, options.seconds))
    await run.follower.stop()
    cpu_s = run.record_cpu_and_memory_usage(before, after, seconds)
    keepalives = last.keepalives - first.keepalives
    result.record_measurement("steady: seconds", seconds, "s")
    result.record_measurement("steady: keepalives", keepalives / seconds, "1/s")
    result.record_measurement("steady: answers", (last.acks - first.acks) / seconds, "1/s")
    result.record_measurement("steady: late answers", last.late - first.late, "", "less")
    result.record_measurement("steady: connections dropped", last.dropped - first.dropped, "", "less")
    result.record_measurement("steady: fewest agents connected", lowest, "", "more")
    result.record_duration_percentiles("steady: keepalive to answer", last.ack)
    if options.rate:
        result.record_measurement("steady: events", (last.events - first.events) / seconds, "1/s")
        result.record_duration_percentiles("steady: line to alert", run.follower.reader.latency)
    if after:
        result.record_measurement("steady: cores used", cpu_s / seconds, "", "less")
        if keepalives and not options.rate:
            result.record_measurement("steady: CPU of a keepalive", cpu_s / keepalives, "s", "less")
        memory = sum_memory_bytes(after)
        result.record_measurement("memory: of all processes", memory / 1e6, "MB", "less")
        result.record_measurement("memory: without agents", idle_memory_bytes / 1e6, "MB", "less")
        result.record_measurement("memory: all in, per agent", memory / options.agents / 1000, "kB", "less")
    result.record_measurement("load: cores used by the benchmark", (last.cpu_s - first.cpu_s) / seconds, "")
    _record_connection_problems(run, first, last, lowest)


async def _track_min_connected_agents(run: BenchmarkRun, first_tally: LoadTally) -> int:
    """Return the lowest number of connected agents during the measurement."""
    lowest, started_at = first_tally.up, run.now()
    while (left := run.options.seconds - (run.now() - started_at)) > 0:
        await run.sleep(min(1.0, left))
        lowest = min(lowest, (await run.worker_pool.read_counters()).up)
    return lowest


def _record_connection_problems(
    run: BenchmarkRun, first_tally: LoadTally, last_tally: LoadTally, min_connected: int
) -> None:
    problems = run.result.problems
    if dropped := last_tally.dropped - first_tally.dropped:
        problems.append(f"{dropped} connections were dropped by the manager")
    if late := last_tally.late - first_tally.late:
        problems.append(f"{late} keepalives had no answer when the next one was due")
    if min_connected < run.options.agents and not problems:
        problems.append(f"at one time only {min_connected} of {run.options.agents} agents were connected")
