"""CPU seconds of the console's pages about hosts, with the API and the store below them.

    python -m benchmarks.host_pages [--hosts 100000] [--packages 100]

The fleet is that of `host_questions`. The yardstick is the list of agents in the same run.
"""

from __future__ import annotations

import argparse
import asyncio
import tempfile
import time
from dataclasses import replace
from pathlib import Path

from benchmarks.host_questions import fill_fleet
from tests.api.hosts.lab import fill
from tests.api.lab import furnish
from tests.hosts.lab import HostLab
from tests.support.console.pages import console

PAST = "as_of=2025-03-09T00:00:00Z"
PAGES = (
    "/agents",
    *(f"/hosts?kind={kind}" for kind in ("packages", "processes", "ports", "files")),
    f"/hosts?{PAST}",
    "/hosts?match=lib0<1.3",
    f"/hosts?match=lib0<1.3&{PAST}",
    "/hosts?match=lib1",
    "/hosts?match=lib*",
    "/hosts?kind=ports&match=22",
    "/hosts?kind=processes&match=miner",
    "/hosts?kind=files&match=/bin/1",
    *(f"/hosts/005{tab}?{PAST}" for tab in ("", "/packages", "/timeline", "/moment")),
    "/hosts/005/compare?other=006",
)


async def measure(folder: Path, hosts: int, packages: int) -> None:
    with HostLab(folder) as store:
        fill(store)
        fill_fleet(store, hosts, packages)
    async with console(folder) as lab:
        furnish(lab.node)
        agents = lab.node.agents.table
        for number in range(len(agents) + 1, hosts + 1):
            agents[f"{number:03}"] = replace(agents["001"], id=f"{number:03}", name=f"host-{number}")
        await lab.get("/agents")  # builds the index of agents
        yardstick_s = 0.0
        for path in PAGES:
            start = time.process_time()
            note = "FAILED" if "Not available now" in await lab.get(path) else ""
            spent_s = time.process_time() - start
            yardstick_s = yardstick_s or spent_s
            print(f"{spent_s:6.2f} s {spent_s / yardstick_s:6.1f} lists  {path} {note}", flush=True)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--hosts", type=int, default=100_000)
    parser.add_argument("--packages", type=int, default=100)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        asyncio.run(measure(Path(scratch), options.hosts, options.packages))
