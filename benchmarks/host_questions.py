"""CPU seconds of the API's questions about a fleet, and the peak memory.

    python -m benchmarks.host_questions [--hosts 10000] [--packages 966]

Ten made-up hosts go through the real writer, and SQL copies their rows to the others. Each has one process for five
packages and one file for ten. The yardstick reads all package rows once, in the same run. A row needs 45 bytes of disk.
"""

from __future__ import annotations

import argparse
import asyncio
import resource
import tempfile
import time
from pathlib import Path

from garrison.hosts.tables import FILES, PACKAGES, PORTS, PROCESSES
from tests.api.hosts.lab import DEB, TCP, day, host_api
from tests.hosts.lab import HostLab, row_event

MODELS = 10
QUESTIONS = (
    "/x/v1/hosts?match=lib0 < 1.3",
    "/x/v1/hosts?match=lib0 < 1.3&as_of=2025-03-09",
    "/x/v1/hosts?match=lib1",
    "/x/v1/hosts?match=lib*",
    "/x/v1/hosts?kind=ports&match=22",
    "/x/v1/hosts?kind=files&match=/bin/1",
    "/x/v1/hosts?kind=packages",
    "/x/v1/hosts/values?kind=packages",
    "/x/v1/hosts/values?kind=processes",
    "/x/v1/hosts/values?kind=packages&as_of=2025-03-09",
    "/x/v1/hosts/005?as_of=2025-03-09",
    "/x/v1/hosts/005/diff?other=006",
    "/syscollector/005/packages?as_of=2025-03-09",
    "/experimental/syscollector/packages?changes_since=2025-03-09",
    "/experimental/syscollector/packages?sort=-size",
    "/experimental/syscollector/packages?search=lib77",
)


def fill_fleet(lab: HostLab, hosts: int, packages: int) -> None:
    for agent in range(1, MODELS + 1):
        rows = [
            row_event(PACKAGES, name=f"lib{each}", version=f"1.{agent}-1", size=each, **DEB)
            for each in range(packages)
        ]
        rows += [row_event(PROCESSES, pid=str(each), name=f"run{each // 2}") for each in range(packages // 5)]
        rows += [row_event(FILES, path=f"/bin/{each}", size=each) for each in range(packages // 10)]
        lab.send(agent, *rows, row_event(PORTS, local_port=22, inode=9, **TCP), at=day(8))
    lab.delete(1, PACKAGES, day(10), name="lib0", version="1.1-1", **DEB)
    names = [table.name for table in (PACKAGES, PROCESSES, FILES, PORTS)]
    lab.db.execute("PRAGMA cache_size = -60000")
    for table in ("host_tables", *(f"{name}_{side}" for name in names for side in ("now", "past"))):
        columns = [each[1] for each in lab.db.execute(f"PRAGMA table_info({table})")]
        copied = ", ".join("agent + value" if each == "agent" else f'm."{each}"' for each in columns)
        lab.db.execute(f"CREATE TEMP TABLE model_{table} AS SELECT * FROM {table}")
        steps = str(list(range(MODELS, hosts, MODELS)))
        lab.db.execute(
            f"INSERT INTO {table} SELECT {copied} FROM json_each(?) CROSS JOIN model_{table} m", (steps,)
        )
    for name in names:
        lab.db.execute(f"UPDATE {name}_content SET held = held * {hosts // MODELS}")
    lab.db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    lab.put(5, PROCESSES, pid="4444", name="miner")


def peak_mb() -> int:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10


async def measure(folder: Path, hosts: int, packages: int) -> None:
    async with host_api(folder) as api:
        fill_fleet(api.store, hosts, packages)
        start = time.process_time()
        rows, _ = api.store.db.execute("SELECT count(*), max(since) FROM packages_now").fetchone()
        yardstick_s, before_mb = time.process_time() - start, peak_mb()
        print(f"one pass over {rows:,} package rows: {yardstick_s:.2f} s")
        for question in QUESTIONS:
            path, _, query = question.partition("?")
            start = time.process_time()
            data = (await api.node.call("GET", path, f"{query}&wait_for_complete=true"))["data"]
            spent_s, total = time.process_time() - start, data.get("total_affected_items", 1)
            print(
                f"{spent_s:7.3f} s {spent_s / yardstick_s:6.2f} passes {total:>11,} items  {question}",
                flush=True,
            )
        print(f"peak memory: {before_mb} MB before the questions, {peak_mb()} MB after")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--hosts", type=int, default=10_000)
    parser.add_argument("--packages", type=int, default=966)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        asyncio.run(measure(Path(scratch), options.hosts, options.packages))
