"""The lease changes hands while it is renewed all the time."""

from __future__ import annotations

import asyncio

import pytest

from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.lease import HEAD_START_S, Lease
from garrison.coordination.presence import REFRESH_INTERVAL_S, Presence
from garrison.coordination.terms import read_master_term_history
from garrison.core.errors import ClusterUnavailable
from garrison.core.tasks import Stop, start_task
from tests.support.clock import FakeClock
from tests.support.memory_coordination import Hub, MemoryBucket
from tests.support.wait import until


@pytest.mark.parametrize("is_handed", [True, False])
def test_releasing_the_lease_waits_for_the_renewal_in_flight(
    monkeypatch: pytest.MonkeyPatch, is_handed: bool
) -> None:
    update, is_under_way, may_end = MemoryBucket.update, asyncio.Event(), asyncio.Event()
    may_end.set()

    async def slow_update(self: MemoryBucket, key: str, value: bytes, revision: int) -> int:
        done = await update(self, key, value, revision)
        is_under_way.set()
        await may_end.wait()
        for _ in range(10):
            await asyncio.sleep(0)  # the watch tells of the write before its answer is there
        return done

    async def scene() -> None:
        hub, clock, stop = Hub(), FakeClock(), Stop()
        one = Lease(hub.link("m1"), clock, "one", is_candidate=True)
        running = [start_task(one.run(stop), name="one")]
        await until(one.is_held)
        two = Lease(hub.link("m2"), clock, "two", is_candidate=True)
        running.append(start_task(two.run(stop), name="two"))
        may_end.clear()
        is_under_way.clear()
        await clock.advance(1.1)
        await is_under_way.wait()
        giving = start_task(one.hand_over_to("m2") if is_handed else one.step_down(), name="give")
        await asyncio.sleep(0)
        may_end.set()
        await giving

        async def is_taken() -> bool:
            await clock.advance(0.1)
            return two.is_held()

        began = clock.monotonic()
        await until(is_taken, what="the other one has it")
        assert clock.monotonic() - began < 2, "at once, not when the time is over"
        assert not one.is_held()

        async def formers() -> list[str]:
            await clock.advance(0.1)
            return [term.former for term in await read_master_term_history(hub.link("m3"))]

        found: list[str] = []
        while len(found) < 2:
            found = await formers()
        assert found == ["m1", ""], "the journal of terms names the holder before"
        stop.set()
        await clock.advance(5)
        await asyncio.gather(*running)

    monkeypatch.setattr(MemoryBucket, "update", slow_update)
    asyncio.run(scene())


@pytest.mark.parametrize("first_starts", [True, False])
def test_first_listed_node_wins_the_initial_master_election_if_it_starts_in_time(first_starts: bool) -> None:
    async def scene() -> None:
        hub, clock, stop = Hub(), FakeClock(), Stop()
        first = Lease(hub.link("m1"), clock, "one", is_candidate=True)
        second = Lease(hub.link("m2"), clock, "two", is_candidate=True, defers_first_term=True)
        running = [start_task(second.run(stop), name="two")]
        await clock.advance(HEAD_START_S / 2)
        assert not second.is_held()
        if first_starts:
            running.append(start_task(first.run(stop), name="one"))

        async def holder() -> str | None:
            await clock.advance(0.5)
            return second.get_holder()

        await until(holder)
        assert second.get_holder() == ("m1" if first_starts else "m2")
        stop.set()
        await asyncio.gather(*running)

    asyncio.run(scene())


def test_master_shutdown_completes_even_if_nats_never_acknowledges_writes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def no_answer(*_: object) -> None:
        await asyncio.Event().wait()

    async def scene() -> None:
        link, clock, stop = Hub().link("m1"), FakeClock(), Stop()
        info = NodeInfo(name="m1", instance="i", type="master", version="1", address="::1", joined_at=1.0)
        lease, presence = Lease(link, clock, "one", is_candidate=True), Presence(link, clock, info)
        running = asyncio.gather(lease.run(stop), presence.run(stop))
        await until(lease.is_held)
        monkeypatch.setattr("garrison.coordination.lease.ATTEMPT_TIMEOUT_S", 0.01)
        for name in ("update", "delete"):
            monkeypatch.setattr(MemoryBucket, name, no_answer)
        await clock.advance(REFRESH_INTERVAL_S)
        stop.set()

        async def has_ended() -> bool:
            await clock.advance(1)
            return running.done()

        await until(has_ended)
        await running
        assert not lease.is_held()

    asyncio.run(scene())


def test_the_master_lease_is_still_renewed_while_a_stream_leader_transfer_hangs(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def scene() -> None:
        hub, clock, stop, is_moving = Hub(), FakeClock(), Stop(), asyncio.Event()
        link = hub.link("m1")

        async def hang(bucket: str) -> None:
            is_moving.set()
            await stop.wait()

        monkeypatch.setattr(link, "transfer_leadership", hang)
        lease = Lease(link, clock, "one", is_candidate=True)
        running = start_task(lease.run(stop), name="one")
        await until(lease.is_held)
        for _ in range(40):
            await clock.advance(0.25)
            assert lease.is_held()
        assert is_moving.is_set()
        stop.set()
        await running

    asyncio.run(scene())


def test_a_master_reacquires_its_lease_immediately_if_it_expired_due_to_lost_renewal_responses(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    update, loses_responses = MemoryBucket.update, False

    async def lossy_update(self: MemoryBucket, key: str, value: bytes, revision: int) -> int:
        stored = await update(self, key, value, revision)
        if loses_responses:
            raise ClusterUnavailable("no response")
        return stored

    async def scene() -> None:
        nonlocal loses_responses
        hub, clock, stop = Hub(), FakeClock(), Stop()
        lease = Lease(hub.link("m1"), clock, "one", is_candidate=True)
        running = start_task(lease.run(stop), name="one")
        await until(lease.is_held)
        assert not lease.may_become_master_again()
        loses_responses = True
        for _ in range(24):
            await clock.advance(0.25)
        assert not lease.is_held() and lease.may_become_master_again()
        loses_responses = False
        for _ in range(4):
            await clock.advance(0.25)
        assert lease.is_held()
        stop.set()
        await running

    monkeypatch.setattr(MemoryBucket, "update", lossy_update)
    asyncio.run(scene())


@pytest.mark.parametrize("is_stored", [False, True])
def test_a_term_whose_write_fails_at_a_handover_is_listed_once_and_in_order(
    monkeypatch: pytest.MonkeyPatch, is_stored: bool
) -> None:
    create, is_repaired = MemoryBucket.create, asyncio.Event()

    async def failing_create(self: MemoryBucket, key: str, value: bytes) -> int:
        if is_repaired.is_set() or b'"free"' not in value:
            return await create(self, key, value)
        if is_stored:
            await create(self, key, value)
        raise ClusterUnavailable("no response")

    async def scene() -> None:
        async def are_listed(*nodes: str) -> bool:
            await clock.advance(0.1)
            return tuple(term.node for term in await read_master_term_history(hub.link("m3"))) == nodes

        hub, clock, stop = Hub(), FakeClock(), Stop()
        one, two = (Lease(hub.link(name), clock, name, is_candidate=True) for name in ("m1", "m2"))
        running = [start_task(one.run(stop), name="one")]
        await until(one.is_held)
        running.append(start_task(two.run(stop), name="two"))
        await clock.advance(2)
        await one.hand_over_to("m2")
        await until(lambda: are_listed("m2", *["m1"] * is_stored))
        is_repaired.set()
        await until(lambda: are_listed("m2", "m1"))
        stop.set()
        await clock.advance(5)
        await asyncio.gather(*running)

    monkeypatch.setattr(MemoryBucket, "create", failing_create)
    asyncio.run(scene())
