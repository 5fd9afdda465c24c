"""Recorded dialogues of stock agents, and played ones with losses, end in equal states."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator
from typing import Any

import pytest

from garrison.agent.states.table import decode_reply
from garrison.analysis.event import Arrival
from garrison.analysis.run import Analyzer
from garrison.hosts import tables
from garrison.hosts.store.messages import COMPONENTS
from garrison.wire.event_line import decode_event
from tests.hosts import lossy
from tests.hosts.lab import HostLab, line, row_event
from tests.hosts.played_host import PlayedHost, started_table, synchronizing
from tests.support.reference import full_program, vectors


def arrived(event: dict[str, Any]) -> Iterator[bytes]:
    """Yield the messages of a recorded event, including the damage that the tester did to the manager's table."""
    for key in event.get("store", {}).get("delete", ()):
        yield row_event(tables.FILES, is_deleted=True, path=key)
    for key, checksum in event.get("store", {}).get("insert", {}).items():
        yield row_event(tables.FILES, path=key, checksum=checksum)
    for key, checksum in event.get("rows", ()):
        yield row_event(tables.PACKAGES, item_id=key, checksum=checksum)
    if (
        event["dir"] == "agent->manager"
        and not event.get("lost")
        and event.get("plaintext", "#")[0] in "589dp"
    ):
        yield event["plaintext"].encode()


def recorded(name: str) -> list[bytes]:
    return [message for event in vectors(f"states/{name}.json")["events"] for message in arrived(event)]


@pytest.mark.parametrize(
    "name",
    ["fim-sync", "fim-lost-answer", "fim-restart", "fim-node-move", "inventory-sync", "inventory-packages"],
)
def test_the_answers_are_those_of_a_stock_manager(lab: HostLab, name: str) -> None:
    """Each stock node had a database of its own, so each is played as another agent."""
    recording = vectors(f"states/{name}.json")
    nodes, ours, theirs = recording.get("node_of_conn", {}), [], []
    for event in recording["events"]:
        agent = ["A", "B", "A, empty"].index(nodes.get(str(event.get("conn")), "A"))
        outcome = lab.send(agent, *arrived(event))
        assert outcome.faults == {}
        ours += [answer.decode() for _, answer in outcome.answers]
        if " dbsync " in event.get("plaintext", "") and not event.get("made_by_tester"):
            theirs.append(event["plaintext"])
    if name == "fim-sync":  # the stock manager trusts a cached checksum, and misses the damage once
        assert "checksum_fail" in ours.pop(1)
    assert sorted(ours) == sorted(theirs) != []
    checks = [json.loads(each.split(b":", 2)[2]) for each in recorded(name) if b'"integrity_c' in each]
    last = {each["component"]: each["data"] for each in checks if each["type"].endswith(("global", "clear"))}
    with lab.read() as hosts:
        for component, check in last.items():
            joined = "".join(row.checksum for row in sorted(hosts.rows(COMPONENTS[component], [agent])))
            assert (hashlib.sha1(joined.encode()).hexdigest() if joined else None) == check.get("checksum")


def test_every_member_of_a_recorded_row_is_stored(lab: HostLab) -> None:
    for agent, text in enumerate(each for each in recorded("inventory-samples") if b'"DELETED"' not in each):
        lab.send(agent, text)
        message = json.loads(text.split(b":", 2)[2])
        table = tables.TABLES[message.get("component", message["type"]).partition("_")[2]]
        sent = message["data"].get("attributes", message["data"])
        with lab.read() as hosts:
            (row,) = hosts.rows(table, [agent])
        stored = row.cells | {"checksum": row.checksum, "item_id": row.key, "scan_time": sent["scan_time"]}
        assert sent.items() <= stored.items()
        assert row.is_initial == text.startswith(b"5")


def test_recorded_assessments_have_the_agents_hash_after_each_dump(lab: HostLab) -> None:
    verdicts = [(b"dump_end" in each, lab.send(1, each).policies) for each in recorded("sca")]
    assert verdicts[0] == (False, [(1, "demo_other", False)])
    assert {policies[0][2] for is_dump, policies in verdicts if is_dump} == {True}
    assert lab.column(1, tables.SCA_POLICIES, "policy_id") == ["demo_policy"]
    assert lab.column(1, tables.SCA_CHECKS, "id") == [90001, 90002]


def test_a_recorded_finding_survives_later_scans(lab: HostLab) -> None:
    lab.send(1, *recorded("rootcheck"))
    with lab.read() as hosts:
        (finding,), facts = hosts.rows(tables.ROOTCHECK), hosts.facts(tables.ROOTCHECK, 1)
    assert "demo-kit" in finding.key and finding.since < facts.scan_start < facts.scan_end


def test_the_analysis_counts_no_valid_message_as_undecoded() -> None:
    analyzer = Analyzer(full_program(), host_name=b"manager")
    old = line("d:syscollector", type="program_end", ID=1)
    for queue, location, text in map(
        decode_event, [*recorded("fim-restart"), *recorded("inventory-samples"), old]
    ):
        analyzer.analyze(Arrival(queue, b"[001] (web) any->" + location, text, 0.0))
    assert analyzer.state.modules.refusal == ""


def test_states_converge_despite_lost_and_duplicated_messages(lab: HostLab) -> None:
    for seed in range(25):
        lossy.play(lab, seed)


def test_an_agent_that_ignores_no_data_is_searched_down_to_its_rows(lab: HostLab) -> None:
    host = PlayedHost(1, 9)
    for _ in range(2):
        assert b" no_data " in lossy.deliver(lab, host, host.check())[0]
    travelling = [host.check()]
    for _ in range(20):
        travelling = [
            each for sent in travelling for each in lossy.deliver(lab, host, sent) if b"no_data" not in each
        ]
    assert host.is_stored(lab.path)


def test_keys_that_are_not_utf8_keep_their_bytes_and_order(lab: HostLab) -> None:
    for path, checksum in (("/\udcff", "b"), ("/😀", "a")):
        lab.put(1, tables.FILES, path=path, checksum=checksum)

    def answers(joined: bytes) -> list[tuple[int, bytes]]:
        data = {"begin": "/😀", "end": "/\udcff", "id": 1, "checksum": hashlib.sha1(joined).hexdigest()}
        return lab.send(
            1, line("5:x", component="fim_file", type="integrity_check_global", data=data)
        ).answers

    assert answers(b"ab") == []
    assert b'"end":"/\xff"' in answers(b"ba")[0][1]
    assert lab.column(1, tables.FILES, "path") == ["/\\xff", "/😀"]


def test_rows_that_follow_an_event_in_a_first_scan_are_no_changes(lab: HostLab) -> None:
    table = started_table("groups", [{"group_name": name} for name in "bcd"])
    steps = synchronizing(lab, 1, table)
    next(steps), next(steps)
    lab.put(1, tables.GROUPS, group_name="a")
    list(steps)
    with lab.read() as hosts:
        assert [row.key for row in hosts.rows(tables.GROUPS) if not row.is_initial] == ["a"]


def test_only_a_global_check_of_the_inventory_counts_as_the_end_of_a_scan(lab: HostLab) -> None:
    lab.send(1, PlayedHost(1, 1).check(), started_table("groups", [{"group_name": "a"}]).check(1))
    with lab.read() as hosts:
        assert (hosts.facts(tables.FILES, 1).scan_end, hosts.facts(tables.GROUPS, 1).scan_end) == (
            0,
            hosts.moment,
        )


def test_an_event_after_the_last_row_ends_a_first_scan_that_lacks_a_row(lab: HostLab) -> None:
    table = started_table("groups", [{"group_name": name} for name in "bcd"])
    ((_, answer),) = lab.send(1, table.check(1)).answers
    first, lost, last = table.serve(decode_reply(answer.removeprefix(b"#!-")))
    lab.send(1, first, last)
    lab.put(1, tables.GROUPS, group_name="a")
    lab.send(1, lost)
    with lab.read() as hosts:
        assert hosts.running_syncs() == []
        assert sorted(row.key for row in hosts.rows(tables.GROUPS) if row.is_initial) == ["b", "d"]
