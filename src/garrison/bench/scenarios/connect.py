"""Benchmark scenario in which all agents connect at once: measures the rate, the cost per agent, and failed
connections.

It opens no socket itself.
"""

from __future__ import annotations

from garrison.bench.load.tally import LoadTally
from garrison.bench.run import BenchmarkRun
from garrison.bench.usage import sum_memory_bytes

MIN_TIMEOUT_S = 60.0
MIN_RATE_PER_S = 50.0
"""The slowest expected rate of agent connections per second, used to compute the timeout.

With a slower manager, the measurement ends early.
"""


async def run_connect_benchmark(run: BenchmarkRun) -> None:
    """Run the connection benchmark: connect all agents and record the measurements."""
    await run.start_load_processes()
    await run.provision_agent_keys()
    await connect_all_agents_and_measure(run)


async def connect_all_agents_and_measure(
    run: BenchmarkRun, *, spread_over_managers: bool = False
) -> LoadTally:
    """Connect all simulated agents, record the connection measurements, and return the load counters."""
    agents = run.options.agents
    await run.assign_agents_to_load_processes(spread_over_managers=spread_over_managers)
    before = run.read_process_usage()
    run.say(f"{agents} agents connect ...")
    seconds, tally = await run.connect_agents(MIN_TIMEOUT_S + agents / MIN_RATE_PER_S)
    after = run.read_process_usage()
    result = run.result
    result.record_measurement("agents connected", tally.up, "", "more")
    result.record_measurement("connect: all up after", seconds, "s", "less")
    result.record_measurement("connect: rate", tally.connects / seconds, "1/s", "more")
    result.record_duration_percentiles("connect: hello to answer", tally.hello)
    result.record_measurement("connect: attempts without answer", tally.failed, "", "less")
    result.record_measurement("connect: refused", tally.refused, "", "less")
    cpu_s = run.record_cpu_and_memory_usage(before, after, seconds)
    if after and tally.connects:
        result.record_measurement("connect: CPU of an agent", cpu_s / tally.connects, "s", "less")
        grown = sum_memory_bytes(after) - sum_memory_bytes(before)
        result.record_measurement("memory: growth per agent", grown / tally.connects / 1000, "kB", "less")
    if tally.up < agents:
        result.problems.append(f"only {tally.up} of {agents} agents were connected after {seconds:.0f} s")
    return tally
