"""Reads the limits of this computer."""

from __future__ import annotations

import os
import resource
from pathlib import Path

from garrison.bench.plan import LoadLimits

PORT_RANGE = Path("/proc/sys/net/ipv4/ip_local_port_range")
USUAL_PORTS = 28_232


def read_limits() -> LoadLimits:
    """Return the limits of this process and its children, after raising its limit of open files."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft < hard:
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return LoadLimits(files=hard, ports=_count_ephemeral_ports(), cores=os.cpu_count() or 1)


def _count_ephemeral_ports() -> int:
    try:
        first, last = map(int, PORT_RANGE.read_text().split())
    except (OSError, ValueError):
        return USUAL_PORTS
    return last - first + 1
