"""Agents move from one real node to the others, and none of their lines is lost."""

from __future__ import annotations

import asyncio
import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from garrison.cluster.balance.proxy_conf import STREAM_MODULE
from garrison.config import template
from garrison.ingest.admission import REFUSAL_AGENT_MOVED
from garrison.registry.model import Agent
from tests.agent.test_against_manager import agent_running, append
from tests.node.cluster.test_drain import at, enroll, failed_login, garrison, users
from tests.support import impatient_node
from tests.support.cluster import Cluster, cluster
from tests.support.peers.roaming_agent import RoamingAgent, roaming
from tests.support.wait import until


def start_impatient(nodes: Cluster) -> None:
    """Start all nodes and wait until the master may balance."""
    for node in nodes.nodes.values():
        node.program = (sys.executable, impatient_node.__file__)
    nodes.start()


def lay_out_agent(home: Path, agent: Agent, nodes: Cluster, log: Path) -> None:
    """Our own agent, with m1 and m2 in its list."""
    for folder in ("etc/shared", "logs"):
        (home / folder).mkdir(parents=True)
    (home / "etc/client.keys").write_text(agent.entry.format_line() + "\n")
    servers = tuple(
        template.ServerAnswer(address=address, port=port) for address, port in at(nodes, "m1", "m2")
    )
    answers = template.AgentAnswers(
        servers=servers, logs=(str(log),), max_retries=1, retry_interval_s=1, notify_time_s=1
    )
    text = template.render_agent_conf(answers).replace(
        "<enabled>yes</enabled>\n", "<enabled>no</enabled>\n", 1
    )
    (home / "etc/ossec.conf").write_text(text)


@pytest.mark.long
def test_agents_move_to_less_loaded_nodes_without_losing_lines(tmp_path: Path) -> None:
    with cluster(tmp_path, masters=3, start=False) as nodes:
        start_impatient(nodes)
        nodes.wait(nodes.master, what="one master")
        agents = enroll(nodes, 10)
        log = tmp_path / "auth.log"
        log.touch()
        lay_out_agent(tmp_path / "own", agents[-1], nodes, log)
        lists = (("m1", "m3"), ("m1", "m2"))
        crowd = [
            RoamingAgent(agent, at(nodes, *lists[place % 2]), failed_login)
            for place, agent in enumerate(agents[:-1])
        ]
        asyncio.run(_rebalance(nodes, crowd, tmp_path / "own", log))
        assert set(users(nodes).values()) == {1}, "no line came twice"


async def _lines_until_steady(nodes: Cluster, log: Path) -> int:
    """Write lines until the master may balance; return their number."""
    number = 0

    async def is_steady() -> bool:
        nonlocal number
        append(log, f"Dec 10 06:55:46 gate sshd[7]: Invalid user own{number} from fd00::{number:x}")
        number += 1
        _, said, _ = await garrison(nodes, "m2", "cluster", "rebalance", "--dry-run", "--json")
        return said != "" and json.loads(said)["why_not"] is None

    await until(is_steady, what="a steady master")
    return number


async def _rebalance(nodes: Cluster, crowd: list[RoamingAgent], own: Path, log: Path) -> None:
    m1 = at(nodes, "m1")[0]

    async def counts() -> dict[str, int]:
        _, said, _ = await garrison(nodes, "m2", "cluster", "rebalance", "--dry-run", "--json")
        return {row["name"]: row["agents"] for row in json.loads(said or '{"nodes": []}')["nodes"]}

    async def all_on_m1() -> bool:
        return await counts() == {"m1": 10, "m2": 0, "m3": 0}

    async with roaming(crowd):
        await until(lambda: all(each.at == m1 for each in crowd), what="the crowd is on m1")
        async with agent_running(own):
            await until(all_on_m1, what="all on m1")
            code, said, fault = await garrison(nodes, "m3", "cluster", "rebalance", "--dry-run")
            assert code == 0 and [line.split()[:2] for line in said.splitlines()[1:4]] == [
                ["m1", "10"], ["m2", "0"], ["m3", "0"],
            ], said + fault  # fmt: skip
            number = await _lines_until_steady(nodes, log)
            code, said, fault = await garrison(nodes, "m3", "cluster", "rebalance", "--tolerance", "20")
            assert code == 0 and said.splitlines()[-1] == "balanced", said + fault

            async def is_spread() -> bool:
                found = await counts()
                return sum(found.values()) == 10 and max(found.values()) - min(found.values()) <= 2

            await until(is_spread, what="as many agents on each node")
            assert any(REFUSAL_AGENT_MOVED in word for each in crowd for word in each.refusals)
            code, said, _ = await garrison(nodes, "m1", "cluster", "rebalance", "--tolerance", "20")
            assert code == 0 and "balanced: every node is within 20 %" in said, "asked again, nobody is moved"
            append(log, f"Dec 10 06:55:46 gate sshd[7]: Invalid user own{number} from fd00::{number:x}")
            number += 1
            await until(lambda: sum(key.startswith("own") for key in users(nodes)) == number)
    expected = {f"u{each.agent.id}x{line}" for each in crowd for line in range(each.sent)}
    expected |= {f"own{line}" for line in range(number)}
    await until(
        lambda: set(users(nodes)) == expected, what="every line that was sent, before a node is killed"
    )
    master = nodes.wait(nodes.master, what="all agree")
    other = next(name for name in ("m2", "m3") if name != master)
    await asyncio.to_thread(nodes[other].kill)

    async def is_missed() -> bool:
        _, said, _ = await garrison(nodes, "m1", "cluster", "rebalance", "--dry-run", "--json")
        return said != "" and "not every node is there" in str(json.loads(said)["why_not"])

    await until(is_missed, what="a node is away")
    for wrong in ("0", "101", "x"):
        code, _, fault = await garrison(nodes, "m1", "cluster", "rebalance", "--tolerance", wrong)
        assert code == 2 and "percent from 1 to 100" in fault


@pytest.mark.long
@pytest.mark.skipif(
    not Path(STREAM_MODULE).exists(), reason="nginx with its stream module is not installed (make deps)"
)
def test_agents_behind_a_load_balancer_leave_a_drained_node_and_return_after_a_rebalance(
    tmp_path: Path,
) -> None:
    with cluster(tmp_path, masters=1, workers=2, start=False) as nodes:
        start_impatient(nodes)
        nodes.wait(nodes.master, what="one master")
        nodes.wait(lambda: len(nodes.ask("m1", "nodes", {"names": []})) == 3, what="three nodes")
        agents = enroll(nodes, 9)
        front = (nodes["m1"].address.rsplit(".", 1)[0] + ".200", nodes.agent_port)
        with balancer(nodes, front[0], tmp_path):
            crowd = [RoamingAgent(agent, [front], failed_login, tries=100) for agent in agents]
            asyncio.run(_behind(nodes, crowd))
        expected = {f"u{each.agent.id}x{number}" for each in crowd for number in range(each.sent)}
        nodes.wait(lambda: set(users(nodes)) == expected, what="every line that was sent")
        assert set(users(nodes).values()) == {1}, "and none twice"


@contextmanager
def balancer(nodes: Cluster, bind: str, folder: Path) -> Iterator[None]:
    """Run nginx with the configuration that the command prints, until the block ends."""
    done = nodes.garrison(
        "m1", "balancer-config", "nginx", "--bind", bind, "--folder", str(folder),
        "--agent-port", str(nodes.agent_port), "--enroll-port", str(nodes.enroll_port),
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    conf = folder / "nginx.conf"
    conf.write_text(done.stdout)
    nginx = shutil.which("nginx", path="/usr/sbin:/usr/bin")
    assert nginx is not None
    process = subprocess.Popen([nginx, "-e", folder / "e.log", "-c", conf, "-g", "daemon off;"])
    try:
        yield
    finally:
        process.terminate()
        process.wait(60)


async def _behind(nodes: Cluster, crowd: list[RoamingAgent]) -> None:
    async def counts() -> dict[str, int]:
        rows = await asyncio.to_thread(nodes.ask, "m1", "rebalance", {"dry_run": True})
        return {row["name"]: row["agents"] for row in rows["nodes"]}

    async def all_there() -> bool:
        return all(each.at for each in crowd) and sum((await counts()).values()) == 9

    async def steady() -> bool:
        found = await asyncio.to_thread(nodes.ask, "m1", "rebalance", {"dry_run": True})
        return found["why_not"] is None

    async with roaming(crowd):
        await until(all_there, what="all connected")
        code, said, fault = await garrison(nodes, "m1", "cluster", "drain", "w1", "--wait", "60")
        assert code == 0 and "w1 may be stopped without losing an event" in said, said + fault

        async def all_elsewhere() -> bool:
            return await all_there() and (await counts())["w1"] == 0

        await until(all_elsewhere, what="all elsewhere")
        assert (await garrison(nodes, "m1", "cluster", "undrain", "w1"))[0] == 0
        await until(steady, what="all is well")
        code, said, fault = await garrison(nodes, "w2", "cluster", "rebalance", "--tolerance", "20")
        assert code == 0 and said.splitlines()[-1] == "balanced", said + fault

        async def is_spread() -> bool:
            found = await counts()
            return found["w1"] >= 2 and max(found.values()) - min(found.values()) <= 2

        await until(is_spread, what="agents on every node; events count a third")
