"""The order of a rolling upgrade, and its obstacles."""

from __future__ import annotations

import pytest

from garrison.cluster.status.health import ClusterView, MemberView
from garrison.cluster.status.upgrade import plan_upgrade
from tests.cluster.status.test_health import node, view

MEMBERS = view().members


def third(**more: object) -> ClusterView:
    return view(node("m1"), node("m2"), node("m3", **more))


def test_upgrade_plan_lists_workers_first_and_skips_upgraded_nodes() -> None:
    found = view(node("m1"), node("m2", version="0.2.0"), node("m3", offset_s=9.0), node("w4", kind="worker"))
    plan = plan_upgrade(found, "0.2.0")
    assert plan.is_safe and [each.node for each in plan.steps] == ["w4", "m3", "m1"]
    assert any("m3: its clock" in each for each in plan.notes)


@pytest.mark.parametrize(
    ("found", "text"),
    [
        (third(answers=False), "m3: it does not answer"),
        (third(closed="it is drained"), "m3: it takes no agents"),
        (third(logs_free=1000), "make room"),
        (third(waiting_bytes=1 << 30), "wait until they are written"),
        (third(version="0.0.9"), "one minor release at a time"),
        (third(version="0.3.0"), "newer than 0.2.0"),
        (view(master=None), "there is no master"),
        (view(node("m1"), members=MEMBERS[:1]), "there is one node"),
        (view(members=MEMBERS[:1]), "loses its majority"),
        (view(node("m1"), node("m2", kind="worker")), "no other node can become the master"),
        (view(members=(*MEMBERS[:2], MemberView(address="x", is_up=False))), "x: its engine member is down"),
        (view(members=(*MEMBERS[:2], MemberView(address="x", lag=5000))), "has not caught up"),
    ],
)
def test_upgrade_plan_is_marked_unsafe_and_lists_the_blocking_problem(found: ClusterView, text: str) -> None:
    plan = plan_upgrade(found, "0.2.0")
    assert not plan.is_safe and text in "\n".join(plan.obstacles)
