"""The moment when a starting node opens its ports."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from garrison.node.service import ALONE_AFTER_S, should_start_without_master, unit_state
from tests.support.idle_node import idle_node
from tests.support.played import played


def test_a_node_without_a_master_serves_the_agents_that_it_knew() -> None:
    long = ALONE_AFTER_S + 1
    assert should_start_without_master(has_view=True, has_master=False, waited_s=long)
    assert not should_start_without_master(has_view=True, has_master=False, waited_s=1), (
        "an election takes some seconds"
    )
    assert not should_start_without_master(has_view=True, has_master=True, waited_s=long), (
        "its agents are on their way"
    )
    assert not should_start_without_master(has_view=False, has_master=False, waited_s=long), (
        "it would refuse every agent"
    )


@played
async def test_systemd_gets_no_ready_from_a_candidate_without_an_own_entry(tmp_path: Path) -> None:
    node = idle_node(tmp_path)
    node.context.is_ready = True
    assert unit_state(node, 60.0).is_ready
    node.duties.own_entry.placement = replace(node.data.placement, own=None, unanswered=("192.0.2.9",))
    state = unit_state(node, 60.0)
    assert (
        not state.is_ready and f"correct line {node.context.config.cluster.line_of('nodes')} of" in state.text
    )
