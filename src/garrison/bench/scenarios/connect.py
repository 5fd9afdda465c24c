"""All agents connect at once: measures rate, cost for each agent, and lost connections. It opens no socket itself."""

from __future__ import annotations

from garrison.bench.load.tally import LoadTally
from garrison.bench.run import BenchmarkRun
from garrison.bench.usage import memory_bytes

MIN_TIMEOUT_S = 60.0
MIN_RATE_PER_S = 50.0
"""Slower managers are not measured to the end."""


async def play(run: BenchmarkRun) -> None:
    """Connect all agents and note the results."""
    await run.start_workers()
    await run.get_keys()
    await connect_all(run)


async def connect_all(run: BenchmarkRun, *, spreads: bool = False) -> LoadTally:
    """Connect all agents, note the results and return the counts."""
    agents = run.options.agents
    await run.set_up(spreads=spreads)
    before = run.usage()
    run.say(f"{agents} agents connect ...")
    seconds, tally = await run.connect(MIN_TIMEOUT_S + agents / MIN_RATE_PER_S)
    after = run.usage()
    result = run.result
    result.note("agents connected", tally.up, "", "more")
    result.note("connect: all up after", seconds, "s", "less")
    result.note("connect: rate", tally.connects / seconds, "1/s", "more")
    result.record_durations("connect: hello to answer", tally.hello)
    result.note("connect: attempts without answer", tally.failed, "", "less")
    result.note("connect: refused", tally.refused, "", "less")
    cpu_s = run.record_usage(before, after, seconds)
    if after and tally.connects:
        result.note("connect: CPU of an agent", cpu_s / tally.connects, "s", "less")
        grown = memory_bytes(after) - memory_bytes(before)
        result.note("memory: growth per agent", grown / tally.connects / 1000, "kB", "less")
    if tally.up < agents:
        result.problems.append(f"only {tally.up} of {agents} agents were connected after {seconds:.0f} s")
    return tally
