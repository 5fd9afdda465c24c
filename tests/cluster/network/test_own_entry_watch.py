"""A node that found no entry of `<nodes>` searches again."""

from __future__ import annotations

import asyncio
from dataclasses import replace

from garrison.cluster.network.own_entry_watch import OwnEntryWatch
from garrison.cluster.network.placement import Placement
from garrison.config.model import ClusterConfig
from garrison.core.tasks import Stop, start_task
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
        running = start_task(watch.run(Stop()), name="own entry")

        async def is_done() -> bool:
            await clock.advance(5.0)
            return running.done()

        await until(is_done)
        assert (running.result(), results) == (None, [])
        return watch.placement.membership_problem, len(restarts)

    return asyncio.run(scene())


def test_node_restarts_as_a_nats_member_once_a_configured_hostname_resolves_to_its_address() -> None:
    assert watch_through(IN_DOUBT, IN_DOUBT, IN_DOUBT, replace(CLEAR, own="m1")) == ("", 1)


def test_membership_warning_clears_once_every_configured_address_answers_as_another_node() -> None:
    assert "no node answers at m1" in IN_DOUBT.membership_problem
    assert watch_through(IN_DOUBT, CLEAR) == ("", 0)


def test_configured_node_addresses_are_not_probed_again_if_nats_membership_is_already_known() -> None:
    assert watch_through(CLEAR) == ("", 0)
