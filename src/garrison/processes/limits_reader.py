"""Reads the limits of the machine: open files of a process, memory, cores."""

from __future__ import annotations

import os
import resource
from pathlib import Path

from garrison.processes.limits import MachineLimits

CGROUP_MEMORY = Path("/sys/fs/cgroup/memory.max")


def read_limits() -> MachineLimits:
    """The current limits. The hard limit of open files counts, because the soft one is raised at the start."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    files = hard if hard != resource.RLIM_INFINITY else 1 << 20
    return MachineLimits(files=files, memory_bytes=_read_memory_limit(), cores=len(os.sched_getaffinity(0)))


def _read_memory_limit() -> int:
    """The memory of the machine or of the control group, whichever is smaller."""
    try:
        physical_bytes = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    except (ValueError, OSError):
        return 0
    try:
        limit = int(CGROUP_MEMORY.read_text("ascii"))
    except (OSError, ValueError):  # no such group, or "max"
        return physical_bytes
    return min(physical_bytes, limit)
