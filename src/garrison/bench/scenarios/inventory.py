"""Benchmark scenario for host inventory: measures the managers through their agent port, then a standalone store of
`--agents` hosts.
"""

from __future__ import annotations

import shutil
import tempfile
from pathlib import Path

from garrison.bench.run import BenchmarkRun
from garrison.core.errors import Refused

DISK_PER_HOST_BYTES = 500_000


async def run_inventory_benchmark(run: BenchmarkRun) -> None:
    """Run the inventory benchmark against the managers, then against a temporary host state store.

    The store needs about 3 GB of disk for 10,000 hosts.
    """
    from garrison.bench.inventory import fleet_store, hosts_client, similar_hosts

    agents = run.options.agents
    if shutil.disk_usage(run.folder).free < agents * DISK_PER_HOST_BYTES:
        raise Refused(
            f"inventory: {run.folder} needs {agents * DISK_PER_HOST_BYTES >> 20} MB free: give fewer --agents"
        )
    scan = similar_hosts.ModelScan()
    run.say("hosts send their first scans, move, and stay quiet ...")
    await hosts_client.benchmark_inventory_sync(run, scan)
    run.say(f"a store is filled with {agents} hosts ...")
    with tempfile.TemporaryDirectory(dir=run.folder) as folder:
        fleet_store.HostStoreBenchmark(Path(folder, "states.db"), run.result).fill_store_and_measure(
            scan, agents
        )
