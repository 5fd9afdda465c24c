"""The documents of `wazuh-states-*`, and hosts that are no indexer. `java/test_opensearch.py` has a real one."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from garrison.hosts import tables
from garrison.outputs.states.indexes import INVENTORY_INDEXES
from garrison.outputs.states.ports import StateSources
from garrison.outputs.states.sync import StateIndexSync
from tests.hosts.lab import HostLab
from tests.outputs.lab import OutputLab, indexer_section
from tests.outputs.peers import HttpReceiver

INDEXES = {index.table: index for index in INVENTORY_INDEXES}


def sync_of(lab: OutputLab, findings: dict[str, list[Any]], *, is_sender: bool = True) -> StateIndexSync:
    async def revisions() -> dict[str, str]:
        return {agent: repr(found) for agent, found in findings.items()}

    async def of_agent(agent: str) -> list[Any]:
        return findings.get(agent, [])

    sources = StateSources(
        cluster="Site",
        is_sender=lambda: is_sender,
        agent_cells=lambda agent: {"agent_name": f"web{agent}", "agent_host_ip": "any"},
        finding_revisions=revisions,
        findings=of_agent,
    )
    return StateIndexSync(lab.delivery.context, sources)


def test_every_state_index_field_maps_to_an_inventory_table_column() -> None:
    assert set(INDEXES) == set(tables.INVENTORY_TABLES)
    for table, index in INDEXES.items():
        named = {each.column for each in index.fields if not each.name.startswith(("agent.", "wazuh."))}
        assert named - {"ram_used"} <= table.columns.keys()


def test_inventory_values_are_converted_to_index_units_and_invalid_values_are_omitted() -> None:
    cells = {"ram_total": 8, "ram_free": 6, "ram_usage": 25, "cpu_cores": 70_000, "cpu_mhz": float("inf")}
    memory = {"total": 8192, "free": 6144, "used": 2048, "usage": 0.25}
    assert INDEXES[tables.HWINFO].build_document(cells)["host"] == {"memory": memory}
    for time in ("2026/11/05 10:00:00", "1793872800", "2026-11-05T11:00:00+01:00"):
        assert INDEXES[tables.PACKAGES].build_document({"install_time": time})["package"] == {
            "installed": "2026-11-05T10:00:00.000Z"
        }
    for time in (" ", "-1", "soon", "1e99", "nan"):
        assert "package" not in INDEXES[tables.PACKAGES].build_document({"install_time": time})


def test_only_one_node_syncs_inventory_indexes_and_an_empty_http_200_response_is_an_error(
    tmp_path: Path,
) -> None:
    with (
        HostLab(tmp_path) as hosts,
        HttpReceiver() as peer,
        OutputLab(tmp_path, indexer_section(peer.url)) as lab,
    ):
        hosts.put(1, tables.HOTFIXES, hotfix="KB1")
        lab.run(sync_of(lab, {}, is_sender=False).sync_changes())
        assert not peer.requests
        sync = sync_of(lab, {})
        lab.run(sync.sync_changes())
        assert "check that the host is an indexer" in sync.problem
