"""Entries of `<nodes>` are matched with members, also when nodes spell them differently."""

from __future__ import annotations

from garrison.cluster.status.commands import build_member_statuses
from garrison.coordination.identity.node_info import NodeInfo

A, B, C, NEW = (NodeInfo(name=name, address=f"{name}.example.org", is_member=True) for name in "abcd")


def test_single_member_is_shown_as_up_even_if_its_configured_address_differs() -> None:
    (view,) = build_member_statuses(["203.0.113.1"], [A], [], {})
    assert (view.node, view.is_up) == ("a", True)


def test_a_stopped_nats_member_is_shown_as_down_even_if_no_configured_address_matches_it() -> None:
    views = build_member_statuses(
        ["192.0.2.1", "192.0.2.2", "192.0.2.3"], [B, C], [A], {"a": -1, "b": 0, "c": 0}
    )
    assert {view.node: view.is_up for view in views} == {"a": False, "b": True, "c": True}


def test_new_node_not_yet_in_nats_is_not_mistaken_for_a_missing_configured_member() -> None:
    views = build_member_statuses([A.address, B.address, C.address], [A, B, NEW], [], {"a": 0, "b": 0})
    assert [view.is_up for view in views] == [True, True, False]
