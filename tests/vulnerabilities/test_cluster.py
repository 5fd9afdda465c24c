"""From the import of a feed to a decision, on real nodes. m2 is a large node, and m3 fetches feeds through a proxy."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from garrison.cli.backup.archive_store import read_archive
from garrison.filesync.part_store import list_part_paths
from garrison.hosts.tables import OSINFO, PACKAGES
from garrison.registry.model import Agent
from garrison.vulnerabilities.folder_store import DECISIONS, FEED, VulnerabilityFolder
from tests.hosts.lab import row_event
from tests.node.cluster.test_drain import enroll
from tests.support.cluster import Cluster, cluster
from tests.support.json_lines import read_rows
from tests.support.peers.stock_agent import StockAgent
from tests.vulnerabilities.lab import DEBIAN, KEY, SOURCES, A, B, C, D, day, deb, make_feed, tracker


def alerts(nodes: Cluster) -> list[tuple[str, int]]:
    rows = [row for path in nodes.folder.glob("m*/logs/alerts/alerts.json") for row in read_rows(path)]
    ours = [row for row in rows if row["location"] == "vulnerability-detector"]
    return sorted((row["data"]["vulnerability"]["cve"], row["rule"]["level"]) for row in ours)


def printed(nodes: Cluster, name: str, line: str, status: int = 0) -> str:
    done = nodes.garrison(name, *line.split())
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


async def play(nodes: Cluster, agent: Agent) -> None:
    async def wait(condition: Callable[[], object]) -> None:
        await asyncio.to_thread(nodes.wait, condition)

    stock = await StockAgent(agent).connect(nodes.agent_port, nodes["m1"].address)
    await stock.hello()
    stock.send(
        row_event(OSINFO, **DEBIAN), *(row_event(PACKAGES, **deb(name, "1-1")) for name in ("curl", "tar"))
    )
    await wait(lambda: alerts(nodes) == [(A, 12), (B, 10), (C, 5)])
    assert "curl 1-1 is older than the fix 1-2." in printed(
        nodes, "m1", f"vulnerabilities explain {agent.name} {A}"
    )
    nodes.promote("m2")
    stock.send(
        row_event(PACKAGES, **deb("curl", "1-2")), row_event(PACKAGES, is_deleted=True, **deb("curl", "1-1"))
    )
    await wait(lambda: (A, 3) in alerts(nodes))
    stock.close()

    files = SOURCES | {"debian/more.json": tracker(tar={D: ""})}
    newer, requests = make_feed(nodes.folder / "newer", files, day(-999)).read_bytes(), []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        requests.append(await reader.readuntil(b"\r\n\r\n"))
        writer.write(b"HTTP/1.0 200 OK\r\n\r\n" + newer)
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as proxy:
        with (nodes["m3"].home / "etc/ossec.conf").open("a") as file:
            file.write(f"""<ossec_config><feeds>
                <url>http://feeds.example/daily</url><signer>{KEY.public_key().public_bytes_raw().hex()}</signer>
                <proxy>http://127.0.0.1:{proxy.sockets[0].getsockname()[1]}</proxy><proxy_credentials>a:b</proxy_credentials>
            </feeds></ossec_config>""")
        nodes["m3"].stop()
        await asyncio.to_thread(nodes.start, "m3")
        await wait(lambda: (D, 5) in alerts(nodes))
    assert requests[0].startswith(b"GET http://feeds.example/daily ") and b"Basic YTpi" in requests[0]
    assert alerts(nodes) == [(A, 3), (A, 12), (B, 10), (C, 5), (D, 5)]


async def report_uncovered_system(nodes: Cluster, agent: Agent) -> None:
    listed = await asyncio.to_thread(printed, nodes, "m1", "vulnerabilities list")
    assert "No inventory is known of 1 of 2 hosts." in listed
    stock = await StockAgent(agent).connect(nodes.agent_port, nodes["m1"].address)
    await stock.hello()
    stock.send(
        row_event(OSINFO, **DEBIAN | {"os_platform": "arch"}), row_event(PACKAGES, **deb("curl", "1-1"))
    )
    await asyncio.to_thread(
        nodes.wait, lambda: "does not cover 1 of 2 hosts" in printed(nodes, "m1", "vulnerabilities list")
    )
    stock.close()


@pytest.mark.engine
@pytest.mark.long
def test_a_real_cluster_imports_a_feed_lists_vulnerabilities_and_records_a_vex_decision(
    tmp_path: Path,
) -> None:
    with cluster(tmp_path, masters=3, start=False, has_api=True) as nodes:
        with (nodes["m2"].home / "etc/local_internal_options.conf").open("a") as options:
            options.write("garrison.analyzers=1\n")
        nodes.start()
        nodes.promote("m1")
        first = make_feed(tmp_path / "first", at=day(-1000))
        assert "now has" in printed(nodes, "m2", f"feeds import {first}")
        agent, other = enroll(nodes, 2)
        asyncio.run(play(nodes, agent))
        nodes.wait(lambda: len(VulnerabilityFolder(nodes["m1"].home).list_feed_copies()) == 2)
        nodes.wait(lambda: len(list_part_paths(nodes["m1"].home, FEED)) == 1)

        limited = f"feeds build --fleet --from {first.parent} --out {tmp_path}/limited --key {tmp_path}/key"
        assert "The fleet runs debian:12\n" in printed(nodes, "m1", limited)

        foreign = make_feed(tmp_path / "foreign", at=day(-998), key=Ed25519PrivateKey.generate())
        assert "older than the present" in printed(nodes, "m1", f"feeds import {first}", 1)
        assert "--signer" in printed(nodes, "m1", f"feeds import {foreign}", 1)
        assert "OLD" in printed(nodes, "m1", "feeds status", 1)
        nodes.wait(lambda: "old data of debian" in nodes.try_garrison("m1", "cluster", "status").stdout)

        printed(nodes, "m1", f"vulnerabilities decide {B} false --reason checked --host {agent.name}")
        listed = nodes.garrison("m1", "vulnerabilities", "list", "--json")
        assert [each["cve"] for each in json.loads(listed.stdout)] == [C, D]
        journal = printed(nodes, "m2", "cluster journal")
        assert journal.count("feed imported") == 2 and f"agent:{agent.id}: false: checked" in journal
        printed(nodes, "m1", f"backup {tmp_path}/backup")
        assert {FEED, DECISIONS} <= read_archive(tmp_path / "backup").parts.keys()
        asyncio.run(report_uncovered_system(nodes, other))
