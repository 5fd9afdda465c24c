"""Benchmark scenario that kills a node.

It measures how soon that node's agents are active on other nodes, and whether other agents are disturbed. It opens no
socket itself.
"""

from __future__ import annotations

from garrison.bench.run import BenchmarkRun
from garrison.bench.scenarios.connect import MIN_RATE_PER_S, MIN_TIMEOUT_S, connect_all_agents_and_measure
from garrison.core.errors import Refused

SHARES = (0.5, 0.9, 0.99, 1.0)


async def run_failover_benchmark(run: BenchmarkRun) -> None:
    """Distribute the agents over the managers, kill the last manager, and measure the time until all agents are
    connected again.
    """
    options, result = run.options, run.result
    if len(run.targets) < 2:
        raise Refused(
            "failover: two or more managers are needed: give --manager for each, or --start --nodes 3"
        )
    await run.start_load_processes()
    await run.provision_agent_keys()
    tally = await connect_all_agents_and_measure(run, spread_over_managers=True)
    if tally.up < options.agents:
        return
    await run.sleep(options.keepalive_s)
    first = await run.worker_pool.read_counters()
    before, started_at = run.read_process_usage(), run.now()
    run.say(f"{await run.kill_node_for_failover()} ...")
    lowest, reached = first.up, dict.fromkeys(SHARES, 0.0)
    disconnected = 0
    timeout_s = MIN_TIMEOUT_S + options.agents / MIN_RATE_PER_S
    while run.now() - started_at < timeout_s:
        now = await run.worker_pool.read_counters()
        lowest = min(lowest, now.up)
        disconnected = max(disconnected, now.dropped - first.dropped)
        offline = options.agents - now.up
        for share in SHARES:
            if disconnected and offline <= round(disconnected * (1 - share)):
                reached[share] = reached[share] or run.now() - started_at
            else:
                reached[share] = 0.0
        if reached[1.0] and run.now() - started_at > 2.0:
            break
        await run.sleep(0.05)
    last = await run.worker_pool.read_counters()
    run.record_cpu_and_memory_usage(before, run.read_process_usage(), run.now() - started_at)
    result.record_measurement("failover: agents that lost their node", disconnected, "")
    for share in SHARES:
        if reached[share]:
            result.record_measurement(
                f"failover: {share:.0%} of them active elsewhere after", reached[share], "s", "less"
            )
    result.record_measurement("failover: attempts that failed", last.failed - first.failed, "")
    result.record_measurement("failover: refused", last.refused - first.refused, "", "less")
    expected = sum((number % len(run.targets)) == len(run.targets) - 1 for number in range(options.agents))
    result.record_measurement("failover: other agents disturbed", max(0, disconnected - expected), "", "less")
    result.record_measurement("failover: late answers", last.late - first.late, "", "less")
    if last.up < options.agents:
        result.problems.append(
            f"{options.agents - last.up} agents were not active again after {timeout_s:.0f} s"
        )
    if disconnected > expected:
        result.problems.append(f"{disconnected - expected} agents of the other nodes lost their connection")
