"""Benchmark scenario that measures how soon an agent key issued by one manager is accepted by the other managers.

It opens no socket itself.
"""

from __future__ import annotations

from garrison.bench.run import BenchmarkRun
from garrison.core.errors import Refused


async def run_key_propagation_benchmark(run: BenchmarkRun) -> None:
    """Run the key propagation benchmark: enroll agents at one manager, and measure how soon each manager accepts the
    new keys.
    """
    options = run.options
    if len(run.targets) < 2:
        raise Refused("keys: two or more managers are needed: give --manager for each, or --start --nodes 3")
    await run.start_load_processes(agent_count=options.clients)
    run.say(f"{options.agents} agents enroll at {run.targets[0].address}, {options.clients} at a time ...")
    enrolled = await run.enroll_agents(
        options.agents, options.clients, managers=run.targets[:1], check_at=run.targets
    )
    result = run.result
    result.record_measurement("keys: enrolled", enrolled.count, "", "more")
    result.record_measurement("keys: rate", enrolled.count / enrolled.seconds, "1/s", "more")
    tried = 0
    for number, target in enumerate(run.targets):
        name = f"{target.address}:{target.agent_port}"
        times = enrolled.usable.get(name)
        if times is not None:
            tried += len(times)
            label = "where it was made" if number == 0 else f"at node {number + 1}"
            result.record_duration_percentiles(f"keys: usable {label}", times)
    if tried < enrolled.count:
        result.problems.append(f"{enrolled.count - tried} keys were never accepted by a node")
    for reason, times_seen in sorted(enrolled.reasons.items(), key=lambda item: -item[1])[:5]:
        result.problems.append(f"{times_seen} times: {reason}")
