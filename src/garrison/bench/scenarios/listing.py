"""Measures the lists of agents: `cluster_control -a` and `agent_control -l`. It opens no socket itself."""

from __future__ import annotations

from pathlib import Path

from garrison.bench.run import BenchmarkRun
from garrison.bench.tools_client import run_tool
from garrison.core.errors import Refused

TOOLS = (("bin/cluster_control", "-a"), ("bin/agent_control", "-l"))


async def play(run: BenchmarkRun) -> None:
    """Measure both tools in the first home; with our own nodes, register the agents before."""
    home = next((target.home for target in run.targets if target.home is not None), None)
    if home is None:
        raise Refused("list: the manager's home folder is needed for its tools: give --home, or --start")
    if run.own is not None:
        await run.start_workers(agents=1)
        await run.get_keys()
    for words in TOOLS:
        await _time_tool(run, home, words)
    if run.own is not None:
        run.say("the node is started again with all its agents ...")
        run.result.note("start with these agents: serves after", await run.restart_own(), "s", "less")


async def _time_tool(run: BenchmarkRun, home: Path, words: tuple[str, str]) -> None:
    name = " ".join(words).removeprefix("bin/")
    if not (home / words[0]).exists():
        run.result.problems.append(f"{home / words[0]} is not there: {name} was not timed")
        return
    times, lines = [], 0
    for _ in range(run.options.runs):
        run.say(f"{name} ...")
        took, text = await run_tool(home, [str(home / words[0]), words[1]])
        times.append(took)
        lines = text.count("\n")
    run.result.note(f"{name}: lines", lines)
    run.result.note(f"{name}: median of {len(times)}", sorted(times)[len(times) // 2], "s", "less")
    run.result.note(f"{name}: most", max(times), "s", "less")
    if lines < run.options.agents and run.own is not None:
        run.result.problems.append(f"{name} printed {lines} lines for {run.options.agents} agents")
