"""Searches over the fleet, rare values, timelines and differences."""

from __future__ import annotations

import asyncio
import sqlite3
import threading
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Any

import pytest

from garrison.api.backend import host_states
from garrison.api.hosts import changes_reader, pages
from garrison.api.hosts.views import DEFAULT_CHANGE_KINDS
from garrison.core.tasks import start_task
from garrison.hosts.queries import rows as rows_load
from garrison.hosts.queries.kinds import KINDS
from garrison.hosts.queries.match import VersionBound
from garrison.hosts.reader import HostReader
from garrison.hosts.schema import SUSPECT_MARKER, agent_id_to_number, to_timestamp_us
from garrison.hosts.tables import FILES, NETWORK_ADDRESS, PACKAGES, PORTS, TABLES
from tests.api.hosts.lab import DEB, TCP, HostApi, day, host_api
from tests.hosts.lab import damage_table, line
from tests.hosts.played_host import started_table, synchronize, synchronizing
from tests.support.played import played

HOSTS = "/x/v1/hosts"


@pytest.mark.parametrize(
    "text",
    [
        "deb 3.0.9-1 < 3.0.15",
        "deb 1:5.6.1-2 = 5.6.1",
        "deb 5.6.1+really5.4.5-1 != 5.6.1",
        "deb 3.0.15-1~deb12u1 < 3.0.15-1",
        "rpm 1:3.0.7-27.el9 < 3.0.15",
        "rpm 1:3.0.7-27.el9 > 0:9",
        "apk 3.1_rc1-r0 < 3.1",
        "win 2.10(x64) >= 2.9",
        "deb ? < 1",
    ],
)
def test_a_version_constraint_is_satisfied_by_installed_package_versions_inside_its_range(text: str) -> None:
    package_format, installed, *bound = text.split()
    assert VersionBound(*bound).is_satisfied_by(package_format, installed)


@pytest.mark.parametrize("limit", [0, 1000])
@played
async def test_host_search_returns_the_same_results_whichever_query_plan_is_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, limit: int
) -> None:
    for name in ("MAX_AGENTS_FOR_DIRECT_SCAN", "MAX_SPARSE_ROWS", "MAX_LOOKED_UP_PATHS"):
        monkeypatch.setattr(rows_load, name, limit)
    async with host_api(tmp_path) as api:
        for query, wanted in (
            ({"match": "openssl < 3.0.15"}, "3"),
            ({"match": "open* >= 3.0.9, < 3.0.15", "as_of": day(2)}, "13"),
            ({"match": "openssl=3.0.15", "agents_list": "001,002"}, "2"),
            ({"kind": "ports", "match": "4444"}, ""),
            ({"kind": "ports", "match": "4444", "as_of": day(6)}, "1"),
            ({"kind": "files", "match": "/etc/*", "q": "size=10"}, "23"),
            ({"kind": "files", "q": "size=10;inode<3", "as_of": day(2)}, "12"),
            ({"kind": "files", "match": "/etc/passw?"}, ""),
            ({"kind": "processes"}, "1112233"),
        ):
            found = await api.data(HOSTS, **query)
            assert "".join(each["agent_name"][-1] for each in found["affected_items"]) == wanted, query
            assert (found["total_affected_items"], found["total_hosts"]) == (len(wanted), len(set(wanted)))
            assert await api.items(HOSTS, **query, offset=1, limit=3) == found["affected_items"][1:4]
        for text in ("openssl <", "< 3", "openssl =< 3", "openssl < new"):
            assert await api.error(HOSTS, match=text) == 1407


@played
async def test_values_endpoint_counts_distinct_hosts_per_value_not_rows(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with host_api(tmp_path) as api:
        values = f"{HOSTS}/values"
        exact = {kind: await api.lines(values, "values hosts is_exact", kind=kind) for kind in KINDS}
        assert exact["processes"] == ["{'name': 'nc'} 1 True", "{'name': 'nginx'} 3 True"]
        monkeypatch.setattr(pages, "MAX_COUNTED_ROWS", 0)
        assert {kind: await api.lines(values, "values hosts is_exact", kind=kind) for kind in KINDS} == exact
        past = await api.lines(values, "hosts", by="version", as_of=day(2), agents_list="001,003")
        assert past == ["1", "1", "2"]
        monkeypatch.setattr(pages, "MIN_EXACT_HOSTS", 2)
        common, rare = await api.items(values, kind="processes", order="common")
        assert (common["hosts"], common["is_exact"]) == (3, False)
        assert rare["is_exact"] and rare["agents"] == [{"id": "001", "name": "host-1"}]
        assert (await api.data(values, by="name,version", offset=9))["total_affected_items"] == 4


@played
async def test_the_changes_and_diff_endpoints_return_host_inventory_changes_within_a_time_range(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with host_api(tmp_path) as api:
        changes, diff = f"{HOSTS}/001/changes", f"{HOSTS}/001/diff"
        assert await api.lines(changes, "change name", from_=day(2)) == [
            "removed tcp 0.0.0.0:4444",
            "changed /etc/passwd",
            "added eve",
            "added tcp 0.0.0.0:4444",
            "changed openssl",
        ]
        wanted = [
            "changed openssl ['version']",
            "added eve []",
            "changed /etc/passwd ['size', 'md5', 'mtime']",
        ]
        assert await api.lines(diff, "change name fields", from_=day(2), to="now") == wanted
        assert await api.lines(diff, "name", from_=day(4), to=day(6), kinds="ports") == ["tcp 0.0.0.0:4444"]
        assert await api.lines(diff, "change name", other="002") == [
            "changed openssl",
            "removed eve",
            "changed /etc/passwd",
        ]
        assert await api.lines(diff, "name", other="002", to=day(2), kinds=",".join(KINDS)) == ["openssl"]
        assert await api.error(diff, other="002", from_="1d") == 1307
        assert await api.error(diff, 404, other="999") == 1701
        monkeypatch.setattr(changes_reader, "MAX_COMPARED_ROWS", 2)
        assert not (await api.data(changes))["is_complete"] and await api.error(diff) == 1405


@played
async def test_change_list_omits_the_initial_scan_but_includes_short_lived_items(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        data = {"index": "/a", "attributes": {"type": "file", "size": 1, "checksum": "a" * 40}}
        api.store.send(4, line("5:fim_file", component="fim_file", type="state", data=data))
        for inode in (1, 2):
            api.store.put(4, PORTS, local_port=1, inode=inode, **TCP)
            api.store.delete(4, PORTS, local_port=1, inode=inode, **TCP)
        assert await api.lines(f"{HOSTS}/004/changes", "kind change") == ["ports removed", "ports added"]
        api.store.put(4, FILES, path="/a", size=2)
        assert await api.lines(f"{HOSTS}/004/diff", "change name") == ["changed /a"]


@played
async def test_a_host_snapshot_returns_the_processes_ports_users_and_files_at_the_given_time(
    tmp_path: Path,
) -> None:
    async with host_api(tmp_path) as api:
        found = await api.data(f"{HOSTS}/001/moment", at="2025-03-05T08:30:00.000+0000")
        assert [found[name]["total"] for name in ("processes", "ports", "users", "files")] == [3, 2, 1, 1]
        assert found["processes"]["items"][0] == {"name": "nc", "pid": "99", "since": day(5).isoformat()}
        summary = await api.data(f"{HOSTS}/001", as_of=day(2))
        assert (summary["os"]["hostname"], summary["hardware"], summary["counts"]["users"]) == ("h1", None, 1)
        api.store.db.execute("UPDATE progress SET kept_since = ?", (to_timestamp_us(day(4)),))
        assert await api.error(f"{HOSTS}/001", as_of=day(2)) == 1412
        assert not (await api.data(f"{HOSTS}/001/changes", from_=day(2)))["is_complete"]
        assert found["files"]["is_complete"]
        assert not (await api.data(f"{HOSTS}/001/moment", at=day(4)))["files"]["is_complete"]


@played
async def test_a_kind_without_a_report_is_a_gap_in_each_answer_about_a_host(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:

        async def list_unreported(path: str, **query: Any) -> list[str]:
            gaps = (await api.data(HOSTS + path, **query))["gaps"]
            return [kind for gap in gaps if gap["reason"] == "no_data" for kind in gap["kinds"]]

        assert {"hardware", "os", "packages"} & set(await list_unreported("/001")) == {"hardware"}
        assert await list_unreported("/001/items", kind="packages") == []
        assert await list_unreported("/001/items", kind="hardware") == ["hardware"]
        assert await list_unreported("/001/moment") == []
        assert await list_unreported("/004/moment") == ["processes", "ports", "users", "files"]


@played
async def test_host_endpoints_enforce_permissions_per_agent_and_inventory_type(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        policy = {"actions": ["syscollector:read"], "resources": ["agent:group:blue"], "effect": "allow"}
        token = await api.node.user_with("blue", policy)
        for path in (HOSTS, "/experimental/syscollector/packages"):
            assert await api.lines(path, "agent_id", token=token) == ["001", "001"]
        values = await api.data(f"{HOSTS}/values", token)
        assert values["total_hosts"] == 1 and {each["hosts"] for each in values["affected_items"]} == {1}
        assert "files" not in (await api.data(f"{HOSTS}/001", token))["counts"]
        assert "files" not in await api.lines(f"{HOSTS}/001/changes", "kind", token=token)
        assert (await api.data(f"{HOSTS}/001/moment", token, at="2025-03-05T08:30"))["files"]["total"] == 0
        for end, query in (
            ("", {"kind": "files"}),
            ("/001/items", {"kind": "files"}),
            ("/001/diff", {"kinds": "files"}),
            ("/001/diff", {"other": "002"}),
        ):
            assert await api.error(HOSTS + end, 403, token, **query) == 4000
        assert await api.items("/experimental/syscollector/os", token=await api.node.user_with("none")) == []


@played
async def test_a_query_beyond_the_size_or_time_limit_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    began, interrupted = threading.Event(), threading.Event()

    def count_for_long(hosts: HostReader) -> None:
        began.set()
        with pytest.raises(sqlite3.OperationalError, match="interrupted"):
            hosts.db.execute(
                "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1e8) SELECT max(i) FROM n"
            )
        interrupted.set()

    async with host_api(tmp_path) as api:
        reading = start_task(
            api.node.application.api.hosts.read(count_for_long, is_fleet_wide=True), name="long"
        )
        await asyncio.to_thread(began.wait, 60)
        reading.cancel()
        assert await asyncio.to_thread(interrupted.wait, 60)
        monkeypatch.setattr(host_states, "MAX_RESULT_BYTES", 10_000)
        for number in range(20):
            api.store.put(1, FILES, path=f"/{number}" + "x" * 900)
        assert await api.error("/syscheck/001") == 1405
        assert len(await api.items("/syscheck/001", limit=2)) == 2


@played
async def test_agent_ids_differing_only_in_leading_zeros_are_separate_hosts(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        agents = api.node.agents.table
        agents["0001"] = replace(agents["001"], id="0001", name="twin")
        api.store.put(agent_id_to_number("0001"), PACKAGES, name="own")
        api.store.put(agent_id_to_number("00000001"), PACKAGES, name="own")
        policy = {"actions": ["syscollector:read"], "resources": ["agent:id:0001"], "effect": "allow"}
        token = await api.node.user_with("twin", policy)
        for path in (HOSTS, "/syscollector/0001/packages"):
            assert await api.lines(path, "agent_id name", token=token) == ["0001 own"]
        assert await api.items(f"{HOSTS}/0001/changes", token=token, kinds="users") == []
        assert await api.lines(HOSTS, "agent_id", match="own") == ["0001", "00000001"]


@played
async def test_hosts_can_be_searched_by_file_hash_ip_address_or_query_expression(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        api.store.put(2, FILES, day(8), path="/usr/bin/x", hash_sha256="c" * 64)
        api.store.put(
            3, NETWORK_ADDRESS, iface="eth0", proto=1, address="2001:0db8:0000:0000:0000:0000:0000:0009"
        )
        for query, agents in (
            ({"kind": "files", "match": "C" * 64}, ["002"]),
            ({"kind": "files", "match": "b" * 32}, ["001"]),
            ({"kind": "netaddr", "match": "2001:db8::9"}, ["003"]),
            ({"kind": "netaddr", "q": "address=2001:db8::/32"}, ["003"]),
            ({"q": "name=open* AND size>=10 AND NOT version~deb12"}, ["003"]),
        ):
            assert [item["agent_id"] for item in await api.items(HOSTS, **query)] == agents, query
        await api.node.call("GET", HOSTS, {"kind": "files", "match": "c" * 128}, status=400)


def packages(**versions: str) -> list[dict[str, str]]:
    return [{"name": name, "version": version, "format": "deb"} for name, version in versions.items()]


def enroll_again(api: HostApi, old: str, new: str) -> None:
    agents = api.node.agents
    agents.removed[old] = replace(agents.table.pop(old), removed=True)
    agents.table[new] = replace(agents.removed[old], id=new, removed=False, added_at=2e9)
    api.store.apply(day(10), cleared=[(int(old), name) for name in TABLES])


@played
async def test_changes_between_the_first_and_the_second_scan_are_listed(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        api.store.apply(erased=[1])
        synchronize(api.store, 1, "packages", packages(bash="1", curl="1", tar="1"))
        synchronize(api.store, 1, "packages", packages(bash="1", curl="2", nc="1", tar="1"))
        for view in ("diff", "changes"):
            assert sorted(await api.lines(f"/x/v1/hosts/001/{view}", "change name")) == [
                "added nc",
                "changed curl",
            ]


@played
async def test_a_host_diff_response_lists_the_inventory_types_for_which_data_is_missing(
    tmp_path: Path,
) -> None:
    async def gaps(path: str, **query: str) -> list[tuple[str, str, list[str]]]:
        data = await api.data(f"/x/v1/hosts/{path}", **query)
        assert data["affected_items"] == []
        return [(gap["agent_id"], gap["reason"], gap["kinds"]) for gap in data["gaps"]]

    async with host_api(tmp_path) as api:
        api.store.apply(erased=[1])
        assert await gaps("002/diff", from_="2025-03-06") == []
        assert (
            await gaps("001/diff") == await gaps("001/changes") == [("001", "no_data", DEFAULT_CHANGE_KINDS)]
        )
        assert await gaps("002/diff", other="001") == [("001", "no_data", DEFAULT_CHANGE_KINDS)]
        assert await gaps("002/diff", kinds="os,groups", from_="2025-03-06") == [
            ("002", "no_data", ["groups"])
        ]
        assert await gaps("002/diff", kinds="os", to="2025-02-01") == [("002", "no_data", ["os"])]
        list(islice(synchronizing(api.store, 1, started_table("packages", packages(a="1", b="1"))), 2))
        assert await gaps("001/diff", from_="2025-02-01") == [
            ("001", reason, ["packages"]) for reason in ("starts_later", "synchronizing")
        ]


@played
async def test_re_enrolled_host_keeps_its_inventory_history(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        enroll_again(api, "001", "077")
        rows = [
            {"name": "openssl", "version": "3.0.18-1", "size": 5, **DEB},
            {"name": "bash", "version": "5.2-2", "size": 70, **DEB},
        ]
        api.store.apply(day(11))
        synchronize(api.store, 77, "packages", rows)
        for agent in ("001", "077"):
            assert await api.lines(
                f"/x/v1/hosts/{agent}/items", "version", match="openssl", as_of="2025-03-02"
            ) == ["3.0.9-1"]
        (change,) = await api.items("/x/v1/hosts/077/diff", kinds="packages", from_="2025-03-02")
        assert (change["before"]["version"], change["after"]["version"]) == ("3.0.9-1", "3.0.18-1")
        steps = await api.items("/x/v1/hosts/077/changes", kinds="packages", from_="2025-03-02")
        assert [each["after"]["version"] for each in steps] == ["3.0.18-1", "3.0.17-1"]
        listeners = await api.items("/x/v1/hosts", kind="ports", match="4444", as_of="2025-03-06")
        assert [each["agent_name"] for each in listeners] == [api.node.agents.table["077"].name]
        assert await api.items("/x/v1/hosts", kind="users", match="eve") == []


@played
async def test_a_query_on_a_corrupt_host_database_returns_503_and_writes_a_corruption_marker_file(
    tmp_path: Path,
) -> None:
    async with host_api(tmp_path) as api:
        damage_table(api.store, "packages_now")
        assert await api.error("/x/v1/hosts/001/items", 503) == 1006
        assert api.store.path.with_name(SUSPECT_MARKER).exists()


@played
async def test_history_of_re_enrolled_host_requires_permission_on_its_former_agent_id(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        enroll_again(api, "001", "077")
        policy = {"actions": ["syscollector:read"], "resources": ["agent:id:077"], "effect": "allow"}
        token = await api.node.user_with("narrow", policy)
        assert await api.items(f"{HOSTS}/077/items", token=token, as_of="2025-03-02") == []
        assert await api.items(f"{HOSTS}/077/changes", token=token) == []
        assert await api.error(f"{HOSTS}/001/changes", 403, token) == 4000
