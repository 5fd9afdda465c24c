"""The list of the engine's members, planned changes, and the steps of the master."""

from __future__ import annotations

import json
from dataclasses import dataclass, field, replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.cluster.members import plan as members
from garrison.cluster.members.plan import (
    MemberChange,
    MemberList,
    RemoveMember,
    Replicate,
    Wait,
    plan_member_change,
    plan_next_reconcile_step,
)
from garrison.coordination.nats.conf import choose_replica_count, validate_member_list
from garrison.core.errors import ConfigError, PeerError, Refused

A, B, C, D, E = (f"10.0.0.{number}" for number in range(1, 6))
THREE, FIVE = (A, B, C), (A, B, C, D, E)


@dataclass(frozen=True, kw_only=True)
class FakeNodeInfo:
    name: str
    address: str
    is_member: bool = True
    joined_at: float = 0.0


@dataclass(frozen=True, kw_only=True)
class Stream:
    name: str
    replicas: int = 3
    keepers: dict[str, bool] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class Peer:
    node: str
    is_online: bool = True

    @property
    def id(self) -> str:
        return f"id-{self.node}"


def node_infos(*addresses: str) -> list[FakeNodeInfo]:
    return [FakeNodeInfo(name=f"m{address[-1]}", address=address) for address in addresses]


def peers(*names: str, off: tuple[str, ...] = ()) -> list[Peer]:
    return [*(Peer(node=name) for name in names), *(Peer(node=name, is_online=False) for name in off)]


def kept(name: str, *nodes: str, replicas: int = 3) -> Stream:
    return Stream(name=name, replicas=replicas, keepers=dict.fromkeys(nodes, True))


addresses = st.lists(st.sampled_from(FIVE), min_size=3, max_size=5, unique=True).map(tuple)


@given(st.builds(MemberList, members=addresses, former=st.lists(addresses, max_size=5).map(tuple)))
def test_an_encoded_nats_member_list_decodes_unchanged(given_list: MemberList) -> None:
    assert members.decode_member_list(members.encode_member_list(given_list)) == given_list


@pytest.mark.parametrize(
    "values",
    [
        b"\xff", b"[]", b"{}", b'{"members": []}', b'{"members": ["a", "b"]}', b'{"members": "abc"}',
        b'{"members": ["a", "a", "b"]}', b'{"members": [1, 2, 3]}', b'{"members": ["a;\\nb"]}',
        b'{"members": ["a"], "former": [["a"], 1]}', b'{"members": ["a"], "at": NaN}',
        b'{"members": ["a"], "who": 1}', b'{"members": ["a","b","c","d","e","f","g","h"]}',
        json.dumps({"members": ["a"], "former": [["a"]] * 51}).encode(),
    ],
)  # fmt: skip
def test_corrupt_member_list_is_rejected(values: bytes) -> None:
    with pytest.raises(PeerError):
        members.decode_member_list(values)


def test_node_adopts_the_new_member_list_only_if_its_own_list_is_a_known_earlier_version() -> None:
    first = members.build_next_member_list(None, THREE, FIVE, "root", 1.0)
    assert first.members == FIVE and first.former == (THREE,)
    second = members.build_next_member_list(first, FIVE, (A, B, D), "root", 2.0)
    assert second.former == (FIVE, THREE)
    for own in (THREE, FIVE, (C, B, A)):
        assert members.find_newer_member_list_to_adopt(own, second) == (
            A,
            B,
            D,
        ) and not members.is_unknown_member_list(own, second)
    assert members.find_newer_member_list_to_adopt(
        (D, B, A), second
    ) is None and not members.is_unknown_member_list((D, B, A), second)
    assert members.find_newer_member_list_to_adopt(
        (A, B, E), second
    ) is None and members.is_unknown_member_list((A, B, E), second)
    assert members.find_newer_member_list_to_adopt(
        THREE, None
    ) is None and not members.is_unknown_member_list(THREE, None)
    back = members.build_next_member_list(second, FIVE, THREE, "root", 3.0)
    assert THREE not in back.former and back.former[0] == (A, B, D), "nobody follows away from what holds"


def test_membership_change_plan_lists_joining_leaving_and_missing_members() -> None:
    plan = plan_member_change(MemberChange(join=(D, E, D)), THREE, node_infos(*THREE, D), "m1")
    assert plan.after == FIVE and plan.joining == (D, E) and plan.missing == (E,)
    plan = plan_member_change(MemberChange(join=(D,), leave=(C,)), THREE, node_infos(A, B, D), "m1")
    assert plan.after == (A, B, D) and plan.leaving == (C,) and not plan.missing
    assert plan_member_change(MemberChange(leave=("m5", D)), FIVE, node_infos(*FIVE), "m1").after == THREE
    assert plan_member_change(MemberChange(join=THREE), THREE, node_infos(*THREE), "m1").after == THREE, (
        "asked again"
    )
    worker = replace(node_infos(D)[0], is_member=False)
    assert plan_member_change(
        MemberChange(join=(D,)), THREE, [*node_infos(*THREE), worker], "m1"
    ).missing == (D,)


@pytest.mark.parametrize(
    ("change", "present", "words"),
    [
        (MemberChange(leave=("m3",)), THREE, "2 members cannot form a majority"),
        (MemberChange(leave=("m1",)), FIVE, "m1 is the master now: garrison cluster step-down first"),
        (MemberChange(leave=("w9",)), FIVE, "w9 is not an engine member"),
        (MemberChange(leave=("nobody",)), FIVE, "No member 'nobody'"),
        (MemberChange(join=("a b",)), THREE, "'a b' is not an address"),
        (MemberChange(join=(D, E)), (A,), "garrison backup FILE"),
        (MemberChange(join=tuple(f"10.0.1.{n}" for n in range(5))), THREE, "more than 7 members"),
    ],
)
def test_invalid_membership_change_is_rejected_with_a_suggested_fix(
    change: MemberChange, present: tuple[str, ...], words: str
) -> None:
    worker = FakeNodeInfo(name="w9", address="10.0.0.99", is_member=False)
    with pytest.raises(Refused, match=words):
        plan_member_change(change, present, [*node_infos(*FIVE), worker], "m1")


NAMES = ("m1", "m2", "m3")


@pytest.mark.parametrize(
    ("wanted", "alive", "streams", "counted", "step"),
    [
        (THREE, THREE, [kept("s", *NAMES)], peers(*NAMES), None),
        (THREE, THREE, [kept("s", *NAMES)], None, None),
        (FIVE, (A, B, C, D), [kept("s", *NAMES)], peers(*NAMES), Wait(f"no member runs at {E}")),
        (FIVE, FIVE, [kept("s", *NAMES)], peers(*NAMES, "m4"), Wait("the engine does not see m5")),
        (FIVE, FIVE, [kept("s", *NAMES)], peers(*NAMES, "m4", "m5"), Replicate("s", 5)),
        (FIVE, FIVE, [kept("s", *NAMES, replicas=5)], None, Wait("1 of 1 tables are being copied")),
        (THREE, THREE, [kept("s", "m1", "m4", "m5", replicas=5)], peers(*NAMES), Replicate("s", 3)),
        (THREE, FIVE, [kept("s", *NAMES)], peers(*NAMES, "m4"), Wait("the engine of m4 still runs")),
        (THREE, THREE, [kept("s", *NAMES)], peers("m1", "m2", off=("m3", "m4")), Wait("the engine does not see m3")),
        (
            THREE, THREE, [Stream(name="s", keepers={"m1": True, "m2": False, "m4": False})],
            peers(*NAMES, off=("m4",)), Wait("the data of members is being copied"),
        ),
        (THREE, THREE, [kept("s", *NAMES), kept("t", "m1", "m2")], peers(*NAMES), Wait("1 of 2 tables are being copied")),
    ],
)  # fmt: skip
def test_the_next_step_of_a_nats_membership_change_depends_on_live_nodes_and_replica_state(
    wanted: tuple[str, ...],
    alive: tuple[str, ...],
    streams: list[Stream],
    counted: list[Peer] | None,
    step: members.Step | None,
) -> None:
    assert plan_next_reconcile_step(wanted, node_infos(*alive), streams, counted) == step


def test_departed_nats_members_are_removed_from_the_cluster_one_per_step() -> None:
    gone = peers(*NAMES, off=("m4", "m5"))
    streams = [Stream(name="s", keepers={"m1": True, "m4": False, "m5": False})]
    step = plan_next_reconcile_step(THREE, node_infos(*THREE), streams, gone)
    assert isinstance(step, RemoveMember) and step.peer.node == "m4"
    unknown = [*peers(*NAMES), Peer(node="", is_online=False)]
    step = plan_next_reconcile_step(THREE, node_infos(*THREE), [kept("s", *NAMES)], unknown)
    assert isinstance(step, RemoveMember) and step.peer.node == "", "one that was never seen since a restart"


def test_the_replica_count_is_1_3_or_5_depending_on_the_number_of_nats_members() -> None:
    found = [
        choose_replica_count(tuple(str(number) for number in range(count))) for count in (1, 3, 4, 5, 6, 7)
    ]
    assert found == [1, 3, 3, 5, 5, 5]
    for count in (2, 8):
        with pytest.raises(ConfigError):
            validate_member_list(tuple(str(number) for number in range(count)))
