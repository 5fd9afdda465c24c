"""Answers to tools about nodes."""

from __future__ import annotations

import pytest

from garrison.cluster.admission.plan import Reason
from garrison.cluster.answers import build_balancer_backend
from garrison.coordination.identity.node_info import NodeInfo


@pytest.mark.parametrize(
    ("drained", "closed", "is_switched_off", "note", "is_down"),
    [
        ((), "", False, "", False),
        ((), Reason.DISK.value, False, Reason.DISK.value, False),
        (("m1",), "", True, "", False),
        ((), f"{Reason.DISK.value}; {Reason.DRAINING.value}", True, "", False),
        ((), None, False, "it does not run now", True),
        (("m1",), None, True, "it does not run now", True),
    ],
)
def test_only_drained_nodes_are_marked_as_disabled_for_the_load_balancer(
    drained: tuple[str, ...], closed: str | None, is_switched_off: bool, note: str, is_down: bool
) -> None:
    node = NodeInfo(name="m1", address="10.0.0.1", agent_port=1600)
    row = build_balancer_backend(node, drained, closed)
    assert (row.address, row.agent_port, row.note, row.is_down) == ("10.0.0.1", 1600, note, is_down)
    assert row.closed == (Reason.DRAINING.value if is_switched_off else "")
