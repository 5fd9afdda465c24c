"""Reads the limits of the machine: open files of a process, memory, cores."""

from __future__ import annotations

import os
from pathlib import Path

from garrison.ingest.listener import raise_file_limit
from garrison.node.limits import MachineLimits

CGROUP_MEMORY = Path("/sys/fs/cgroup/memory.max")


def read_machine_limits() -> MachineLimits:
    """Return the machine's limits on open files, memory and cores. This first raises the limit of open files."""
    files = raise_file_limit()
    return MachineLimits(files=files, memory_bytes=_read_memory_limit(), cores=len(os.sched_getaffinity(0)))


def _read_memory_limit() -> int:
    """Return the physical memory or the cgroup memory limit in bytes, whichever is smaller; 0 if unknown."""
    try:
        physical_bytes = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    except (ValueError, OSError):
        return 0
    try:
        limit = int(CGROUP_MEMORY.read_text("ascii"))
    except (OSError, ValueError):  # no such group, or "max"
        return physical_bytes
    return min(physical_bytes, limit)
