"""Computes the resource use of processes from two readings. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class UsageReading:
    """The CPU and memory use of a process at one moment.

    `cpu_s` counts from its start; `pss_bytes` includes its share of shared memory.
    """

    pid: int
    name: str
    cpu_s: float
    pss_bytes: int
    ended_cpu_s: float = 0.0
    """The CPU seconds of the process's descendants that have exited."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcessUsage:
    """The CPU time and memory of a process between two readings.

    A process that started in between counts from its start.
    """

    pid: int
    name: str
    cpu_s: float
    pss_bytes: int


def compute_usage_between_readings(
    before: Mapping[int, UsageReading], after: Mapping[int, UsageReading]
) -> tuple[ProcessUsage, ...]:
    """Return each running process's CPU and memory use between two readings, plus one row for all processes that exited
    in between.
    """
    usages = []
    for pid, current in sorted(after.items()):
        earlier = before.get(pid)
        since = earlier.cpu_s if earlier is not None and earlier.name == current.name else 0.0
        usages.append(
            ProcessUsage(
                pid=pid, name=current.name, cpu_s=max(0.0, current.cpu_s - since), pss_bytes=current.pss_bytes
            )
        )
    ended_s = round(
        _sum_cpu_s_including_exited(after) - _sum_cpu_s_including_exited(before) - sum_cpu_seconds(usages), 3
    )
    if ended_s > 0:
        usages.append(ProcessUsage(pid=0, name="ended processes", cpu_s=ended_s, pss_bytes=0))
    return tuple(usages)


def _sum_cpu_s_including_exited(readings: Mapping[int, UsageReading]) -> float:
    return sum(reading.cpu_s + reading.ended_cpu_s for reading in readings.values())


def sum_cpu_seconds(process_usages: Sequence[ProcessUsage]) -> float:
    """Return the CPU seconds of all processes."""
    return sum(use.cpu_s for use in process_usages)


def sum_memory_bytes(readings: Mapping[int, UsageReading]) -> int:
    """Return the total memory use of the processes in bytes, measured as proportional set size (PSS)."""
    return sum(reading.pss_bytes for reading in readings.values())


def find_process_tree(roots: set[int], parents: Mapping[int, int]) -> set[int]:
    """Return the process ids in `roots` and those of all their descendants.

    `parents` maps each process id to its parent's id.
    """
    pids, grows = set(roots), True
    while grows:
        more = {pid for pid, parent in parents.items() if parent in pids} - pids
        pids |= more
        grows = bool(more)
    return pids


def format_process_name(argv: Sequence[str]) -> str:
    """Return a short name for a process with this command line."""
    if not argv:
        return "?"
    program = argv[0].rsplit("/", 1)[-1]
    if not program.startswith("python"):
        return program
    rest = list(argv[1:])
    while rest and rest[0].startswith("-") and rest[0] != "-m":
        rest.pop(0)
    if rest and rest[0] == "-m":
        rest.pop(0)
    if not rest:
        return program
    module = rest[0].rsplit("/", 1)[-1]
    second = rest[1] if len(rest) > 1 and not rest[1].startswith("-") else ""
    return f"garrison {second}".strip() if module in ("garrison", "garrison.cli.main") else module
