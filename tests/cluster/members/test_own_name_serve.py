"""A node whose own name does not resolve yet checks it again."""

from __future__ import annotations

import asyncio

from garrison.cluster.members.own_name_serve import OwnAddressWatch
from garrison.ground.tasks import Stop, start
from tests.support.clock import FakeClock
from tests.support.wait import until


def test_a_node_becomes_a_member_when_its_name_leads_to_it() -> None:
    async def scene() -> None:
        clock, checks, begun = FakeClock(), 0, 0

        def find() -> str | None:
            nonlocal checks
            checks += 1
            return "m1.garrison" if checks == 4 else None

        def restart() -> None:
            nonlocal begun
            begun += 1

        own_name = OwnAddressWatch(("m1.garrison", "10.0.0.2"), find, clock, restart)
        running = start(own_name.run(Stop()), name="own name")

        async def is_done() -> bool:
            await clock.advance(1.0)
            return running.done()

        await until(is_done)
        assert (checks, begun) == (4, 1)

    asyncio.run(scene())


def test_addresses_need_no_second_look() -> None:
    async def scene() -> None:
        own_name = OwnAddressWatch(("10.0.0.1", "10.0.0.2"), lambda: "10.0.0.1", FakeClock(), lambda: None)
        await asyncio.wait_for(own_name.run(Stop()), 10.0)

    asyncio.run(scene())
