"""Calculates how many agents a node can serve, and how many threads may analyze its events. Pure.

Each connection needs one open file, 8 kB in the node's process and 4 kB in the kernel (docs/performance.md).
"""

from __future__ import annotations

from dataclasses import dataclass

from garrison.config.model import InternalOptions
from garrison.ingest.listener import RESERVED_FILES, compute_max_agent_connections
from garrison.ingest.socket_tables import count_tables

MEMORY_PER_AGENT_BYTES = 12_000
"""Estimated memory that a node needs for each connected agent."""

BASE_MEMORY_BYTES = 512 << 20
"""Memory that a node needs without agents: for the ruleset, the cluster engine and the processes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MachineLimits:
    """The machine's limits on open files, memory and CPU cores. `memory_bytes` is 0 if it is unknown."""

    files: int
    memory_bytes: int
    cores: int


@dataclass(frozen=True, slots=True, kw_only=True)
class NodePlan:
    """The limits of a node. `words` describes them for the log."""

    max_agents: int
    max_threads: int
    """The most threads that decode and judge events beside the event loop. With 0, the event loop does that itself."""
    words: str
    problem: str
    """The problem and its remedy if the machine allows fewer agents than `garrison.max_agents`, else empty."""


def plan_node(limits: MachineLimits, options: InternalOptions) -> NodePlan:
    """Return the limits of a node with these options on this machine."""
    wanted = options.garrison_max_agents
    per_table = compute_max_agent_connections(max(64, limits.files - RESERVED_FILES))
    by_files = per_table * max(1, count_tables(wanted, per_table))
    by_memory = (
        max(64, (limits.memory_bytes - BASE_MEMORY_BYTES) // MEMORY_PER_AGENT_BYTES)
        if limits.memory_bytes
        else by_files
    )
    max_agents = min(by_files, by_memory, wanted or by_files)
    max_threads = limits.cores - 1 if options.garrison_analyzers is None else options.garrison_analyzers
    return NodePlan(
        max_agents=max_agents,
        max_threads=max_threads,
        words=_describe_plan(limits, max_agents, max_threads),
        problem=_describe_shortage(wanted, by_files, by_memory),
    )


def _describe_plan(limits: MachineLimits, max_agents: int, max_threads: int) -> str:
    memory = (
        f"{limits.memory_bytes / (1 << 30):.1f} GiB of memory" if limits.memory_bytes else "unknown memory"
    )
    threads = f"up to {max_threads}" if max_threads else "none"
    return (
        f"This node can hold {max_agents} agents: {limits.files} open files, {memory}, {limits.cores} cores. "
        f"Threads for the analysis: {threads}."
    )


def _describe_shortage(wanted: int, by_files: int, by_memory: int) -> str:
    if wanted > by_files:
        return (
            f"garrison.max_agents is {wanted}, but the limit of open files allows only {by_files} agents: "
            "raise that limit (LimitNOFILE, ulimit -n), and restart the node"
        )
    if wanted > by_memory:
        return (
            f"garrison.max_agents is {wanted}, but the memory is enough for only {by_memory} agents: "
            "add memory, or lower the option"
        )
    return ""
