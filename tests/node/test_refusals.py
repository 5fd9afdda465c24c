"""Real nodes refuse a response against the white list, and a named token that they cannot verify."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from tests.node.cluster.test_drain import at, enroll, failed_login
from tests.node.test_responding import RESPONSE, configure
from tests.support.api.client import ApiClient, first_password
from tests.support.cluster import cluster
from tests.support.peers.roaming_agent import RoamingAgent, roaming


@pytest.mark.long
def test_a_worker_refuses_a_white_listed_address_and_an_unverified_token(tmp_path: Path) -> None:
    with cluster(tmp_path, workers=1, has_api=True, start=False) as nodes:
        configure(nodes, RESPONSE.format(place="local", agent="001", rule=200110, timeout=0))
        nodes.start()
        agent = RoamingAgent(enroll(nodes, 1)[0], at(nodes, "m1"), failed_login, send_every_s=60)
        api = ApiClient(nodes["w1"].address, int(nodes.api_port), "wazuh", first_password(nodes["m1"].home))

        def respond() -> None:
            nodes.wait(lambda: api.get("/agents", status="active")["data"]["total_affected_items"] == 2)
            for order in (
                {"alert": {"data": {"srcip": "::ffff:198.51.100.7"}}},
                {"arguments": ["198.51.100.7"]},
            ):
                assert (
                    api.put("/active-response", json={"command": "!note", **order}, expect=400)["error"]
                    == 1690
                )
            api.put(
                "/active-response", json={"command": "!note", "alert": {"data": {"srcip": "203.0.113.9"}}}
            )
            refusal = nodes.tool("m1", "agent_control", "-b", "198.51.100.7", "-f", "note0", "-u", "001")
            assert "<white_list>" in refusal.stdout + refusal.stderr

        async def respond_with_agent() -> None:
            async with roaming([agent]):
                await asyncio.to_thread(respond)

        asyncio.run(respond_with_agent())

        api.token = api.post("/x/v1/tokens", json={"name": "edge", "role": "readonly"})["data"]["token"]
        api.get("/agents")
        nodes["m1"].kill()
        api.get("/agents")
        nodes["w1"].stop()
        nodes.start("w1")
        assert "whether the token was revoked" in api.get("/agents", expect=503)["detail"]
        nodes.start("m1")
        nodes.wait(lambda: api.find("/agents"), what="the token after the master's return")
