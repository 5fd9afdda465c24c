"""Benchmark scenario that times the listing of agents with `cluster_control -a` and `agent_control -l`.

It opens no socket itself.
"""

from __future__ import annotations

from pathlib import Path

from garrison.bench.run import BenchmarkRun
from garrison.bench.tools_client import run_tool
from garrison.core.errors import Refused

TOOLS = (("bin/cluster_control", "-a"), ("bin/agent_control", "-l"))


async def run_agent_listing_benchmark(run: BenchmarkRun) -> None:
    """Time `cluster_control -a` and `agent_control -l` on the first manager whose home directory is known.

    If the benchmark started the nodes itself, the agents are registered first.
    """
    home = next((target.home for target in run.targets if target.home is not None), None)
    if home is None:
        raise Refused("list: the manager's home folder is needed for its tools: give --home, or --start")
    if run.own is not None:
        await run.start_load_processes(agent_count=1)
        await run.provision_agent_keys()
    for command in TOOLS:
        await _time_agent_listing_command(run, home, command)
    if run.own is not None:
        run.say("the node is started again with all its agents ...")
        run.result.record_measurement(
            "start with these agents: serves after", await run.restart_first_node(), "s", "less"
        )


async def _time_agent_listing_command(run: BenchmarkRun, home: Path, command: tuple[str, str]) -> None:
    name = " ".join(command).removeprefix("bin/")
    if not (home / command[0]).exists():
        run.result.problems.append(f"{home / command[0]} is not there: {name} was not timed")
        return
    times, lines = [], 0
    for _ in range(run.options.runs):
        run.say(f"{name} ...")
        duration_s, text = await run_tool(home, [str(home / command[0]), command[1]])
        times.append(duration_s)
        lines = text.count("\n")
    run.result.record_measurement(f"{name}: lines", lines)
    run.result.record_measurement(
        f"{name}: median of {len(times)}", sorted(times)[len(times) // 2], "s", "less"
    )
    run.result.record_measurement(f"{name}: most", max(times), "s", "less")
    if lines < run.options.agents and run.own is not None:
        run.result.problems.append(f"{name} printed {lines} lines for {run.options.agents} agents")
