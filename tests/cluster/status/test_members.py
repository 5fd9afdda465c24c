"""Entries of `<nodes>` are matched with members, also when nodes spell them differently."""

from __future__ import annotations

from garrison.cluster.status.commands import member_views
from garrison.coordination.identity.node_info import NodeInfo

A, B, C, NEW = (NodeInfo(name=name, address=f"{name}.example.org", is_member=True) for name in "abcd")


def test_the_only_member_is_up_under_any_spelling() -> None:
    (view,) = member_views(["203.0.113.1"], [A], [], {})
    assert (view.node, view.is_up) == ("a", True)


def test_a_member_that_is_down_is_named_although_all_entries_are_spelled_differently() -> None:
    views = member_views(["192.0.2.1", "192.0.2.2", "192.0.2.3"], [B, C], [A], {"a": -1, "b": 0, "c": 0})
    assert {view.node: view.is_up for view in views} == {"a": False, "b": True, "c": True}


def test_a_member_that_the_engine_does_not_count_yet_replaces_no_entry() -> None:
    views = member_views([A.address, B.address, C.address], [A, B, NEW], [], {"a": 0, "b": 0})
    assert [view.is_up for view in views] == [True, True, False]
