"""The master groups each alert of each node once, across failovers, lost answers and snapshots."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from unittest.mock import patch

import pytest

from garrison.coordination.identity.history_info import CopyInfo, HistoryInfo, make_history_key
from garrison.core.errors import CoordinationError, Refused
from garrison.core.rpc import encode
from garrison.history.copies.copy_store import CopyStore
from garrison.incidents.live import signal_server, store
from garrison.incidents.live.answers import COMPUTERS_GAP, FILTER_GAP
from garrison.incidents.live.rpc import ExportIncidents, ImportIncidents, SavedIncidents
from garrison.incidents.model import MAX_ACCOUNTS, MAX_COMPUTERS
from tests.incidents.lab import START, alert_line
from tests.incidents.live.lab import TODAY, Lab, append_alerts, make_alert, restrict_to
from tests.support.played import played


@played
async def test_alerts_of_two_nodes_from_one_address_become_one_incident(tmp_path: Path) -> None:
    lab = Lab(tmp_path)
    await lab.group(make_alert(1, 1, "203.0.113.9") * 3)
    await lab.group(make_alert(2, 2, "203.0.113.9"), node="m2")
    await lab.group()
    page = await lab.page()
    assert [(row.id, row.alert_count, row.host_count) for row in page.items] == [(1, 4, 2)]
    assert page.gaps == []
    assert lab.changes == [("queued", 1), ("grew", 1)]


@played
async def test_an_idle_round_writes_nothing(tmp_path: Path) -> None:
    lab = Lab(tmp_path)
    await lab.group(make_alert(1, 1))
    bucket = await lab.hub.link("m2").open_bucket(store.BUCKET)
    before = await bucket.list_entries()
    await lab.group()
    assert await bucket.list_entries() == before != []


@pytest.mark.parametrize("entries", [2, 600])
@played
async def test_a_new_master_keeps_notes_and_counts_no_alert_twice(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, entries: int
) -> None:
    monkeypatch.setattr(store, "SNAPSHOT_AFTER_ENTRIES", entries)
    lab = Lab(tmp_path)
    for step in range(6):
        await lab.group(make_alert(1, 1), make_alert(2, 10 + step))
        await lab.change(1, note=f"note {step}")
        await asyncio.gather(*lab.services[lab.master]._jobs._tasks)
        before = await lab.show(1), await lab.show(2)
        lab.promote("m2" if lab.master == "m1" else "m1")
        assert (await lab.show(1), await lab.show(2))[0].notes[-1].text == f"note {step}"
        assert [(await lab.show(number)).incident for number in (1, 2)] == [item.incident for item in before]
    assert await lab.counts() == {1: 6, 2: 6}
    assert len((await lab.show(1)).notes) == 6
    assert lab.changes.count(("queued", 1)) == 1
    stored = await (await lab.hub.link("m2").open_bucket(store.BUCKET)).list_entries()
    assert len(stored) == 13 if entries == 600 else len(stored) <= 4


@played
async def test_a_write_whose_answer_is_lost_counts_once_and_is_reported(tmp_path: Path) -> None:
    lab = Lab(tmp_path)
    await lab.group()
    lab.hub.lose_answers("m1", 1)
    await lab.group(make_alert(1, 1))
    await lab.group(make_alert(1, 1))
    await lab.group()
    lab.hub.lose_answers("m1", 1)
    with pytest.raises(CoordinationError):
        await lab.change(1, 0, key="k", note="once", status="closed")
    assert (await lab.change(1, 0, key="k", note="once", status="closed")).changed[1].revision == 1
    assert await lab.counts() == {1: 2}
    assert [note.kind for note in (await lab.show(1)).notes] == ["status", "note"]
    assert lab.changes == [("queued", 1), ("work", 1)]


@played
async def test_two_nodes_that_both_act_as_master_count_an_alert_once(tmp_path: Path) -> None:
    lab = Lab(tmp_path)
    lab.false_master = "m2"
    for _ in range(3):
        append_alerts(tmp_path / "m1", make_alert(1, 1))
        for name in ("m2", "m1", "m1"):
            await lab.services[name].run_round()
    await lab.group()
    assert await lab.counts() == {1: 3}


@played
async def test_a_mirror_stands_in_for_a_node_that_is_down(tmp_path: Path) -> None:
    lab, line, key = Lab(tmp_path), make_alert(7, 1), make_history_key("r1", "0" * 16)
    await lab.group(line * 2, node="r1")
    append_alerts(tmp_path / "r1", line * 3)
    lab.absent.append(lab.live.pop("r1"))
    await lab.group()
    assert (await lab.page()).gaps == ["the newest alerts of r1 are not grouped: start this node"]
    history = HistoryInfo(id="0" * 16, copies=(CopyInfo(key=key, node="r1"),))
    lab.live["m2"] = replace(lab.live["m2"], history=history)
    for lines, expected in ((1, 2), (3, 4)):  # at first, the mirror ends before the cursor
        append_alerts(CopyStore(tmp_path / "m2", key).mirror, line * lines)
        await lab.clock.advance(10)
        await lab.group()
        assert await lab.counts() == {1: expected}
    lab.live["r1"] = lab.absent.pop()
    await lab.clock.advance(10)
    await lab.group()
    assert await lab.counts() == {1: 5}


@played
async def test_a_renamed_node_goes_on_at_its_position(tmp_path: Path) -> None:
    lab = Lab(tmp_path)
    await lab.group(make_alert(1, 1), node="m2")
    former = CopyInfo(key=make_history_key("m2", "0" * 16), node="m2")
    lab.live["m2"] = replace(lab.live["m2"], history=HistoryInfo(id="1" * 16, absorbed=(former,)))
    await lab.group(make_alert(1, 1), node="m2")
    assert await lab.counts() == {1: 2}


@played
async def test_a_restricted_node_speaks_only_for_its_agents_and_not_for_the_future(tmp_path: Path) -> None:
    lab = Lab(tmp_path)
    await lab.group(make_alert(1, 1) * 2, make_alert(7, 2, at=START + 1e9), node="r1")
    await lab.clock.advance(3)
    await lab.group()
    page = await lab.page()
    assert [(row.hosts[0].name, row.last_at) for row in page.items] == [("branch", START + 603)]
    assert page.gaps == ["2 alerts of r1 name agents of other nodes and are not grouped: check this node"]


@played
async def test_gaps_name_malformed_lines_deleted_files_and_old_nodes(tmp_path: Path) -> None:
    lab, line = Lab(tmp_path), make_alert(1, 1)
    lab.live["old"] = replace(lab.live["m2"], name="old", history=HistoryInfo())
    await lab.group(line, b"{\n", b"[]\n")
    append_alerts(tmp_path / "m1", line).unlink()
    append_alerts(tmp_path / "m1", line, day=TODAY + timedelta(days=1))
    await lab.services["m1"].run_round()
    assert await lab.counts() == {1: 2}
    assert (await lab.page()).gaps == [
        "the alerts of old form no incidents: upgrade this node",
        f"2 lines in the alert files of m1 are no alerts: look at ossec-alerts-02.json, byte {len(line)}: "
        "it is no JSON object",
        "ossec-alerts-02.json was deleted on m1 before its end was grouped: search the history for this day",
    ]
    assert (await lab.page(restriction=restrict_to("agent:id:001"))).gaps == [
        "some alerts may be missing from the incidents: ask an administrator"
    ]


@played
async def test_a_gap_names_a_first_backlog_that_is_too_large(tmp_path: Path) -> None:
    lab = Lab(tmp_path)
    with patch("garrison.incidents.live.signal_server.MAX_FIRST_BYTES", 10):
        await lab.group(make_alert(1, 1))
    await lab.group(make_alert(2, 2))
    assert await lab.counts() == {1: 1}
    assert (await lab.page()).gaps == [
        "the grouping began late on m1, which had too many earlier alerts: search the history for them"
    ]


@played
async def test_the_deletion_of_a_finished_file_is_no_gap(tmp_path: Path) -> None:
    lab = Lab(tmp_path)
    finished = append_alerts(tmp_path / "m1", make_alert(1, 1))
    for days in range(3):
        append_alerts(tmp_path / "m1", day=TODAY + timedelta(days=days))
        await lab.services["m1"].run_round()
        if days == 1:
            finished.unlink()
    assert (await lab.page()).gaps == []


@played
async def test_a_node_that_fails_for_a_minute_is_a_problem(tmp_path: Path) -> None:
    lab = Lab(tmp_path)
    lab.live["m3"] = replace(lab.live["m2"], name="m3")
    await lab.group(make_alert(1, 1))
    assert lab.services["m1"].describe_state() == ([], [])
    await lab.clock.advance(61)
    await lab.group()
    (problem,), _ = lab.services["m1"].describe_state()
    assert problem.startswith("the alerts of m3 are not grouped: check this node")


@played
async def test_a_flood_on_one_node_does_not_delay_another(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(signal_server, "MAX_READ_BYTES", 1)
    lab = Lab(tmp_path)
    append_alerts(tmp_path / "m2", make_alert(2, 2) * 2000)
    await lab.group(make_alert(1, 1))
    counts = await lab.counts()
    assert min(counts.values()) == 1 and 1 < max(counts.values()) < 2000
    for _ in range(4):
        await lab.group()
    assert sorted((await lab.counts()).values()) == [1, 2000]


@played
async def test_a_backup_replaces_incidents_without_work_and_later_alerts_follow(tmp_path: Path) -> None:
    lab = Lab(tmp_path)
    await lab.group(make_alert(1, 1))
    await lab.change(1, note="saved")
    export = await lab.ask(ExportIncidents())
    lab = Lab(tmp_path)
    await lab.clock.advance(5)
    await lab.group(make_alert(1, 1))
    for expected in ((1, False), (0, True)):
        (tmp_path / "m1" / "offered").write_bytes(encode(SavedIncidents(export.snapshot)))
        outcome = await lab.dispatchers["m1"].execute_command(ImportIncidents(is_tried=False))
        assert (outcome.count, outcome.is_merged) == expected
        await lab.group()
        assert await lab.counts() == {1: 2}
    assert [note.text for note in (await lab.show(1)).notes] == ["saved"]
    (tmp_path / "m1" / "offered").write_bytes(b"no snapshot")
    with pytest.raises(Refused, match="damaged"):
        await lab.dispatchers["m1"].execute_command(ImportIncidents(is_tried=True))


@played
async def test_a_backup_adds_its_work_once_beside_new_work_and_leaves_out_other_agents(
    tmp_path: Path,
) -> None:
    lab = Lab(tmp_path / "old")
    await lab.group(make_alert(1, 1), make_alert(2, 2))
    for number in await lab.counts():
        await lab.change(number, note=f"saved {(await lab.show(number)).incident.hosts[0].agent_id}")
    offer = encode(SavedIncidents((await lab.ask(ExportIncidents())).snapshot, foreign_ids=["002"]))
    lab = Lab(tmp_path / "new")
    await lab.clock.advance(5)
    await lab.group(make_alert(3, 3))
    await lab.change(1, note="new")
    for count in (1, 0):
        (lab.folder / "m1" / "offered").write_bytes(offer)
        outcome = await lab.dispatchers["m1"].execute_command(ImportIncidents(is_tried=False))
        assert (outcome.count, outcome.is_merged, outcome.foreign_count) == (count, True, 1)
    notes = {number: [note.text for note in (await lab.show(number)).notes] for number in await lab.counts()}
    assert notes == {1: ["new"], 2: ["saved 001"]}


@played
async def test_a_backup_that_waits_on_disk_is_restored_at_the_first_start(tmp_path: Path) -> None:
    lab = Lab(tmp_path / "old")
    await lab.group(make_alert(1, 1))
    export = await lab.ask(ExportIncidents())
    lab = Lab(tmp_path / "new")
    append_alerts(lab.folder / "m1")
    (lab.folder / "m1" / "restored").write_bytes(encode(SavedIncidents(export.snapshot)))
    await lab.group()
    assert await lab.counts() == {1: 1}
    assert not (lab.folder / "m1" / "restored").exists()


@pytest.mark.parametrize("is_cut", [False, True])
@played
async def test_an_incident_with_unlisted_computers_says_so(tmp_path: Path, is_cut: bool) -> None:
    lab, last = Lab(tmp_path), MAX_COMPUTERS if is_cut else 2
    names = [f"PC{number}.corp.example" for number in range(last + 1)]
    await lab.group(*(alert_line(data={"win": {"system": {"computer": name}}}) for name in names))
    whole, first, other = [await lab.page(host=host) for host in ("", "pc0", "002")]
    assert [row.may_have_more_hosts for row in whole.items] == [is_cut]
    assert (first.total, other.total, [*whole.gaps, *first.gaps, *other.gaps]) == (1, 0, [])
    for page in (await lab.page(host=names[last]), await lab.page(text=names[last])):
        assert (page.total, page.gaps) == ((0, [FILTER_GAP]) if is_cut else (1, []))
    assert (await lab.page(host=names[last], rule_id="2")).gaps == []
    assert (await lab.show(1)).gaps == [COMPUTERS_GAP] * is_cut


@played
async def test_a_filter_by_an_unlisted_account_reports_a_gap(tmp_path: Path) -> None:
    lab = Lab(tmp_path)
    await lab.group(*(alert_line(data={"dstuser": f"u{number}"}) for number in range(MAX_ACCOUNTS + 1)))
    listed, unlisted = await lab.page(account="u0"), await lab.page(account=f"u{MAX_ACCOUNTS}")
    assert (listed.total, listed.gaps, unlisted.total, unlisted.gaps) == (1, [], 0, [FILTER_GAP])
