"""Calculates the number of a node's processes and the number of agents that it can serve. Pure.

Each connection needs one open file, 8 kB in the node's processes and 4 kB in the kernel (docs/performance.md). When one
process may not open enough files for the wanted agents, the node starts acceptors.
"""

from __future__ import annotations

from dataclasses import dataclass

from garrison.config.model import InternalOptions
from garrison.ingest.listener import RESERVED_FILES, max_agents

AGENT_BYTES = 12_000
"""Memory of one connected agent."""

NODE_BYTES = 512 << 20
"""Memory of a node without agents: ruleset, engine, processes."""

MAX_ACCEPTORS = 64


@dataclass(frozen=True, slots=True, kw_only=True)
class MachineLimits:
    """The limits of the machine. `memory_bytes` is 0 when it is unknown."""

    files: int
    memory_bytes: int
    cores: int


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcessPlan:
    """The number of child processes and agents. With 0 processes of a kind the hub does their work.

    `words` describes the plan for the log.
    """

    acceptors: int
    analyzers: int
    max_agents: int
    words: str
    warning: str = ""


def plan_processes(limits: MachineLimits, options: InternalOptions) -> ProcessPlan:
    """The plan for a node on this machine."""
    a_process = max_agents(max(64, limits.files - RESERVED_FILES))
    wanted = options.garrison_max_agents
    acceptors = options.garrison_acceptors
    if acceptors is None:
        needed = -(-wanted // a_process) if wanted > a_process else 0
        acceptors = min(needed, MAX_ACCEPTORS)
    by_files = a_process * max(1, acceptors)
    by_memory = (
        max(64, (limits.memory_bytes - NODE_BYTES) // AGENT_BYTES) if limits.memory_bytes else by_files
    )
    maximum = min(by_files, by_memory)
    agent_limit = min(maximum, wanted) if wanted else maximum
    analyzers = options.garrison_analyzers or 0
    return ProcessPlan(
        acceptors=acceptors,
        analyzers=analyzers,
        max_agents=agent_limit,
        words=_describe_plan(limits, acceptors, analyzers, agent_limit),
        warning=_format_limit_warning(wanted, by_files, by_memory),
    )


def _describe_plan(limits: MachineLimits, acceptors: int, analyzers: int, maximum: int) -> str:
    memory = (
        f"{limits.memory_bytes / (1 << 30):.1f} GiB of memory" if limits.memory_bytes else "unknown memory"
    )
    processes = f"{acceptors} acceptors" if acceptors else "connections in the node's own process"
    analysis = "an analyzer" if analyzers else "analysis in the node's own process"
    return (
        f"This node can hold {maximum} agents: {limits.files} open files a process, {memory}, {limits.cores} cores; "
        f"{processes}, {analysis}."
    )


def _format_limit_warning(wanted: int, by_files: int, by_memory: int) -> str:
    if wanted > by_files:
        return (
            f"garrison.max_agents is {wanted}, the limit of open files allows {by_files}: raise it (LimitNOFILE, "
            "ulimit -n), or garrison.acceptors."
        )
    if wanted > by_memory:
        return f"garrison.max_agents is {wanted}, the memory of this machine is enough for some {by_memory}."
    return ""
