"""The small buckets after a loss, on real nodes: their state comes back, or the status names its loss."""

from __future__ import annotations

import asyncio
import shutil
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from garrison.cli.backup.archive_store import MEMBERSHIPS, STATE, read_archive, write_archive
from garrison.cluster.blocks.table import Part
from garrison.cluster.rpc.recovery import EngineState
from garrison.core.rpc import decode, encode
from garrison.core.times import DAY_S
from garrison.registry.memberships import SavedMemberships
from garrison.registry.model import Agent
from tests.indicators.lab import addresses, feed_server
from tests.indicators.test_cluster import log_in
from tests.node.cluster.test_drain import enroll
from tests.node.cluster.test_host_states import connect
from tests.notifications.test_cluster import call, list_messages
from tests.outputs.peers import HttpReceiver
from tests.support.api.client import ApiClient, first_password
from tests.support.cluster import Cluster, cluster
from tests.support.peers.stock_agent import UNAME
from tests.support.peers.wpk import build_package
from tests.vulnerabilities.test_cluster import printed

pytestmark = pytest.mark.long

GROUP_FILE, VERSIONS = "etc/shared/default/agent.conf", "/x/v1/files/versions"


def block_address(nodes: Cluster, agent: Agent, address: str) -> None:
    async def play() -> None:
        link = await connect(nodes, agent, "m1")
        link.send(f"#!-{UNAME}\nx merged.mg\n".encode())
        words = ("blocks", "add", address, agent.id)
        await asyncio.to_thread(nodes.wait, lambda: nodes.try_garrison("m1", *words).returncode == 0)
        link.close()

    asyncio.run(play())
    nodes.wait(lambda: address in list_values(nodes, "blocks", "subject"))


def list_values(nodes: Cluster, kind: str, member: str) -> list[Any]:
    return sorted(item[member] for item in call(nodes, "m1", "GET", f"/x/v1/{kind}")["affected_items"])


def read_status(nodes: Cluster) -> str:
    return nodes.try_garrison("m1", "cluster", "status").stdout


def test_recover_brings_the_small_buckets_back_and_lost_tokens_keep_a_warning(tmp_path: Path) -> None:
    def is_copied(name: str, text: str) -> bool:
        return any(text in path.read_text() for path in nodes["w1"].home.glob(f"queue/kept/{name}.json"))

    with feed_server() as server, HttpReceiver() as peer, cluster(tmp_path, workers=1, has_api=True) as nodes:
        (agent,) = enroll(nodes, 1)
        login = (nodes["m1"].address, int(nodes.api_port), "wazuh", first_password(nodes["m1"].home))
        (nodes["m1"].home / GROUP_FILE).write_text("<agent_config></agent_config>")
        (tmp_path / "own.wpk").write_bytes(build_package({"payload": b"x"}))
        assert nodes.tool("m1", "agent_upgrade", "--import", str(tmp_path / "own.wpk")).returncode == 0
        for name in ("on-call", "removed"):
            call(nodes, "m1", "PUT", f"/x/v1/notifications/{name}", kind="webhook", address=peer.url)
        block_address(nodes, agent, "192.0.2.77")
        printed(nodes, "m1", "enrollment-tokens create default")
        server.answers["/list"] = addresses(30)
        (tmp_path / "key").write_text("feed-key")
        printed(
            nodes,
            "m1",
            f"indicators add list --from {server.url}/list --auth bearer --key-file {tmp_path}/key",
        )
        printed(nodes, "m1", f"backup {tmp_path}/backup")
        printed(nodes, "m1", "notifications remove removed")
        printed(nodes, "m1", "cluster drain w1")
        for name, text in (
            ("blocks", "value"),
            ("indicator_fetches", "secret/"),
            ("upgrades", "package/"),
            ("versions", GROUP_FILE),
            ("histories", '"m1-'),
            ("journal", "value"),
            ("drains", '"w1"'),
            ("token-ids", '"ends":{"'),
        ):
            nodes.wait(lambda: is_copied(name, text), what=name)  # noqa: B023
        journal = nodes.ask("m1", "journal")

        nodes["m1"].stop()
        for folder in ("engine", "kept"):
            shutil.rmtree(nodes["m1"].home / "queue" / folder)
        nodes.start("m1", in_sync=False)
        alarms = (
            "entries of the notifications",
            "entries of the list of blocks",
            "lost the agents",
            "lost upgrade tasks or packages",
            "lost its key",
        )
        nodes.wait(lambda: all(map(read_status(nodes).__contains__, alarms)))
        nodes.wait(nodes.master)
        assert log_in(nodes, "m1", agent, "45.0.0.7")
        nodes.wait(lambda: nodes.ask("m1", "incidents")["items"])
        nodes.change(
            "m1",
            "set_notification",
            {"name": "meanwhile", "item": {"kind": "chat", "address": "json://127.0.0.1:9"}},
        )
        nodes.wait(lambda: nodes.ask("m1", "journal")[-len(journal) :] == journal, what="the audit log")
        outcome = printed(nodes, "m1", "cluster recover")
        assert "the notifications restored" in outcome and "LOST: upgrade tasks or packages" in outcome
        api = ApiClient(*login)
        oldest = nodes.wait(lambda: api.get(VERSIONS, file=GROUP_FILE)["data"]["affected_items"][1:])[-1]
        assert "has lost the content" in str(
            api.get(f"{VERSIONS}/{oldest['digest']}", file=GROUP_FILE, expect=400)
        )
        printed(nodes, "m1", f"restore {tmp_path}/backup --only notifications,blocks")
        assert list_values(nodes, "notifications", "name") == ["meanwhile", "on-call"]
        assert list_values(nodes, "blocks", "subject") == ["192.0.2.77"]
        nodes.wait((nodes["w1"].home / "queue/drained.json").exists)
        nodes.wait(lambda: len(server.requests) > 1 and "lost its key" not in read_status(nodes))
        assert server.requests[-1][1]["authorization"] == "Bearer feed-key"
        assert "45.0.0.7" in nodes.wait(lambda: list_messages(peer))[0]["message"]["title"]

        nodes.wait(lambda: "lost 1 enrollment tokens" in read_status(nodes))
        assert "count as revoked" in printed(nodes, "m1", "cluster recover --accept-loss")
        nodes.wait(lambda: "engine lost" not in read_status(nodes))


def test_a_restore_keeps_the_dates_of_enrollment_and_lists_the_blocks_of_yesterday(tmp_path: Path) -> None:
    backup = tmp_path / "backup"
    with cluster(tmp_path / "old", has_api=True) as nodes:
        (agent,) = enroll(nodes, 1)
        block_address(nodes, agent, "192.0.2.77")
        printed(nodes, "m1", f"backup {backup}")
    archive = read_archive(backup)
    state, saved = archive.decode_part(STATE, EngineState), archive.decode_part(MEMBERSHIPS, SavedMemberships)
    ((key, part),) = state.entries["blocks"].items()
    ((block_id, block),) = decode(part, Part).blocks.items()
    block = replace(block, ordered_at=block.ordered_at - DAY_S)
    state = replace(state, entries={"blocks": {key: encode(Part({block_id: block}))}})
    # A backup of 0.5.0 has no dates.
    for name, dates in (("new", {agent.id: saved.added_at[agent.id] - DAY_S}), ("former", {})):
        parts = {STATE: encode(state), MEMBERSHIPS: encode(replace(saved, added_at=dates))}
        write_archive(backup, archive.cluster, archive.node, {**archive.parts, **parts})
        with cluster(tmp_path / name, has_api=True) as nodes:
            printed(nodes, "m1", f"restore {backup} --only agents")
            assert nodes.ask("m1", "export_registry")["memberships"]["added_at"] == (
                dates or {agent.id: block.ordered_at}
            )
            block_address(nodes, agent, "192.0.2.78")
            printed(nodes, "m1", f"restore {backup}")
            assert list_values(nodes, "blocks", "subject") == ["192.0.2.77", "192.0.2.78"]
