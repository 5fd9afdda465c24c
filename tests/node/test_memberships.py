"""A user of one group reads the alerts of each membership from real nodes, also in a cluster restored from a backup."""

from __future__ import annotations

import asyncio
import shutil
from pathlib import Path

import pytest

from garrison.registry.model import Agent
from tests.node.cluster.test_drain import failed_login, users
from tests.node.test_secrets import client
from tests.support.api.client import ApiClient, first_password
from tests.support.cluster import Cluster, cluster
from tests.support.peers.stock_agent import StockAgent

PASSWORD = "Another.Passw0rd"


def add_agent(nodes: Cluster, agent_id: str, name: str, group: str) -> Agent:
    key = nodes.change("m1", "add_agent", {"name": name, "id": agent_id})["key"]
    move(nodes, agent_id, group)
    return Agent(id=agent_id, name=name, ip="any", key=key)


def move(nodes: Cluster, agent_id: str, group: str) -> None:
    nodes.change("m1", "assign_group", {"id": agent_id, "group": group, "replace": True})


def raise_alert(nodes: Cluster, agent: Agent, number: int) -> None:
    async def send() -> None:
        stock = await StockAgent(agent).connect(nodes.agent_port, nodes["m1"].address)
        await stock.hello()
        stock.send(failed_login(agent, number))
        await asyncio.to_thread(nodes.wait, lambda: f"u{agent.id}x{number}" in users(nodes))
        stock.close()

    asyncio.run(send())


def create_user_of_blue(admin: ApiClient) -> None:
    policy = {"actions": ["agent:read"], "resources": ["agent:group:blue"], "effect": "allow"}
    admin.post("/security/policies", json={"name": "blue", "policy": policy})
    admin.post("/security/roles", json={"name": "blue"})
    admin.post("/security/users", json={"username": "blue", "password": PASSWORD})
    admin.post("/security/roles/100/policies", policy_ids=100)
    admin.post("/security/users/100/roles", role_ids=100)


def list_visible(nodes: Cluster, kind: str) -> list[str]:
    api = nodes.wait(lambda: client(nodes, "blue", PASSWORD), what="the login")
    items = api.get(f"/x/v1/{kind}", text="Invalid user")["data"]["affected_items"]
    return sorted(item["data"]["srcuser"] for item in items)


@pytest.mark.long
def test_a_group_keeps_the_alerts_of_its_members_time_after_a_kill_and_a_restore(tmp_path: Path) -> None:
    backup, expected = str(tmp_path / "backup.tar.gz"), ["u001x1", "u002x4", "u003x5"]
    with cluster(tmp_path / "old", has_api=True) as nodes:
        password = first_password(nodes["m1"].home)
        create_user_of_blue(ApiClient(nodes["m1"].address, int(nodes.api_port), "wazuh", password))
        for group in ("blue", "red"):
            nodes.change("m1", "add_group", {"group": group})
        purged = add_agent(nodes, "001", "purged", "blue")
        raise_alert(nodes, purged, 1)
        nodes.change("m1", "remove_agent", {"id": "001", "purge": True})
        raise_alert(nodes, add_agent(nodes, "001", "successor", "red"), 2)
        moved = add_agent(nodes, "002", "moved", "red")
        raise_alert(nodes, moved, 3)
        move(nodes, "002", "blue")
        raise_alert(nodes, moved, 4)
        raise_alert(nodes, add_agent(nodes, "003", "removed", "blue"), 5)
        nodes.change("m1", "remove_agent", {"id": "003"})
        nodes.wait(lambda: list_visible(nodes, "events") == expected, what="the events")
        nodes["m1"].kill()
        nodes.start("m1")
        nodes.wait(lambda: list_visible(nodes, "alerts") == expected, what="the alerts")
        assert nodes.garrison("m1", "backup", backup).returncode == 0
    with cluster(tmp_path / "new", has_api=True, start=False) as restored:
        shutil.copytree(
            nodes["m1"].home / "logs/alerts", restored["m1"].home / "logs/alerts", dirs_exist_ok=True
        )
        done = restored.garrison("m1", "restore", backup)
        assert done.returncode == 0, done.stderr
        restored.start()
        restored.wait(
            lambda: list_visible(restored, "alerts") == expected, what="the alerts after the restore"
        )
