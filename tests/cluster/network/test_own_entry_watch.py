"""A node that found no entry of `<nodes>` searches again."""

from __future__ import annotations

import asyncio
from dataclasses import replace

from garrison.cluster.network.own_entry_watch import OwnEntryWatch
from garrison.cluster.network.placement import Placement
from garrison.config.model import ClusterConfig
from garrison.core.tasks import Stop, start
from tests.support.clock import FakeClock
from tests.support.wait import until

IN_DOUBT = Placement(
    key="",
    cluster=ClusterConfig(),
    members=("m1",),
    own=None,
    address="192.0.2.1",
    unanswered=("m1",),
    is_final=False,
)
CLEAR = replace(IN_DOUBT, unanswered=(), is_final=True)


def watch_through(first: Placement, *later: Placement) -> tuple[str, int]:
    """Return the last doubt and the number of restarts, after all searches."""

    async def scene() -> tuple[str, int]:
        clock, results, restarts = FakeClock(), list(later), []
        watch = OwnEntryWatch(first, lambda: results.pop(0), clock, lambda: restarts.append(1))
        running = start(watch.run(Stop()), name="own entry")

        async def is_done() -> bool:
            await clock.advance(5.0)
            return running.done()

        await until(is_done)
        assert (running.result(), results) == (None, [])
        return watch.placement.doubt, len(restarts)

    return asyncio.run(scene())


def test_a_node_restarts_as_a_member_when_its_entry_appears() -> None:
    assert watch_through(IN_DOUBT, IN_DOUBT, IN_DOUBT, replace(CLEAR, own="m1")) == ("", 1)


def test_the_warning_ends_when_other_nodes_answer_at_all_entries() -> None:
    assert "no node answers at m1" in IN_DOUBT.doubt
    assert watch_through(IN_DOUBT, CLEAR) == ("", 0)


def test_a_final_placement_needs_no_search() -> None:
    assert watch_through(CLEAR) == ("", 0)
