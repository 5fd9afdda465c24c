"""Reads this machine's limits on open files, ephemeral ports and cores."""

from __future__ import annotations

import os
import resource
from pathlib import Path

from garrison.bench.plan import LoadLimits

PORT_RANGE = Path("/proc/sys/net/ipv4/ip_local_port_range")
DEFAULT_EPHEMERAL_PORT_COUNT = 28_232


def maximize_open_files_and_get_limits() -> LoadLimits:
    """Increase this process's open-file limit to the hard limit.

    Return that limit and the numbers of ephemeral ports and CPU cores.
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft < hard:
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return LoadLimits(files=hard, ports=_count_ephemeral_ports(), cores=os.cpu_count() or 1)


def _count_ephemeral_ports() -> int:
    try:
        first, last = map(int, PORT_RANGE.read_text().split())
    except (OSError, ValueError):
        return DEFAULT_EPHEMERAL_PORT_COUNT
    return last - first + 1
