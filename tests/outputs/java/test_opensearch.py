"""`<indexer>` against a real OpenSearch."""

from __future__ import annotations

import asyncio
import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx2
import pytest

from garrison.hosts import tables
from tests.hosts.lab import HostLab, row_event
from tests.node.cluster.test_drain import enroll
from tests.outputs.java.servers import opensearch
from tests.outputs.lab import OutputLab, alert, indexer_section
from tests.outputs.test_schemas import real_alerts
from tests.outputs.test_states import sync_of
from tests.support.cluster import cluster
from tests.support.peers.stock_agent import StockAgent
from tests.support.ports import free_port
from tests.vulnerabilities.lab import DEBIAN, A, B, deb, make_feed


@pytest.fixture(scope="module")
def peer(tmp_path_factory: pytest.TempPathFactory) -> Iterator[httpx2.Client]:
    with opensearch(tmp_path_factory.mktemp("opensearch"), free_port()) as client:
        yield client


def lab_of(root: Path, peer: httpx2.Client, options: str = "") -> OutputLab:
    return OutputLab(root, indexer_section(str(peer.base_url), options=options), timeout_s=200)


def search(peer: httpx2.Client, index: str, **request: Any) -> Any:
    peer.post("/_refresh")
    return peer.post(f"/{index}/_search", json=request).raise_for_status().json()


def test_a_repeated_alert_is_stored_once_in_the_index_of_its_day(tmp_path: Path, peer: httpx2.Client) -> None:
    late = alert(
        2, timestamp="2026-11-05T23:30:00.123-0500", data={"url": "日" * 20_000}, syscheck={"size_after": "?"}
    )
    for alerts in ([alert(1), late], []):
        with lab_of(tmp_path, peer, "<start_at>beginning</start_at>") as lab:
            status = lab.deliver(*alerts)
            assert (status.delivered, status.problem) == (2, "")
        shutil.rmtree(lab.home.output_state)
    found = search(
        peer,
        "wazuh-alerts-*",
        sort="timestamp",
        query={"match": {"full_log": "invalid"}},
        aggs={"a": {"terms": {"field": "agent.name"}}},
    )
    first, second = found["hits"]["hits"]
    assert (first["_index"], second["_index"]) == (
        "wazuh-alerts-4.x-2026.11.05",
        "wazuh-alerts-4.x-2026.11.06",
    )
    assert second["_source"] == late | {"@timestamp": "2026-11-05T23:30:00.123000-05:00"}
    assert found["aggregations"]["a"]["buckets"] == [{"key": "web", "doc_count": 2}]


def test_document_with_a_mapping_conflict_is_indexed_with_its_data_field_as_text(
    tmp_path: Path, peer: httpx2.Client
) -> None:
    misfits = [
        {"srcip": {"a": "b"}},
        {"srcip.a": "b"},
        {"": "b"},
        {"a": ["b", {"c": "d"}]},
        {"a" + ".a" * 30: "b"},
    ]
    with lab_of(tmp_path, peer, "<index_prefix>misfit-</index_prefix>") as lab:
        status = lab.deliver(
            alert(1), *(alert(2, data=each) for each in misfits), alert(3, location={"a": "b"})
        )
        assert status.delivered == 6, status
        assert [each["alert"]["id"] for each in lab.dead_letters()] == ["3"]
    hits = search(peer, "misfit-*", query={"term": {"id": "2"}})["hits"]["hits"]
    assert [json.loads(each["_source"]["data_text"]) for each in hits] == misfits


def test_alerts_stay_queued_while_the_index_rejects_writes_and_are_delivered_afterwards(
    tmp_path: Path, peer: httpx2.Client
) -> None:
    index, shards, block = (
        "/waiting-2026.11.05",
        "cluster.max_shards_per_node",
        "index.blocks.read_only_allow_delete",
    )
    with lab_of(tmp_path, peer, "<index_prefix>waiting-</index_prefix>") as lab:
        peer.put("/other")
        peer.put("/_cluster/settings", json={"transient": {shards: 1}})
        assert "status 400, validation_exception" in lab.deliver(alert(1)).problem
        peer.put("/_cluster/settings", json={"transient": {shards: None}})
        lab.deliver()
        peer.post(f"{index}/_close")
        assert "status 400, index_closed_exception" in lab.deliver(alert(2)).problem
        peer.post(f"{index}/_open")
        peer.put(f"{index}/_settings", json={block: True})
        assert "status 429" in lab.deliver(alert(3)).problem
        peer.put(f"{index}/_settings", json={block: None})
        peer.put(f"{index}/_settings", json={"default_pipeline": "missing"})
        assert "pipeline with id" in lab.deliver().problem
        peer.put(f"{index}/_settings", json={"default_pipeline": None})
        assert lab.deliver().delivered == 3 and not lab.dead_letters()


def test_output_fails_over_to_the_next_host_and_keeps_its_existing_index_template(
    tmp_path: Path, peer: httpx2.Client
) -> None:
    peer.put("/_template/site", json={"index_patterns": ["site-*"]})
    section = indexer_section(
        f"http://127.0.0.1:{free_port()}", str(peer.base_url), options="<index_prefix>site-</index_prefix>"
    )
    with OutputLab(tmp_path, section) as lab:
        assert (lab.deliver(alert(1)).delivered, lab.deliver().delivered) == (0, 1)
    assert list(peer.get("/_template/*site*").json()) == ["site"]


def test_alert_is_indexed_when_a_user_defined_data_stream_template_matches_the_index(
    tmp_path: Path, peer: httpx2.Client
) -> None:
    peer.put(
        "/_index_template/stream", json={"index_patterns": ["stream-*"], "data_stream": {}}
    ).raise_for_status()
    with lab_of(tmp_path, peer, "<index_prefix>stream-</index_prefix>") as lab:
        status = lab.deliver(alert(1))
        assert (status.delivered, status.problem) == (1, "")


@pytest.mark.parametrize(
    ("schema", "term"), [("ecs", {"source.ip": "203.0.113.0/24"}), ("ocsf", {"time": "2026-11-05"})]
)
def test_alerts_in_ecs_and_ocsf_format_are_indexed_and_searchable(
    tmp_path: Path, peer: httpx2.Client, schema: str, term: dict[str, str]
) -> None:
    with lab_of(tmp_path, peer, f"<schema>{schema}</schema>") as lab:
        assert not lab.deliver(alert(1)).problem
        assert search(peer, f"garrison-{schema}-*", query={"term": term})["hits"]["total"]["value"] == 1
        assert not lab.deliver(*real_alerts().values()).problem
    command = "process.command_line" if schema == "ecs" else "evidences.process.cmd_line"
    assert (
        search(peer, f"garrison-{schema}-*", query={"term": {command: "job a b"}})["hits"]["total"]["value"]
        == 1
    )


def test_state_indexes_are_updated_when_host_inventory_and_vulnerabilities_change(
    tmp_path: Path, peer: httpx2.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("garrison.outputs.states.index_client.PAGE_DOCUMENTS", 2)
    hotfixes = "wazuh-states-inventory-hotfixes-site"
    findings = {"002": [{"vulnerability": {"id": "CVE-2024-6387"}}]}

    def after_step(index: str, field: str) -> dict[str, int]:
        lab.run(sync.sync_changes())
        assert sync.problem == ""
        found = search(
            peer,
            index,
            query={"term": {"wazuh.cluster.name": "Site"}},
            aggs={"a": {"terms": {"field": field, "size": 99}}},
        )
        return {each["key"]: each["doc_count"] for each in found["aggregations"]["a"]["buckets"]}

    with HostLab(tmp_path) as hosts, lab_of(tmp_path, peer) as lab:
        sync = sync_of(lab, findings)
        for table in tables.INVENTORY_TABLES:
            odd = {str: "日" * 300, int: -(2**62), float: 1e300}
            hosts.put(2, table, **{name: odd[kind] for name, kind in table.columns.items()})
        for name in "abcde":
            hosts.put(1, tables.HOTFIXES, hotfix=name)
        assert after_step("wazuh-states-*", "agent.name") == {"web001": 5, "web002": 14}
        assert after_step("wazuh-states-vulnerabilities-*", "vulnerability.id") == {"CVE-2024-6387": 1}

        shutil.rmtree(lab.home.output_state)
        sync = sync_of(lab, {})  # a new master
        hosts.delete(1, tables.HOTFIXES, hotfix="b")
        hosts.apply(erased=[2])
        assert after_step("wazuh-states-*", "agent.id") == {"001": 4}

        peer.delete(f"/{hotfixes}").raise_for_status()
        lab.run(lab.clock.advance(300))
        assert after_step(hotfixes, "package.hotfix.name") == dict.fromkeys("acde", 1)

        peer.put(f"/{hotfixes}/_block/write").raise_for_status()
        hosts.put(1, tables.HOTFIXES, hotfix="f")
        hosts.put(1, tables.GROUPS, group_name="staff")
        for _ in range(2):
            lab.run(sync.sync_changes())
        assert "blocked" in sync.problem
        assert search(peer, "wazuh-states-inventory-groups-*")["hits"]["total"]["value"] == 1

        peer.delete(f"/{hotfixes}").raise_for_status()
        peer.delete("/_template/garrison-states-inventory-hotfixes").raise_for_status()
        peer.put(f"/{hotfixes}", json={"mappings": {"dynamic": "strict"}}).raise_for_status()
        lab.run(lab.clock.advance(300))
        lab.run(sync.sync_changes())
        assert "refused 5 documents" in sync.problem
        peer.put(f"/{hotfixes}/_mapping", json={"dynamic": True}).raise_for_status()
        lab.run(sync_of(lab, {}).sync_changes())  # a restart
        assert search(peer, hotfixes)["hits"]["total"]["value"] == 5


def test_real_node_adds_and_deletes_documents_in_the_vulnerability_index(
    tmp_path: Path, peer: httpx2.Client
) -> None:
    def cves() -> set[str]:
        found = search(peer, "wazuh-states-vulnerabilities-*", query={"term": {"agent.name": agent.name}})
        return {hit["_source"]["vulnerability"]["id"] for hit in found["hits"]["hits"]}

    async def play() -> None:
        stock = await StockAgent(agent).connect(nodes.agent_port, nodes["m1"].address)
        await stock.hello()
        old, new = deb("curl", "1-1"), deb("curl", "1-2")
        stock.send(row_event(tables.OSINFO, **DEBIAN), row_event(tables.PACKAGES, **old))
        await asyncio.to_thread(nodes.wait, lambda: cves() == {A, B})
        stock.send(row_event(tables.PACKAGES, **new), row_event(tables.PACKAGES, is_deleted=True, **old))
        await asyncio.to_thread(nodes.wait, lambda: cves() == {B})
        stock.close()

    with cluster(tmp_path, start=False) as nodes:
        with (nodes["m1"].home / "etc/ossec.conf").open("a") as conf:
            conf.write(f"<ossec_config>{indexer_section(str(peer.base_url))}</ossec_config>")
        nodes.start()
        assert nodes.garrison("m1", "feeds", "import", str(make_feed(tmp_path / "feed"))).returncode == 0
        (agent,) = enroll(nodes, 1)
        asyncio.run(play())
        assert nodes.ask("m1", "status")["outputs"][0]["problem"] == ""
