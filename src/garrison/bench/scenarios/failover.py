"""Kills a node: measures the time until its agents are active elsewhere, and effects on other agents. It opens no socket
itself."""

from __future__ import annotations

from garrison.bench.run import BenchmarkRun
from garrison.bench.scenarios.connect import MIN_RATE_PER_S, MIN_TIMEOUT_S, connect_all
from garrison.core.errors import Refused

SHARES = (0.5, 0.9, 0.99, 1.0)


async def play(run: BenchmarkRun) -> None:
    """Distribute the agents over the managers, kill the last one, and wait until all agents are connected again."""
    options, result = run.options, run.result
    if len(run.targets) < 2:
        raise Refused(
            "failover: two or more managers are needed: give --manager for each, or --start --nodes 3"
        )
    await run.start_workers()
    await run.get_keys()
    tally = await connect_all(run, spreads=True)
    if tally.up < options.agents:
        return
    await run.sleep(options.keepalive_s)
    first = await run.worker_pool.read()
    before, at = run.usage(), run.now()
    run.say(f"{await run.kill_chosen_node()} ...")
    lowest, reached = first.up, dict.fromkeys(SHARES, 0.0)
    gone = 0
    within_s = MIN_TIMEOUT_S + options.agents / MIN_RATE_PER_S
    while run.now() - at < within_s:
        now = await run.worker_pool.read()
        lowest = min(lowest, now.up)
        gone = max(gone, now.dropped - first.dropped)
        away = options.agents - now.up
        for share in SHARES:
            if gone and away <= round(gone * (1 - share)):
                reached[share] = reached[share] or run.now() - at
            else:
                reached[share] = 0.0
        if reached[1.0] and run.now() - at > 2.0:
            break
        await run.sleep(0.05)
    last = await run.worker_pool.read()
    run.record_usage(before, run.usage(), run.now() - at)
    result.note("failover: agents that lost their node", gone, "")
    for share in SHARES:
        if reached[share]:
            result.note(f"failover: {share:.0%} of them active elsewhere after", reached[share], "s", "less")
    result.note("failover: attempts that failed", last.failed - first.failed, "")
    result.note("failover: refused", last.refused - first.refused, "", "less")
    expected = sum((number % len(run.targets)) == len(run.targets) - 1 for number in range(options.agents))
    result.note("failover: other agents disturbed", max(0, gone - expected), "", "less")
    result.note("failover: late answers", last.late - first.late, "", "less")
    if last.up < options.agents:
        result.problems.append(
            f"{options.agents - last.up} agents were not active again after {within_s:.0f} s"
        )
    if gone > expected:
        result.problems.append(f"{gone - expected} agents of the other nodes lost their connection")
