"""Sessions of the console on three real nodes."""

from __future__ import annotations

import json
from pathlib import Path

import httpx2
import pytest

from tests.support.api.client import first_password
from tests.support.cluster import Cluster, cluster


class Browser:
    """A browser with one cookie for all nodes, as behind a balancer."""

    def __init__(self, nodes: Cluster, client: httpx2.Client) -> None:
        self.nodes, self.client, self.cookie = nodes, client, ""

    def get_url(self, name: str, path: str) -> str:
        return f"https://{self.nodes[name].address}:{self.nodes.console_port}{path}"

    def try_log_in(self, name: str, password: str) -> bool:
        response = self.client.post(
            self.get_url(name, "/login"), data={"user": "wazuh", "password": password}
        )
        self.cookie = response.headers.get("set-cookie", "").partition(";")[0]
        self.client.cookies.clear()
        return response.status_code == 303

    def get(self, name: str) -> httpx2.Response:
        return self.client.get(self.get_url(name, "/groups"), headers={"cookie": self.cookie})

    def is_confirmed(self, name: str) -> bool:
        """True if the node accepts the session without a warning."""
        response = self.get(name)
        return response.status_code == 200 and "cannot reach the cluster engine" not in response.text


@pytest.mark.long
def test_a_session_survives_a_failover_and_a_login_works_without_a_majority(tmp_path: Path) -> None:
    with (
        cluster(tmp_path, masters=3, has_console=True) as nodes,
        httpx2.Client(verify=False, timeout=90) as client,
    ):
        master = nodes.wait(nodes.master)
        second, third = sorted(set(nodes.nodes) - {master})
        password = max(first_password(node.home) for node in nodes.nodes.values())
        before, during = Browser(nodes, client), Browser(nodes, client)
        nodes.wait(lambda: before.try_log_in(master, password) and before.is_confirmed(master))
        nodes[master].kill()
        nodes.wait(lambda: before.is_confirmed(second), what="the session after the failover")

        nodes[second].kill()
        assert during.try_log_in(third, password)
        assert "cannot reach the cluster engine" in during.get(third).text

        nodes.start(master, second)
        for browser in (before, during):
            nodes.wait(lambda browser=browser: all(map(browser.is_confirmed, nodes.nodes)), what="all nodes")
        assert len(json.loads(nodes.garrison(second, "sessions", "list", "--json").stdout)) >= 2
        assert "password" in nodes.garrison(third, "sessions", "list").stdout
        assert nodes.garrison(third, "sessions", "revoke", "--of", "wazuh").returncode == 0
        for browser in (before, during):
            nodes.wait(
                lambda browser=browser: all(browser.get(name).status_code == 303 for name in nodes.nodes)
            )
