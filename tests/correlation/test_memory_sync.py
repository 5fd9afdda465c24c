"""Claims and copies between simulated nodes: restricted callers, a damaged disk, and a claim without an answer."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from garrison.coordination.dispatcher import call_node
from garrison.coordination.gateway import rights
from garrison.correlation.memory_sync import ClaimMemory, CopyMemory, ReadMemory
from garrison.correlation.store import Head, Row
from tests.equivalence.cluster import NODES, Cluster, Node
from tests.equivalence.scenario import Line, compile_rules

BRUTE_FORCE = 100110
REFUSED = Line(0, "001", "Dec 26 10:00:00 door badge[7]: refused user=ana from=198.51.100.1")


def simulate(folder: Path, scene: Callable[[Cluster], Awaitable[None]]) -> list[int]:
    """Play the scene on three running nodes, and return the rules of the alerts that need the memory."""
    cluster = Cluster(1, compile_rules(has_stock_rules=False), folder)

    async def play() -> None:
        for name in NODES:
            cluster.start_node(name)
        await asyncio.sleep(3)
        await scene(cluster)

    try:
        cluster.loop.run(play())
    finally:
        for node in cluster.nodes.values():
            node.store.close()
    assert not cluster.loop.failures
    return [
        verdict.rule.id for verdict in cluster.verdicts if verdict.rule and verdict.rule.id >= BRUTE_FORCE
    ]


async def refuse_at(cluster: Cluster, node: Node, count: int) -> None:
    """Connect the agent 001 to the node, send refusals, and wait for their checkpoint."""
    if (status := node.statuses.get("001")) is None or status.node != node.name:
        cluster.run_on(node, node.statuses.record_startup, "001", f"{cluster.loop.time()}", "v4.14.7")
    for _ in range(count):
        cluster.run_on(node, node.pipeline.submit_agentless_events, [REFUSED.to_arrival(node.get_time())])
    await asyncio.sleep(4)


def test_a_restricted_node_neither_reads_nor_erases_the_memory_of_an_agent_elsewhere(tmp_path: Path) -> None:
    async def scene(cluster: Cluster) -> None:
        await refuse_at(cluster, cluster.nodes["n1"], 5)
        stolen, scopes = cluster.hub.links["n3"], ["001", "shared", "000@n1"]
        for target in ("n1", "n2"):
            assert (await call_node(stolen, target, ClaimMemory("n3", True, scopes, scopes))).heads == {}
            assert (await call_node(stolen, target, ReadMemory("n3", True, scopes, ("", 0)))).rows == []
            await call_node(
                stolen, target, CopyMemory("n3", True, [Row(scope, 9, 9, 9, 60, b"") for scope in scopes])
            )
        assert "001" in cluster.nodes["n1"].service.memory.owned
        assert cluster.nodes["n2"].store.read_heads(["001"]) == {"001": Head(1, 1)}
        cluster.loop.kill(cluster.nodes["n1"].owner)
        await refuse_at(cluster, cluster.nodes["n2"], 1)

    assert simulate(tmp_path, scene) == [BRUTE_FORCE]


@pytest.mark.parametrize("command", sorted(rights.SIGNED_COMMANDS))
def test_the_gateway_passes_on_only_requests_that_name_their_caller_as_restricted(command: str) -> None:
    def may_call(**members: object) -> bool:
        return rights.may_call("w1", command, json.dumps(members).encode())

    assert may_call(node="w1", is_restricted=True)
    assert not (
        may_call(node="m1", is_restricted=True) or may_call(node="w1", is_restricted=False) or may_call()
    )


def test_a_damaged_file_is_reported_and_filled_again_with_all_counts(tmp_path: Path) -> None:
    async def scene(cluster: Cluster) -> None:
        node = cluster.nodes["n1"]
        await refuse_at(cluster, node, 3)
        node.store.close()
        (tmp_path / "n1/checkpoints.db").write_bytes(b"no database" * 100)
        await refuse_at(cluster, node, 2)
        assert any("was damaged 1 times" in problem for problem in node.service.list_problems())
        await refuse_at(cluster, cluster.nodes["n3"], 1)

    assert simulate(tmp_path, scene) == [BRUTE_FORCE]


def test_memory_that_a_cut_off_node_could_not_claim_is_reported_and_merged_later(tmp_path: Path) -> None:
    async def scene(cluster: Cluster) -> None:
        node = cluster.nodes["n3"]
        await refuse_at(cluster, cluster.nodes["n2"], 3)
        cluster.hub.network.split(["n3"], ["n1", "n2"])
        cluster.hub.changed()
        await refuse_at(cluster, node, 2)
        assert any("could not be fetched" in problem for problem in node.service.list_problems())
        cluster.hub.network.heal()
        cluster.hub.changed()
        await asyncio.sleep(15)
        await refuse_at(cluster, node, 1)

    assert simulate(tmp_path, scene) == [BRUTE_FORCE]
