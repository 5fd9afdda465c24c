"""Real nodes with several processes behave like nodes with one, and restart a child process that was killed."""

from __future__ import annotations

import asyncio
import os
import re
import signal
import sys
from collections.abc import Awaitable, Callable, Collection, Iterator
from pathlib import Path
from typing import Any

import httpx2
import pytest

from garrison.registry.model import Agent
from garrison.wire import control
from tests.node.cluster.test_drain import at, enroll, failed_login, users
from tests.support import node_with_set_load
from tests.support.cluster import Cluster, cluster
from tests.support.json_lines import read_rows
from tests.support.peers.roaming_agent import RoamingAgent, roaming
from tests.support.peers.stock_agent import StockAgent
from tests.support.reference import vectors
from tests.support.wait import until

FORM = {"garrison.acceptors": 2, "garrison.analyzers": 2, "garrison.admission_rate": 0}
RULE = """<group name="own,"><rule id="100100" level="7"><match>marked by us</match><description>Ours</description>
</rule></group>"""


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Cluster]:
    with cluster(tmp_path, options=FORM, has_api=True) as nodes:
        yield nodes


def row(nodes: Cluster, name: str) -> dict[str, Any]:
    rows = nodes.ask("m1", "status")["processes"]
    found: dict[str, Any] = next(each for each in rows if each["name"] == name)
    return found


def alerts(nodes: Cluster) -> list[dict[str, Any]]:
    return read_rows(nodes["m1"].home / "logs/alerts/alerts.json")


def play(
    nodes: Cluster, agents: list[Agent], work: Callable[[list[RoamingAgent]], Awaitable[None]]
) -> list[RoamingAgent]:
    """Run `work` while agents send numbered lines; then wait until all lines can be written."""
    crowd = [RoamingAgent(agent, at(nodes, "m1"), failed_login) for agent in agents]

    async def run() -> None:
        async with roaming(crowd):
            await until(lambda: all(each.at and each.sent > 5 for each in crowd), what="all here")
            await work(crowd)

    asyncio.run(run())
    return crowd


def lost(nodes: Cluster, crowd: list[RoamingAgent], *, may_double: Collection[str] = ()) -> set[str]:
    """Return the agents with missing lines after a drain of the node.

    Only lines of the agents in `may_double` may be written twice, because a replay follows a kill (decision 037).
    """
    sent = {f"u{each.agent.id}x{number}" for each in crowd for number in range(each.sent)}
    nodes.wait(lambda: nodes.ask("m1", "status")["agents"] == 0, what="all agents gone")
    done = nodes.garrison("m1", "cluster", "drain", "m1", "--force", "--wait", "60")
    assert done.returncode == 0 and "without losing an event" in done.stdout, done.stdout + done.stderr
    found = users(nodes)
    assert not [user for user, count in found.items() if count > (2 if user[1:4] in may_double else 1)]
    assert set(found) <= sent
    return {user[1:4] for user in sent - set(found)}


def counted(nodes: Cluster) -> tuple[int, int]:
    """Return the alerts of all levels and those with a known latency, from `/metrics`."""
    url = f"https://{nodes['m1'].address}:{nodes.api_port}/metrics"
    text = httpx2.get(url, verify=False, timeout=60).text
    levels = re.findall(r'^garrison_alerts_total{level="\d+"} (\d+)\.0$', text, re.MULTILINE)
    written = re.findall(r"^garrison_alert_latency_seconds_count (\d+)\.0$", text, re.MULTILINE)
    return sum(map(int, levels)), int(written[0])


def test_killed_acceptor_process_loses_no_events_of_agents_on_other_acceptors(node: Cluster) -> None:
    agents = enroll(node, 16)
    named: list[str] = []

    async def kill(crowd: list[RoamingAgent]) -> None:
        before = await asyncio.to_thread(row, node, "acceptor 1")
        os.kill(before["pid"], signal.SIGKILL)

        async def is_back() -> bool:
            after = await asyncio.to_thread(row, node, "acceptor 1")
            return bool(after["starts"] == 2 and after["open"])

        await until(is_back, what="the acceptor is started anew")
        sent = [each.sent for each in crowd]
        await until(
            lambda: all(each.at and each.sent > n + 5 for each, n in zip(crowd, sent, strict=True)),
            what="everybody sends again",
        )
        (line,) = [
            line for line in node["m1"].log().splitlines() if "Acceptor 1 was killed by signal 9" in line
        ]
        named.extend(line.rpartition(": ")[2].split(", "))
        assert len(named) == before["agents"]

    crowd = play(node, agents, kill)
    assert lost(node, crowd, may_double=named) <= set(named)
    node.wait(lambda: counted(node) == (len(alerts(node)),) * 2, what="the analyzer's counts")


def test_a_killed_analyzer_loses_no_event_and_gets_agents_again(node: Cluster) -> None:
    agents = enroll(node, 8)

    async def kill(crowd: list[RoamingAgent]) -> None:
        os.kill((await asyncio.to_thread(row, node, "analyzer 1"))["pid"], signal.SIGKILL)

        async def is_back() -> bool:
            after = await asyncio.to_thread(row, node, "analyzer 1")
            return bool(after["starts"] == 2 and after["open"] and after["events"] > 20)

        await until(is_back, what="the analyzer judges again")
        assert all(each.at for each in crowd), "nobody was disconnected"

    crowd = play(node, agents, kill)
    assert not lost(node, crowd, may_double=[agent.id for agent in agents])
    assert node.ask("m1", "status")["lost"] == 0
    assert "Analyzer 1 was killed by signal 9" in node["m1"].log()
    log = (node["m1"].home / "logs/alerts/alerts.log").read_bytes()
    for alert in alerts(node):
        assert log.startswith(b"** Alert %b:" % alert["id"].encode(), int(alert["id"].partition(".")[2]))


@pytest.mark.long
def test_a_frozen_analyzer_is_killed_and_loses_no_event(node: Cluster) -> None:
    agents = enroll(node, 8)

    async def freeze(crowd: list[RoamingAgent]) -> None:
        os.kill((await asyncio.to_thread(row, node, "analyzer 1"))["pid"], signal.SIGSTOP)
        await until(lambda: "Analyzer 1 is killed: " in node["m1"].log(), what="its end")

    assert not lost(node, play(node, agents, freeze), may_double=[agent.id for agent in agents])


@pytest.mark.long
def test_a_brute_force_is_found_while_the_load_starts_and_ends_an_analyzer(tmp_path: Path) -> None:
    """A reloaded setting that needs a restart must not reach the new analyzer either."""
    high_load = tmp_path / "high-load"
    with cluster(tmp_path, start=False) as nodes:
        nodes["m1"].program = (sys.executable, node_with_set_load.__file__, str(high_load))
        nodes.start()
        (agent,), home = enroll(nodes, 1), nodes["m1"].home
        with (home / "etc/ossec.conf").open("a") as file:
            file.write("<ossec_config><global><alerts_log>no</alerts_log></global></ossec_config>")
        with (home / "etc/local_internal_options.conf").open("a") as file:
            file.write("garrison.shared_detection=0\n")
        assert "global" in nodes.ask("m1", "reload")["needs_restart"]

        def list_analyzers() -> list[tuple[bool, int]]:
            return [
                (process["open"], process["events"]) for process in nodes.ask("m1", "status")["processes"]
            ]

        async def attack() -> None:
            stock = await StockAgent(agent).connect(nodes.agent_port, nodes["m1"].address)
            assert await stock.hello() == control.ACK

            async def fail_logins(numbers: range) -> None:
                stock.send(*(failed_login(agent, number) for number in numbers))
                await until(lambda: len(users(nodes)) == numbers.stop, what="their alerts")

            await fail_logins(range(3))
            high_load.touch()
            await until(lambda: list_analyzers() == [(True, 0)], what="an analyzer has agents")
            await fail_logins(range(3, 6))
            assert list_analyzers() == [(True, 3)]
            high_load.unlink()
            await until(lambda: not list_analyzers(), what="the analyzer has ended")
            await fail_logins(range(6, 8))

        asyncio.run(attack())
        logins = [alert for alert in alerts(nodes) if "srcuser" in alert.get("data", {})]
        assert [alert["rule"]["id"] for alert in logins] == ["200107"] * 7 + ["200111"]
    text = (home / "logs/alerts/alerts.log").read_bytes()
    for alert in logins:
        assert text.startswith(b"** Alert %b:" % alert["id"].encode(), int(alert["id"].partition(".")[2]))
    assert "ERROR" not in nodes["m1"].log()


@pytest.mark.long
def test_analyzers_end_in_order_when_a_reloaded_ruleset_cannot_be_copied(node: Cluster) -> None:
    agents, home = enroll(node, 4), node["m1"].home

    async def reload(crowd: list[RoamingAgent]) -> None:
        (home / "queue/ruleset/last-good.json").unlink()
        (home / "queue/ruleset/last-good.json").mkdir()
        assert "ruleset" in (await asyncio.to_thread(node.ask, "m1", "reload"))["reloaded"]
        await until(lambda: "No analyzer process runs" in node["m1"].log(), what="the warning")

    assert not lost(node, play(node, agents, reload))
    assert "killed" not in node["m1"].log()


def test_child_processes_exit_when_main_process_is_killed_and_node_restarts_cleanly(node: Cluster) -> None:
    pids = [each["pid"] for each in node.ask("m1", "status")["processes"]]
    assert len(pids) == 4
    node["m1"].kill()
    node.wait(lambda: not any(Path(f"/proc/{pid}").exists() for pid in pids), what="no child is left")
    node.start("m1")
    node["m1"].stop()
    assert "killed" not in node["m1"].log() and "task" not in node["m1"].log()


def test_a_multi_process_node_serves_agents_and_writes_alerts(node: Cluster) -> None:
    recorded = dict(vectors("captures/orders-tcp.json")["requests_and_answers_at_the_local_socket"])
    (agent,) = enroll(node, 1)
    home = node["m1"].home

    async def run() -> None:
        ask = lambda *words: asyncio.to_thread(node.ask, "m1", *words)  # noqa: E731
        stock = await StockAgent(agent).connect(node.agent_port, node["m1"].address)
        assert await stock.hello() == control.ACK
        stock.send(
            b'#!-Linux |h |6.1 |#1 SMP |x86_64 - Wazuh v4.14.7\n"site":north\nx merged.mg\n#"_agent_ip":10.1.2.3\n'
        )
        assert await stock.receive() == control.ACK
        begin = control.decode_from_manager(await stock.receive())
        assert isinstance(begin, control.FileBegin), "the group's files are pushed"
        while await stock.receive() != control.FILE_END:
            pass

        async def is_active() -> bool:
            return bool((await ask("agent", {"id": "001"}))["status"] == "active")

        await until(is_active)
        stock.send(failed_login(agent, 1))
        await until(lambda: alerts(node))
        assert alerts(node)[0]["agent"] == {
            "id": "001", "name": "web001", "ip": "10.1.2.3", "labels": {"site": "north"}
        }  # fmt: skip

        assert (await ask("restart_agent", {"id": "001"}))["reached"] == ["001"]
        assert b"restart-wazuh0" in await stock.receive()
        question = {"id": "001", "target": "agent", "payload": "getstate"}
        asking = asyncio.get_running_loop().run_in_executor(None, node.ask, "m1", "request_agent", question)
        asked = control.decode_from_manager(await stock.receive())
        assert isinstance(asked, control.AgentRequest)
        stock.send(control.encode_agent_response(asked.counter, recorded["agent getstate"].encode()))
        assert (await asking)["answer"] == recorded["agent getstate"]

        (home / "etc/rules/own.xml").write_text(RULE)
        reloaded = await ask("reload")
        assert reloaded["reloaded"] == ["ruleset"] and not reloaded["faults"]
        stock.send(b"1:/x:this is marked by us")
        await until(lambda: any(each["rule"]["id"] == "100100" for each in alerts(node)))
        (home / "etc/rules/own.xml").write_text("<rule>")
        assert (await ask("reload"))["faults"]
        assert any("own.xml" in text for text in (await ask("status"))["problems"])
        (home / "etc/rules/own.xml").write_text(RULE)

        await ask("remove_agent", {"id": "001"})
        while await stock.receive():
            pass

    asyncio.run(run())
    shown = node.tool("m1", "agent_control", "-l")
    assert shown.returncode == 0 and "web001" not in shown.stdout
    shown = node.garrison("m1", "cluster", "status")
    assert "m1" in shown.stdout, shown.stdout + shown.stderr
