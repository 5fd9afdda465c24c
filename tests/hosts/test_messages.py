"""Older agents and Windows, by docs/protocol/host-states.md because no recording exists; and hostile messages."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest

from garrison.core.errors import PeerError
from garrison.hosts import tables
from garrison.hosts.schema import from_timestamp_us, to_timestamp_us
from garrison.hosts.store import budget
from garrison.hosts.store.batch import HostBatch, decode_host_batch, encode_host_batch
from garrison.hosts.tables import FILES, PACKAGES, PROCESSES
from tests.hosts.lab import START, HostLab, line, row_event
from tests.hosts.played_host import PlayedHost

IPV4 = {"address": ["10.0.0.1", "10.0.0.2"], "netmask": ["255.0.0.0"], "DHCP": "enabled", "metric": 5}
OLD_SCAN = [
    line("d:s", type="network", ID=1, iface={"name": "eth0", "MTU": 1500, "IPv4": IPV4}),
    line("d:s", type="process", ID=1, process={"pid": 7, "argvs": ["-a", "b"]}),
    line("d:s", type="hardware", ID=1, inventory={"board_serial": "0", "cpu_MHz": 2000}),
    line("d:s", type="hotfix", ID=1, hotfix="KB1"),
]


def test_full_inventory_scans_of_a_wazuh_4_1_agent_are_stored(lab: HostLab) -> None:
    lab.send(1, *OLD_SCAN)
    for scan, names in enumerate(("ab", "bc")):
        rows = [
            line("d:s", type="program", ID=scan, program={"name": name, "group": "libs"}) for name in names
        ]
        lab.send(1, *rows, line("d:s", type="program_end", ID=scan))
    with lab.read() as hosts:
        found = {
            (row.cells["name"], row.changes, row.is_initial)
            for row in hosts.iter_rows(PACKAGES, groups="libs")
        }
    assert found == {("b", 1, True), ("c", 1, False)}
    assert sorted(lab.column(1, tables.NETWORK_ADDRESS, "address")) == IPV4["address"]
    assert lab.column(1, tables.NETWORK_PROTOCOL, "metric") == ["5"]
    assert lab.column(1, PROCESSES, "argvs") == ["-a b"]
    assert lab.column(1, tables.HWINFO, "cpu_mhz") == [2000.0]
    assert lab.column(1, tables.HOTFIXES, "hotfix") == ["KB1"]


def test_a_partial_row_update_keeps_other_columns_and_stores_its_checksum_only_for_known_rows(
    lab: HostLab,
) -> None:
    lab.put(1, PROCESSES, pid="1", ppid=0, name="init")
    for pid in "12":
        data = {"pid": pid, "utime": 5, "checksum": "aa"}
        lab.send(1, line("d:s", type="dbsync_processes", operation="MODIFIED", data=data))
    with lab.read() as hosts:
        assert [(row.cells["name"], row.checksum) for row in sorted(hosts.iter_rows(PROCESSES))] == [
            ("init", "aa"),
            (None, ""),
        ]


def test_windows_registry_messages_of_agents_before_and_after_wazuh_4_6_are_stored(lab: HostLab) -> None:
    entry: dict[str, Any] = {"path": "HKLM\\a:b", "arch": "[x64]"}
    lab.put(1, tables.OLD_REGISTRY, type="registry_value", value_name="v", **entry)
    with lab.read() as hosts:
        assert [row.key for row in hosts.iter_rows(tables.OLD_REGISTRY)] == ["[x64] HKLM\\\\a\\:b:v"]
    lab.send(1, PlayedHost(1, 1).check().replace(b"fim_file", b"fim_registry_key"))
    lab.put(1, tables.REGISTRY_KEYS, perm={"S-1": {"name": "x"}}, **entry)
    assert lab.column(1, tables.REGISTRY_KEYS, "perm") == ['{"S-1":{"name":"x"}}']
    assert lab.column(1, tables.OLD_REGISTRY, "path") == []


def test_cis_reference_of_a_rootcheck_finding_and_ciscat_score_are_parsed(lab: HostLab) -> None:
    lab.put(1, tables.ROOTCHECK, log="System Audit: x {CIS: 1.1 RHEL7} {PCI_DSS: 2.2}.")
    lab.put(1, tables.CISCAT, benchmark="b", profile="p", score="53%")
    assert lab.column(1, tables.ROOTCHECK, "cis") + lab.column(1, tables.CISCAT, "score") == ["1.1 RHEL7", 53]


def test_hostile_row_values_cannot_affect_other_agents_or_the_store_timestamp(lab: HostLab) -> None:
    name = "'); DROP TABLE packages_now; --"
    lab.put(2, PACKAGES, item_id="k", name=name, checksum="aa")
    lab.put(
        1, PACKAGES, item_id="k", name=name, checksum="bb", scan_time="2099/01/01 00:00:00", agent_id="002"
    )
    lab.delete(1, PACKAGES, item_id="k", scan_time="1970/01/01 00:00:00")
    with lab.read() as hosts:
        assert [(row.agent, row.checksum) for row in hosts.iter_rows(PACKAGES, name=name)] == [(2, "aa")]
        assert from_timestamp_us(hosts.moment) - START < timedelta(seconds=1)


def mutations(value: Any) -> Iterator[Any]:
    yield from (
        None,
        True,
        -1,
        1 << 63,
        10**400,
        float("nan"),
        "",
        "nan",
        "\0",
        "\ud800",
        "\udcff",
        "x" * 9000,
        [[]],
        {},
    )
    if isinstance(value, dict):
        for name in value:
            yield {other: value[other] for other in value if other != name}
            yield from (value | {name: changed} for changed in mutations(value[name]))


def test_any_value_in_any_message_field_is_stored_or_rejected_with_a_reason(lab: HostLab) -> None:
    host = PlayedHost(1, 2)
    samples = [
        *OLD_SCAN,
        host.check(),
        *host.answer(b'fim_file dbsync checksum_fail {"begin":"","end":"~","id":1}'),
        *host.answer(b'fim_file dbsync no_data {"begin":"","end":"/etc/0","id":1}'),
        row_event(tables.OLD_REGISTRY, type="registry_value", path="p", arch="a", value_name="v", mtime=1),
        row_event(tables.PORTS, inode=1, local_ip="a", tx_queue=1),
        row_event(
            tables.SCA_CHECKS, policy_id="p", id=1, result="passed", rules=["r"], compliance={"a": "b"}
        ),
        row_event(tables.SCA_POLICIES, policy_id="p", hash="h", score=1.5),
        row_event(tables.CISCAT, benchmark="b", score="5%", timestamp="t"),
        line("p:sca", type="dump_end", policy_id="p", scan_id=1),
        line("p:sca", type="policies", policies=["p"]),
    ]
    for sample in samples:
        queue, _, text = sample.split(b":", 2)
        for changed in [*map(json.dumps, mutations(json.loads(text))), "[" * 60_000]:
            faults = lab.send(1, queue + b":x:" + changed.encode()).faults
            assert all("is ignored, because" in each or "in a row" in each for each in faults.values()), (
                changed[:300]
            )


def test_agent_at_its_row_limit_gets_no_more_sync_requests(
    lab: HostLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(budget, "MAX_ROWS", 5)
    assert "reached 5 rows" in lab.send(1, *(row_event(PACKAGES, name=str(n)) for n in range(50))).faults[1]
    assert lab.db.execute(
        "SELECT count(*), (SELECT count(*) FROM row_keys) FROM packages_content"
    ).fetchone() == (5, 5)
    assert [len(lab.send(agent, PlayedHost(agent, 3).check()).answers) for agent in (1, 2)] == [0, 1]
    lab.delete(1, PACKAGES, name="0")
    lab.put(1, PACKAGES, name="new")


def test_package_rows_are_still_stored_after_process_rows_use_up_their_daily_quota(
    lab: HostLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(budget, "MAX_DAILY_BYTES", 2000)
    assert (
        "of today" in lab.send(1, *(row_event(PROCESSES, pid="1", name=str(n)) for n in range(50))).faults[1]
    )
    lab.put(1, PACKAGES, name="xz")
    lab.put(1, PROCESSES, START + timedelta(days=1), pid="2")


def test_repeated_checksum_mismatches_are_reported_and_responses_are_rate_limited(
    lab: HostLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(budget, "MAX_HOURLY_WORK", 30)
    lab.put(1, FILES, path="/etc/0")
    host = PlayedHost(1, 1)
    outcome = lab.send(1, *(host.check() for _ in range(100)))
    assert (len(outcome.answers), outcome.faults) == (
        30,
        {1: "its table files failed 24 integrity checks in a row"},
    )
    assert lab.send(1, host.check(), at=START + timedelta(hours=1)).answers


def test_a_duplicate_batch_of_host_state_messages_is_applied_only_once(lab: HostLab) -> None:
    batch = HostBatch("m1", 7, messages=[(1, "5", PlayedHost(1, 1).check().split(b":", 2)[2])])
    assert [len(lab.writer.apply_batch(batch).answers) for _ in range(2)] == [1, 0]


def test_batch_timestamp_in_the_future_is_capped_at_5_minutes_after_its_arrival(lab: HostLab) -> None:
    lab.writer.apply_batch(
        HostBatch(moment=to_timestamp_us(START.replace(year=2099))), logged_at=to_timestamp_us(START)
    )
    lab.writer.commit("lab", 1)
    assert from_timestamp_us(lab.writer.position.moment) == START + timedelta(minutes=5)


def test_decoding_a_malformed_or_oversized_host_batch_raises_peer_error() -> None:
    lists = [(1, "1", b"")], [(1, "5", bytes(1 << 20))], [(1, "5", bytes(60_000))] * 99, [(-1, "5", b"")]
    for entry in (b"", b"\1x", b"\2", *(encode_host_batch(HostBatch(messages=each)) for each in lists)):
        with pytest.raises(PeerError):
            decode_host_batch(entry)
