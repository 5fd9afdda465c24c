"""The list of known nodes: its new entries, its permanent entries, and damaged ones."""

from __future__ import annotations

import asyncio
import json
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.cluster.drain.store import DrainMark, DrainMarks
from garrison.cluster.status.known_nodes import (
    MAX_KNOWN_NODES,
    decode_nodes,
    find_absent_nodes,
    find_node_records_to_update,
)
from garrison.cluster.status.known_nodes_store import KnownNodes
from garrison.coordination.identity.node_info import NodeInfo, decode_node_info, encode_node_info
from garrison.coordination.presence import ENTRY_TTL_S, Presence
from garrison.core.errors import PeerError
from garrison.core.rpc import encode
from garrison.core.tasks import Stop, start_task
from tests.support.clock import FakeClock
from tests.support.memory_coordination import Hub
from tests.support.played import played

M1, M2 = (NodeInfo(name=name, address=f"10.0.0.{name[1]}", type="master") for name in ("m1", "m2"))


def node_info(name: str) -> NodeInfo:
    return NodeInfo(
        name=name, instance=name, type="master", version="4", address=f"10.0.0.{name[1]}", joined_at=1.0
    )


def test_new_node_is_added_to_known_nodes_and_kept_with_a_timestamp_when_it_leaves() -> None:
    assert find_node_records_to_update({}, [node_info("m1"), node_info("m2")], 5.0) == [M1, M2]
    known = {"m1": M1, "m2": M2}
    assert find_node_records_to_update(known, [node_info("m1"), node_info("m2")], 5.0) == []
    gone = replace(M2, left_at=5.0)
    assert find_node_records_to_update(known, [node_info("m1")], 5.0) == [gone]
    assert find_node_records_to_update({"m1": M1, "m2": gone}, [node_info("m1")], 9.0) == [], (
        "the time stays that of its end"
    )
    assert find_node_records_to_update({"m1": M1, "m2": gone}, [node_info("m1"), node_info("m2")], 9.0) == [
        M2
    ]
    assert find_absent_nodes({"m1": M1, "m2": gone}, ["m1"]) == (gone,)


def test_new_node_is_not_added_when_the_known_nodes_list_is_full() -> None:
    known = {str(number): replace(M1, name=str(number), left_at=1.0) for number in range(MAX_KNOWN_NODES)}
    assert find_node_records_to_update(known, [node_info("m1")], 5.0) == []


def test_encoded_node_info_decodes_unchanged_and_unknown_fields_are_ignored() -> None:
    assert decode_node_info(encode_node_info(replace(M1, left_at=7.5))) == replace(M1, left_at=7.5)
    assert decode_node_info(json.dumps({**json.loads(encode_node_info(M1)), "new": 1}).encode()) == M1
    assert decode_nodes(encode([M1, M2])) == {"m1": M1, "m2": M2}


@pytest.mark.parametrize(
    "change", [{"name": ""}, {"name": 7}, {"address": "a" * 999}, {"left_at": -1}, {"is_member": 1}]
)
def test_decoding_node_info_with_an_invalid_field_raises_peer_error(change: dict[str, object]) -> None:
    text = json.dumps({**json.loads(encode_node_info(M1)), **change}).encode()
    with pytest.raises(PeerError):
        decode_node_info(text)
    with pytest.raises(PeerError):
        decode_nodes(b"[" + text + b"]")


@given(st.binary(max_size=100))
def test_decoding_arbitrary_bytes_as_node_info_raises_peer_error(text: bytes) -> None:
    with pytest.raises(PeerError):
        decode_node_info(text)


@played
async def test_stopped_node_is_listed_as_absent_until_dismissed_even_if_nats_is_down(tmp_path: Path) -> None:
    clock = FakeClock()
    hub, stop, gone = Hub(clock), Stop(), Stop()
    copy = tmp_path / "known.json"
    presences = {name: Presence(hub.link(name), clock, node_info(name)) for name in ("m1", "m2")}
    known = KnownNodes(hub.link("m1"), presences["m1"], clock, copy, lambda: True)
    tasks = [
        start_task(work, name="part")
        for work in (
            presences["m1"].run(stop),
            presences["m2"].run(gone),
            known.run(stop),
            known.run_update_loop(stop),
        )
    ]
    for _ in range(20):
        await clock.advance(0.5)
    assert set(known.get_all()) == {"m1", "m2"} and known.list_absent() == ()
    gone.set()
    for _ in range(60):
        await clock.advance(ENTRY_TTL_S / 20)
    assert [each.name for each in known.list_absent()] == ["m2"] and known.list_absent()[0].left_at > 0
    hub.cut("m1")
    later = KnownNodes(
        hub.link("m1"), Presence(hub.link("m1"), clock, node_info("m1")), clock, copy, lambda: True
    )
    tasks.append(start_task(later.run(stop), name="later"))
    await clock.advance(0.5)
    assert [each.name for each in later.list_absent()] == ["m2"], "a start without the engine reads the copy"
    hub.heal("m1")
    for _ in range(5):
        await clock.advance(0.5)
    assert await known.remove_node("m2") and not await known.remove_node("m2")
    await clock.advance(3)
    assert known.list_absent() == ()
    stop.set()
    await clock.advance(5)
    for task in tasks:
        await task


@played
async def test_the_copies_of_known_nodes_and_of_the_drain_mark_are_written_after_an_error_of_the_disk(
    tmp_path: Path,
) -> None:
    clock = FakeClock()
    link, stop, folder = Hub(clock).link("m1"), Stop(), tmp_path / "missing"
    presence = Presence(link, clock, node_info("m1"))
    known = KnownNodes(link, presence, clock, folder / "known.json", lambda: True)
    drains = DrainMarks(link, clock, folder / "drained.json")
    parts = (presence.run, known.run, known.run_update_loop, drains.run)
    tasks = [start_task(run(stop), name="part") for run in parts]
    await drains.mark_drained("m1", DrainMark(at=1.0))
    for _ in range(20):
        await clock.advance(0.5)
    folder.mkdir()
    await clock.advance(6)
    assert "m1" in (folder / "known.json").read_text() and (folder / "drained.json").exists()
    stop.set()
    await asyncio.gather(*tasks)
