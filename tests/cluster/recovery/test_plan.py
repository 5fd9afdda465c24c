"""The choice of the snapshot that restores a cluster, and the limits of a node's own report."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import pytest

from garrison.cluster.recovery.plan import PushedCopy, Snapshot, choose_restore_source
from garrison.cluster.recovery.stores import AGENTS, FILES, USERS
from garrison.coordination.table_id import TableCopy, TableId
from garrison.core.errors import PeerError
from garrison.core.rpc import to_json_values, validate_and_convert

OLD = Snapshot(node="w1", agents=90, position=50, agents_table="a", agents_alarm="lost", files=3)
NEW = replace(OLD, node="w2", agents=80, position=70, files=9, files_alarm="lost")
OTHER = replace(OLD, node="w3", agents=2, position=900, agents_table="b", files=12, files_alarm="lost")
FRESH = Snapshot(node="m1", agents=1, position=4, agents_table="c", files=40)

decode_snapshot = partial(validate_and_convert, target_type=Snapshot)
decode_copy = partial(validate_and_convert, target_type=PushedCopy)


def test_recovery_picks_the_registry_with_the_most_agents_and_restores_its_newest_local_copy() -> None:
    everybody = [OLD, OTHER, FRESH, NEW]
    assert choose_restore_source(AGENTS, everybody) == NEW
    assert choose_restore_source(FILES, [OLD, NEW, replace(NEW, node="w4", position=60)]) == NEW
    assert choose_restore_source(AGENTS, [FRESH]) is None and choose_restore_source(FILES, [FRESH]) is None


def test_restore_source_is_chosen_separately_for_agents_files_and_users() -> None:
    lost = replace(NEW, users_alarm="lost")
    nodes = [
        replace(lost, node=store.name, copies={
            other.name: TableCopy(TableId(id="a"), 9 if other is store else 5) for other in (AGENTS, FILES, USERS)
        })
        for store in (AGENTS, FILES, USERS)
    ]  # fmt: skip
    assert [choose_restore_source(store, nodes) for store in (AGENTS, FILES, USERS)] == nodes


def test_restore_prefers_a_post_recovery_snapshot_over_a_larger_pre_recovery_snapshot() -> None:
    recovered = TableCopy(TableId(id="z", replaces=("a",), positions={"a": 50}), 3)
    later = replace(OLD, node="w2", agents=2, copies={AGENTS.name: recovered})
    assert choose_restore_source(AGENTS, [OLD, later]) == later


def test_a_serialized_node_snapshot_decodes_unchanged_and_invalid_fields_raise_peer_error() -> None:
    assert decode_snapshot({**to_json_values(NEW), "of_the_future": []}) == NEW
    for wrong in ({"agents": -1}, {"agents": True}, {"node": 5}, {"files_alarm": "x" * 500}):
        with pytest.raises(PeerError):
            decode_snapshot({**to_json_values(NEW), **wrong})
    with pytest.raises(PeerError):
        decode_snapshot([])


def test_pushed_config_copy_with_invalid_or_oversized_fields_is_rejected() -> None:
    values = {"node": "w1", "number": 2, "text": "<alerts/>", "own": ""}
    assert decode_copy(values) == PushedCopy(node="w1", number=2, text="<alerts/>", own="")
    for wrong in ([], {"number": 0}, {"number": 10**6}, {"text": "x" * 70_000}, {"own": None}):
        with pytest.raises(PeerError):
            decode_copy({**values, **wrong} if isinstance(wrong, dict) else wrong)
