"""The choice of the snapshot that restores a cluster, and the limits of a node's own report."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import pytest

from garrison.cluster.recovery.plan import PushedCopy, Snapshot, source_of_agents, source_of_files
from garrison.ground.errors import PeerError
from garrison.ground.questions import convert, plain

OLD = Snapshot(node="w1", agents=90, position=50, agents_table="a", agents_alarm="lost", files=3)
NEW = replace(OLD, node="w2", agents=80, position=70, files=9, files_alarm="lost")
OTHER = replace(OLD, node="w3", agents=2, position=900, agents_table="b", files=12, files_alarm="lost")
FRESH = Snapshot(node="m1", agents=1, position=4, agents_table="c", files=40)

decode_snapshot = partial(convert, kind=Snapshot)
decode_copy = partial(convert, kind=PushedCopy)


def test_the_newest_snapshot_of_the_table_with_most_agents_is_the_source() -> None:
    everybody = [OLD, OTHER, FRESH, NEW]
    assert source_of_agents(everybody) == NEW
    assert source_of_files(everybody, NEW) == NEW
    assert source_of_files(everybody, OLD) == OTHER
    assert source_of_agents([FRESH]) is None and source_of_files([FRESH], None) is None


def test_a_snapshot_travels_whole_and_nonsense_is_refused() -> None:
    assert decode_snapshot({**plain(NEW), "of_the_future": []}) == NEW
    for wrong in ({"agents": -1}, {"agents": True}, {"node": 5}, {"files_alarm": "x" * 500}):
        with pytest.raises(PeerError):
            decode_snapshot({**plain(NEW), **wrong})
    with pytest.raises(PeerError):
        decode_snapshot([])


def test_a_copy_of_the_pushed_configuration_is_bounded() -> None:
    values = {"node": "w1", "number": 2, "text": "<alerts/>", "own": ""}
    assert decode_copy(values) == PushedCopy(node="w1", number=2, text="<alerts/>", own="")
    for wrong in ([], {"number": 0}, {"number": 10**6}, {"text": "x" * 70_000}, {"own": None}):
        with pytest.raises(PeerError):
            decode_copy({**values, **wrong} if isinstance(wrong, dict) else wrong)
