"""Tests the agents' status table: late reports, jumping clocks, and overdue agents."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta

import pytest
from msgspec.structs import replace

from garrison.core.errors import PeerError
from garrison.core.tasks import Stop, start
from garrison.registry.statuses.model import (
    AgentStatus,
    HeardAgents,
    decode_heard,
    decode_status,
    encode_heard,
    encode_status,
)
from garrison.registry.statuses.store import AgentStatusTable
from garrison.wire.keepalive import Keepalive
from tests.support.clock import FakeClock
from tests.support.memory_coordination import Hub
from tests.support.played import played
from tests.support.wait import until

ALIVE = Keepalive(uname="Linux", config_sum=None, merged_sum=None)


class SkewedClock(FakeClock):
    """A wall clock that is off, and may jump; the monotonic one is right."""

    def __init__(self, off_s: float = 0.0) -> None:
        super().__init__()
        self.off_s = off_s

    def now(self):  # type: ignore[no-untyped-def]
        return super().now() + timedelta(seconds=self.off_s)


class StatusTables:
    """Two nodes, a and b; b's clock is an hour behind."""

    def __init__(self) -> None:
        self.hub = Hub()
        self.clock_a, self.clock_b = SkewedClock(), SkewedClock(-3600.0)
        self.a = AgentStatusTable(self.hub.link("a"), "a", self.clock_a)
        self.b = AgentStatusTable(self.hub.link("b"), "b", self.clock_b)

    async def advance(self, seconds: float) -> None:
        steps = max(1, round(seconds * 4))
        for _ in range(steps):
            await self.clock_a.advance(seconds / steps)
            await self.clock_b.advance(seconds / steps)


@asynccontextmanager
async def status_tables() -> AsyncIterator[StatusTables]:
    pair, stop = StatusTables(), Stop()
    tasks = [start(status_table.run(stop), name="board") for status_table in (pair.a, pair.b)]
    try:
        yield pair
    finally:
        stop.set()
        for clock in (pair.clock_a, pair.clock_b):
            await clock.advance(5)
        for task in tasks:
            await task


async def on(pair: StatusTables, node: str) -> None:
    async def agreed() -> bool:
        await pair.advance(0.1)
        return all(
            (status := status_table.get("001")) is not None and status.node == node
            for status_table in (pair.a, pair.b)
        )

    await until(agreed, what=f"both see the agent on {node}")


@played
async def test_an_agent_that_moves_to_a_node_with_a_slow_clock_is_active() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        await on(pair, "a")
        pair.b.record_startup("001", "s2", "v4.14.7")
        pair.b.record_keepalive("001", "s2", ALIVE, synced=True)
        await on(pair, "b")
        status = pair.a.get("001")
        assert status is not None and status.epoch == 2 and status.state == "active"


@played
async def test_a_late_report_of_the_node_it_left_changes_nothing() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        await on(pair, "a")
        pair.hub.cut("a")
        pair.a.record_keepalive("001", "s1", ALIVE, synced=True)
        pair.a.record_shutdown("001", "s1")
        pair.b.record_startup("001", "s2", "v4.14.7")
        await pair.advance(1)
        pair.hub.heal("a")
        await on(pair, "b")
        bucket = await pair.hub.link("b").bucket("status")
        entry = await bucket.get("001")
        assert entry is not None and decode_status(entry.value).session == "s2", "nor in the engine"
        assert pair.b.get("001").state == "pending"  # type: ignore[union-attr]


@played
async def test_an_agent_that_returns_before_its_old_status_is_loaded_is_active() -> None:
    pair, stop = StatusTables(), Stop()
    former = replace(AgentStatus(id="001"), node="a", session="former", epoch=5, state="active")
    await (await pair.hub.link("a").bucket("status")).put("001", encode_status(former))
    pair.a.record_startup("001", "s1", "v4.14.7")
    running = [start(status_table.run(stop), name="board") for status_table in (pair.a, pair.b)]

    async def is_active() -> bool:
        pair.a.record_keepalive("001", "s1", ALIVE, synced=True)
        await pair.advance(0.5)
        found = [status_table.get("001") for status_table in (pair.a, pair.b)]
        return all(
            status is not None and (status.session, status.state) == ("s1", "active") for status in found
        )

    await until(is_active)
    stop.set()
    await pair.advance(5)
    for task in running:
        await task


@played
async def test_silence_is_measured_by_monotonic_time_on_every_node() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        pair.a.record_keepalive("001", "s1", ALIVE, synced=True)
        await on(pair, "a")
        pair.clock_a.off_s += 7200
        pair.clock_b.off_s -= 7200
        await pair.advance(1)
        assert pair.a.overdue(60) == pair.b.overdue(60) == [], "a clock that jumps makes nobody overdue"
        await pair.advance(40)
        pair.clock_a.off_s -= 9000
        pair.a.record_keepalive("001", "s1", ALIVE, synced=True)
        await pair.advance(3)
        await pair.advance(40)
        assert pair.b.overdue(60) == [], "it was heard, although its time went back"
        await pair.advance(25)
        ((status, silent_s),) = pair.b.overdue(60)
        assert status.id == "001" and 60 < silent_s < 70
        assert await pair.b.marks.mark_disconnected([status], lambda: True) == [status]
        assert pair.b.overdue(60) == []


@played
async def test_a_new_status_table_gives_every_agent_the_full_timeout() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        await on(pair, "a")
        late = AgentStatusTable(pair.hub.link("c"), "c", pair.clock_a)
        stop = Stop()
        task = start(late.run(stop), name="late")
        await until(lambda: late.get("001") is not None)
        assert late.overdue(0.5) == []
        await pair.advance(2)
        assert [status.id for status, _ in late.overdue(1)] == ["001"]
        stop.set()
        await pair.advance(5)
        await task


@played
async def test_a_late_message_on_an_old_connection_changes_nothing() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        await on(pair, "a")
        pair.b.record_startup("001", "s2", "v4.14.7")
        pair.b.record_keepalive("001", "s2", ALIVE, synced=True)
        await on(pair, "b")
        pair.a.record_keepalive("001", "s1", ALIVE, synced=False)
        pair.a.record_shutdown("001", "s1")
        await pair.advance(2)
        await on(pair, "b")
        assert (await stored(pair)).session == "s2"


@played
async def test_of_two_concurrent_sessions_the_one_with_keepalives_stays() -> None:
    for is_on_a in (True, False):
        async with status_tables() as pair:
            pair.hub.cut("a")
            pair.a.record_startup("001", "s1", "v4.14.7")
            pair.b.record_startup("001", "s2", "v4.14.7")
            await pair.advance(1)
            pair.hub.heal("a")
            await on(pair, "b")
            if is_on_a:
                pair.a.record_keepalive("001", "s1", ALIVE, synced=True)
            else:
                pair.b.record_keepalive("001", "s2", ALIVE, synced=True)
            await on(pair, "a" if is_on_a else "b")
            assert (await stored(pair)).epoch == (2 if is_on_a else 1)


@played
async def test_only_the_current_master_marks_agents_and_only_unchanged_statuses() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        pair.a.record_keepalive("001", "s1", ALIVE, synced=False)
        await on(pair, "a")
        judged = pair.b.get("001")
        assert judged is not None
        assert await pair.b.marks.mark_disconnected([judged], lambda: False) == []
        pair.hub.cut("b")
        pair.a.record_keepalive("001", "s1", ALIVE, synced=True)
        await pair.advance(1)
        assert (await stored(pair)).group_synced
        pair.hub._nodes["b"].is_cut = False  # it writes before its watch has caught up
        assert await pair.b.marks.mark_disconnected([judged], lambda: True) == []
        assert (await stored(pair)).state == "active"


@played
async def test_a_returning_node_reports_the_age_of_the_last_keepalives() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        await on(pair, "a")
        pair.hub.cut("a")
        pair.a.record_keepalive("001", "s1", ALIVE, synced=True)
        await pair.advance(50)
        pair.hub.heal("a")
        await until_active(pair.b, pair)
        assert 50 < pair.b.silence_of("001") < 55


@played
async def test_a_refused_version_is_no_sign_of_life() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        await on(pair, "a")
        await pair.advance(20)
        pair.b.record_refusal("001", 1)
        pair.a.record_refusal("001", 1)
        await pair.advance(1)
        assert pair.a.silence_of("001") > 20 and pair.b.silence_of("001") > 20


async def stored(pair: StatusTables) -> AgentStatus:
    entry = await (await pair.hub.link("z").bucket("status")).get("001")
    assert entry is not None
    return decode_status(entry.value)


async def until_active(status_table: AgentStatusTable, pair: StatusTables) -> None:
    async def is_active() -> bool:
        await pair.advance(0.1)
        status = status_table.get("001")
        return status is not None and status.state == "active"

    await until(is_active)


def test_a_batch_of_keepalives_is_read_strictly() -> None:
    batch = HeardAgents(node="a", groups=[(5.0, 0.25, "001 002"), (6.0, 0.0, "003")])
    assert decode_heard(encode_heard(batch)) == batch
    for damaged in (
        b"{", b"[1]", b"null", b'{"node":"","groups":[]}', b'{"node":"a","groups":[[5.0,0.1]]}',
        b'{"node":"a","groups":[[5.0,-1,"001"]]}', b'{"node":"a","groups":[[5.0,1e300,"001"]]}',
        b'{"node":"a","groups":[["5",1,"001"]]}', b'{"node":"a","groups":[[5.0,0.1,["001"]]]}',
    ):  # fmt: skip
        with pytest.raises(PeerError):
            decode_heard(damaged)


def test_an_epoch_out_of_range_is_refused() -> None:
    text = encode_status(AgentStatus(id="001", state="active", node="a", session="s"))
    for epoch in (b"-1", b"1e30", b"9007199254740992", b'"1"'):
        with pytest.raises(PeerError):
            decode_status(text.replace(b'"epoch":0', b'"epoch":' + epoch))


def test_old_records_without_an_epoch_are_read() -> None:
    text = encode_status(AgentStatus(id="001", state="active", node="a", session="s")).replace(
        b'"epoch":0,', b""
    )
    assert b"epoch" not in text and decode_status(text).epoch == 0


@played
async def test_an_unchanged_keepalive_is_recorded_only_as_seen() -> None:
    async with status_tables() as pair:
        assert pair.a.record_seen([("001", "s1")]) == ["001"], "nothing stands there yet"
        pair.a.record_startup("001", "s1", "v4.14.7")
        assert pair.a.record_seen([("001", "s1")]) == ["001"], "it has said nothing yet"
        pair.a.record_keepalive("001", "s1", ALIVE, synced=True)
        await on(pair, "a")
        before = pair.a.get("001")
        await pair.advance(50)
        assert before is not None and pair.a.record_seen([("001", "s1")]) == []
        after = pair.a.get("001")
        assert after is not None and after.last_keepalive > before.last_keepalive
        assert replace(after, last_keepalive=before.last_keepalive) == before
        await pair.advance(3)
        assert pair.b.overdue(40) == [] and pair.b.get("001") == after, "the others hear of it"
        assert pair.a.record_seen([("001", "s0")]) == ["001"] and pair.b.record_seen([("001", "s1")]) == [
            "001"
        ]
        pair.b.record_startup("001", "s2", "v4.14.7")
        await on(pair, "b")
        assert pair.a.record_seen([("001", "s1")]) == ["001"], "it is served elsewhere"
