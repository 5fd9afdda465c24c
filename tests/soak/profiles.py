"""Reads the heap profiles of the processes of a host: from `probe` for Python, and from Go's profiler for the engine."""

from __future__ import annotations

import json
import math
import re
import socket
import urllib.request
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

from garrison.coordination.nats.program import find_nats_server_executable
from tests.chaos.stage import Machine, Stage
from tests.soak.load import read_memory

ENGINE, PROFILER_PORT = "nats-server", 6060
WITHIN_S = 120.0
BLOCK_BUFFERS = "block buffers"
"""The engine's cache of its files. It swings by tens of megabytes, so it has its own row and no verdict."""

Profile = dict[str, int]


def add_probes(machines: Iterable[Machine]) -> None:
    """Make the Python processes of the machines answer `read_profiles`. Call this before they start."""
    for machine in machines:
        machine.words[:0] = ["env", f"PYTHONPATH={Path(__file__).with_name('probe')}"]


def add_engine_profilers(stage: Stage) -> None:
    """Make the engines answer `read_profiles`. Call this before they start."""
    engine = stage.folder / "profiled-engine"
    program = find_nats_server_executable().path
    engine.write_text(
        f'#!/bin/sh\nGODEBUG=memprofilerate=32768 exec {program} --profile {PROFILER_PORT} "$@"\n'
    )
    engine.chmod(0o755)
    for node in stage.nodes.values():
        path = node.home / "etc/ossec.conf"
        path.write_text(
            path.read_text().replace("</cluster>", f"<engine_path>{engine}</engine_path></cluster>")
        )


def read_profiles(stage: Stage, machine: Machine, with_holders: bool) -> dict[tuple[str, int], Profile]:
    """Return the totals, or else the bytes by holder, for the name and the id of each process that answers."""
    profiles = {}
    for pid, name, megabytes in read_memory(machine):
        try:
            with stage.hosts.enter(machine.name):
                read = _ask_engine if name == ENGINE else _ask_probe
                profile = read(machine.address if name == ENGINE else f"\0heap-probe-{pid}", with_holders)
            if not with_holders:
                profile["resident"] = round(megabytes * 1e6)
                profile["threads"] = len(list(Path(f"/proc/{pid}/task").iterdir()))
                profile["files"] = len(list(Path(f"/proc/{pid}/fd").iterdir()))
        except (OSError, ValueError):
            continue  # a child has just begun or ended; the verdict notices a process that never answers
        profiles[name, pid] = profile
    return profiles


def _ask_probe(address: str, with_holders: bool) -> Profile:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(WITHIN_S)
        connection.connect(address)
        connection.sendall(b"holders" if with_holders else b"totals")
        with connection.makefile() as answer:
            return dict(json.load(answer))


def _ask_engine(address: str, with_holders: bool) -> Profile:
    def fetch(page: str) -> str:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{address}:{PROFILER_PORT}/debug/pprof/{page}", timeout=WITHIN_S) as answer:
            return str(answer.read().decode())

    sites = _count_go_sites(fetch("heap?gc=1&debug=1"))
    if with_holders:
        return sites
    buffers, goroutines = sites.pop(BLOCK_BUFFERS, 0), re.findall(r"total (\d+)", fetch("goroutine?debug=1"))
    return {"Go": sum(sites.values()), BLOCK_BUFFERS: buffers, "tasks": int(goroutines[0])}


def _count_go_sites(heap: str) -> Profile:
    """Return the bytes in use by the engine's function that allocated them. The profile has only samples."""
    sizes: Counter[str] = Counter()
    rate = int(re.findall(r"heap/(\d+)", heap)[0]) / 2
    for count, size, stack in re.findall(r"^([1-9]\d*): (\d+) \[.*\n((?:#\t.*\n)+)", heap, re.MULTILINE):
        site = re.findall(r"/server\S*?\.(\S+)\+0x", stack) or re.findall(r"(\S+)\+0x", stack) or ["?"]
        holder = BLOCK_BUFFERS if ".getMsgBlockBuf+" in stack else site[0]
        sizes[holder] += round(int(size) / -math.expm1(-int(size) / int(count) / rate))
    return dict(sizes)
