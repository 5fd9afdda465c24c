"""Measures the states of hosts: first the managers through their port, then a store of `--agents` hosts alone."""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path

from garrison.bench.run import BenchmarkRun
from garrison.core.errors import Refused

HOST_BYTES = 500_000


async def play(run: BenchmarkRun) -> None:
    """Measure both. The store needs about 3 GB of disk for 10,000 hosts, and is deleted afterwards."""
    from garrison.bench.inventory import fleet_store, hosts_client, similar_hosts

    agents = run.options.agents
    if shutil.disk_usage(run.folder).free < agents * HOST_BYTES:
        raise Refused(
            f"inventory: {run.folder} needs {agents * HOST_BYTES >> 20} MB free: give fewer --agents"
        )
    scan = similar_hosts.ModelScan()
    run.say("hosts send their first scans, move, and stay quiet ...")
    await hosts_client.measure_managers(run, scan)
    run.say(f"a store is filled with {agents} hosts ...")
    with tempfile.TemporaryDirectory(dir=run.folder) as folder:
        fleet_store.MeasuredFleet(Path(folder, "states.db"), run.result).measure(scan, agents)
