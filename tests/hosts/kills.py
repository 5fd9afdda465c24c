"""Kills each node of three in turn, while agents send first scans to all of them: `python -m tests.hosts.kills`.

One of the three leads the log. The log is created while a member is down.
"""

from __future__ import annotations

import asyncio
import tempfile
from pathlib import Path

from garrison.hosts.reader import HostRow, read_hosts
from garrison.hosts.schema import store_path
from garrison.hosts.tables import FILES
from garrison.registry.model import Agent
from tests.hosts.played_host import PlayedHost
from tests.node.cluster.test_drain import enroll
from tests.node.cluster.test_host_states import MEMBERS, connect, synchronize
from tests.support.cluster import Cluster, cluster

ROWS, ROWS_PER_S = 600, 100


async def first_scan(nodes: Cluster, agent: Agent, name: str, victim: str) -> PlayedHost:
    """Send a scan to the node `name`. If that is the victim, kill it halfway and go on at another node."""
    host, stock = PlayedHost(int(agent.id), ROWS), await connect(nodes, agent, name)
    stock.send(host.check())
    for place, row in enumerate(host.answer(await stock.receive())):
        if place == ROWS // 2 and name == victim:
            nodes[victim].kill()
            stock.close()
            stock = await connect(nodes, agent, MEMBERS[MEMBERS.index(victim) - 1])
        stock.send(row)
        await asyncio.sleep(1 / ROWS_PER_S)
    again = await synchronize(stock, host)
    print(f"{victim} killed: the agent at {name} sent {again} of {ROWS} rows again", flush=True)
    assert again <= (ROWS // 2 if name == victim else 0)
    stock.close()
    return host


async def play(nodes: Cluster, agents: list[Agent]) -> None:
    def stored(name: str) -> list[HostRow]:
        with read_hosts(store_path(nodes[name].home)) as found:
            return sorted(found.iter_rows(FILES))

    nodes["m3"].kill()
    hosts = [await first_scan(nodes, agents.pop(), "m1", "m3")]
    nodes.start("m3")
    for victim in MEMBERS:
        hosts.extend(
            await asyncio.gather(*(first_scan(nodes, agents.pop(), name, victim) for name in MEMBERS))
        )
        nodes.start(victim)
        nodes.wait(lambda: all(host.is_stored(store_path(nodes["m1"].home)) for host in hosts))
        nodes.wait(lambda: stored("m1") == stored("m2") == stored("m3"))
    print(f"host states: all nodes have the same {len(stored('m1'))} rows as the agents")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, cluster(Path(folder), masters=3) as running:
        asyncio.run(play(running, list(enroll(running, 10))))
