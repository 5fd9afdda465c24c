"""Measures the time until a key from one manager works at the others, while clients enroll. It opens no socket itself."""

from __future__ import annotations

from garrison.bench.run import BenchmarkRun
from garrison.core.errors import Refused


async def play(run: BenchmarkRun) -> None:
    """Enroll agents; each tries its new key at one of the managers in turn until it is accepted."""
    options = run.options
    if len(run.targets) < 2:
        raise Refused("keys: two or more managers are needed: give --manager for each, or --start --nodes 3")
    await run.start_workers(agents=options.clients)
    run.say(f"{options.agents} agents enroll at {run.targets[0].address}, {options.clients} at a time ...")
    done = await run.enroll(options.agents, options.clients, places=run.targets[:1], check_at=run.targets)
    result = run.result
    result.note("keys: enrolled", done.count, "", "more")
    result.note("keys: rate", done.count / done.seconds, "1/s", "more")
    tried = 0
    for number, target in enumerate(run.targets):
        name = f"{target.address}:{target.agent_port}"
        times = done.usable.get(name)
        if times is not None:
            tried += len(times)
            where = "where it was made" if number == 0 else f"at node {number + 1}"
            result.record_durations(f"keys: usable {where}", times)
    if tried < done.count:
        result.problems.append(f"{done.count - tried} keys were never accepted by a node")
    for reason, times_seen in sorted(done.reasons.items(), key=lambda item: -item[1])[:5]:
        result.problems.append(f"{times_seen} times: {reason}")
