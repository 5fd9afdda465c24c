"""Computes the resource use of processes from two readings. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class UsageReading:
    """One process at one time. `cpu_s` counts from its start; `pss_bytes` contains its part of shared memory."""

    pid: int
    name: str
    cpu_s: float
    pss_bytes: int
    ended_cpu_s: float = 0.0
    """The CPU seconds of its ended descendants."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcessUsage:
    """One process between two readings. A new process counts from its start."""

    pid: int
    name: str
    cpu_s: float
    pss_bytes: int


def compute_usage(
    before: Mapping[int, UsageReading], after: Mapping[int, UsageReading]
) -> tuple[ProcessUsage, ...]:
    """Return the use of each current process since `before`, and one row for all ended ones, such as sealers."""
    usages = []
    for pid, now in sorted(after.items()):
        then = before.get(pid)
        since = then.cpu_s if then is not None and then.name == now.name else 0.0
        usages.append(
            ProcessUsage(pid=pid, name=now.name, cpu_s=max(0.0, now.cpu_s - since), pss_bytes=now.pss_bytes)
        )
    ended_s = round(_sum_cpu_s(after) - _sum_cpu_s(before) - cpu_seconds(usages), 3)
    if ended_s > 0:
        usages.append(ProcessUsage(pid=0, name="ended processes", cpu_s=ended_s, pss_bytes=0))
    return tuple(usages)


def _sum_cpu_s(readings: Mapping[int, UsageReading]) -> float:
    return sum(reading.cpu_s + reading.ended_cpu_s for reading in readings.values())


def cpu_seconds(uses: Sequence[ProcessUsage]) -> float:
    """Return the CPU seconds of all processes."""
    return sum(use.cpu_s for use in uses)


def memory_bytes(readings: Mapping[int, UsageReading]) -> int:
    """Return the memory of all processes."""
    return sum(reading.pss_bytes for reading in readings.values())


def find_process_tree(roots: set[int], parents: Mapping[int, int]) -> set[int]:
    """Return the roots and all their descendants; `parents` is child -> parent."""
    pids, grows = set(roots), True
    while grows:
        more = {pid for pid, parent in parents.items() if parent in pids} - pids
        pids |= more
        grows = bool(more)
    return pids


def format_process_name(words: Sequence[str]) -> str:
    """Return a short name for a process with this command line."""
    if not words:
        return "?"
    program = words[0].rsplit("/", 1)[-1]
    if not program.startswith("python"):
        return program
    rest = list(words[1:])
    while rest and rest[0].startswith("-") and rest[0] != "-m":
        rest.pop(0)
    if rest and rest[0] == "-m":
        rest.pop(0)
    if not rest:
        return program
    module = rest[0].rsplit("/", 1)[-1]
    second = rest[1] if len(rest) > 1 and not rest[1].startswith("-") else ""
    return f"garrison {second}".strip() if module in ("garrison", "garrison.cli.main") else module
