"""Tests the agents' status table: late reports, jumping clocks, and overdue agents."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from copy import deepcopy
from datetime import timedelta

import pytest
from msgspec.structs import replace

from garrison.core.errors import PeerError
from garrison.core.tasks import Stop, start_task
from garrison.registry.statuses.model import (
    AgentStatus,
    HeardAgents,
    decode_keepalive_batch,
    decode_status,
    encode_keepalive_batch,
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
    tasks = [start_task(status_table.run(stop), name="board") for status_table in (pair.a, pair.b)]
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
async def test_late_status_report_from_the_previous_node_of_an_agent_is_ignored() -> None:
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
        bucket = await pair.hub.link("b").open_bucket("status")
        entry = await bucket.get("001")
        assert entry is not None and decode_status(entry.value).session == "s2", "nor in the engine"
        assert pair.b.get("001").state == "pending"  # type: ignore[union-attr]


@played
async def test_a_node_repeats_its_report_when_the_engine_goes_back_to_an_older_session() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        await on(pair, "a")
        snapshot = deepcopy(pair.hub.tables)
        pair.b.record_startup("001", "s2", "v4.14.7")
        await on(pair, "b")
        pair.hub.go_back(snapshot)

        async def is_repeated() -> bool:
            await pair.advance(0.5)
            return decode_status(pair.hub.tables["status"].entries["001"].value).session == "s2"

        await until(is_repeated)
        await on(pair, "b")


@played
async def test_agent_becomes_active_when_it_reconnects_before_its_stored_status_is_loaded() -> None:
    pair, stop = StatusTables(), Stop()
    former = replace(AgentStatus(id="001"), node="a", session="former", epoch=5, state="active")
    await (await pair.hub.link("a").open_bucket("status")).put("001", encode_status(former))
    pair.a.record_startup("001", "s1", "v4.14.7")
    running = [start_task(status_table.run(stop), name="board") for status_table in (pair.a, pair.b)]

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
async def test_keepalive_timeout_uses_monotonic_time_and_ignores_wall_clock_jumps() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        pair.a.record_keepalive("001", "s1", ALIVE, synced=True)
        await on(pair, "a")
        pair.clock_a.off_s += 7200
        pair.clock_b.off_s -= 7200
        await pair.advance(1)
        assert pair.a.list_silent_agents(60) == pair.b.list_silent_agents(60) == [], (
            "a clock that jumps makes nobody overdue"
        )
        await pair.advance(40)
        pair.clock_a.off_s -= 9000
        pair.a.record_keepalive("001", "s1", ALIVE, synced=True)
        await pair.advance(3)
        await pair.advance(40)
        assert pair.b.list_silent_agents(60) == [], "it was heard, although its time went back"
        await pair.advance(25)
        ((status, silent_s),) = pair.b.list_silent_agents(60)
        assert status.id == "001" and 60 < silent_s < 70
        assert await pair.b.corrector.mark_overdue_agents_disconnected([status], lambda: True) == [status]
        assert pair.b.list_silent_agents(60) == []


@played
async def test_an_agent_that_was_sent_away_is_silent_until_it_connects_again() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        pair.a.record_sent_away("001", "s1")
        await pair.advance(30)
        assert pair.a.list_silent_agents(60) == []
        assert [status.id for status, _ in pair.a.list_silent_agents(20)] == ["001"]
        pair.a.record_startup("001", "s2", "v4.14.7")
        assert pair.a.list_silent_agents(20) == []


@played
async def test_newly_started_node_waits_the_full_keepalive_timeout_before_an_agent_is_overdue() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        await on(pair, "a")
        late = AgentStatusTable(pair.hub.link("c"), "c", pair.clock_a)
        stop = Stop()
        task = start_task(late.run(stop), name="late")
        await until(lambda: late.get("001") is not None)
        assert late.list_silent_agents(0.5) == []
        await pair.advance(2)
        assert [status.id for status, _ in late.list_silent_agents(1)] == ["001"]
        stop.set()
        await pair.advance(5)
        await task


@played
async def test_a_late_message_on_an_agents_old_connection_does_not_overwrite_its_newer_session() -> None:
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
async def test_session_that_sends_keepalives_wins_when_an_agent_has_sessions_on_two_nodes() -> None:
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
async def test_agent_is_not_marked_disconnected_if_master_role_is_lost_or_its_status_changed() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        pair.a.record_keepalive("001", "s1", ALIVE, synced=False)
        await on(pair, "a")
        judged = pair.b.get("001")
        assert judged is not None
        assert await pair.b.corrector.mark_overdue_agents_disconnected([judged], lambda: False) == []
        pair.hub.cut("b")
        pair.a.record_keepalive("001", "s1", ALIVE, synced=True)
        await pair.advance(1)
        assert (await stored(pair)).group_synced
        pair.hub._nodes["b"].is_cut = False  # it writes before its watch has caught up
        assert await pair.b.corrector.mark_overdue_agents_disconnected([judged], lambda: True) == []
        assert (await stored(pair)).state == "active"


@played
async def test_a_keepalive_delayed_by_a_partition_keeps_the_time_that_its_node_received_it() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        await on(pair, "a")
        pair.hub.cut("a")
        pair.a.record_keepalive("001", "s1", ALIVE, synced=True)
        await pair.advance(50)
        pair.hub.heal("a")
        await until_active(pair.b, pair)
        assert 50 < pair.b.seconds_since_last_message("001") < 55


@played
async def test_connection_rejected_for_agent_version_does_not_reset_the_keepalive_timer() -> None:
    async with status_tables() as pair:
        pair.a.record_startup("001", "s1", "v4.14.7")
        await on(pair, "a")
        await pair.advance(20)
        pair.b.record_refusal("001", 1)
        pair.a.record_refusal("001", 1)
        await pair.advance(1)
        assert pair.a.seconds_since_last_message("001") > 20 and pair.b.seconds_since_last_message("001") > 20


async def stored(pair: StatusTables) -> AgentStatus:
    entry = await (await pair.hub.link("z").open_bucket("status")).get("001")
    assert entry is not None
    return decode_status(entry.value)


async def until_active(status_table: AgentStatusTable, pair: StatusTables) -> None:
    async def is_active() -> bool:
        await pair.advance(0.1)
        status = status_table.get("001")
        return status is not None and status.state == "active"

    await until(is_active)


def test_an_encoded_keepalive_batch_decodes_unchanged_and_a_malformed_one_raises_peer_error() -> None:
    batch = HeardAgents(node="a", groups=[(5.0, 0.25, "001 002"), (6.0, 0.0, "003")])
    assert decode_keepalive_batch(encode_keepalive_batch(batch)) == batch
    for damaged in (
        b"{", b"[1]", b"null", b'{"node":"","groups":[]}', b'{"node":"a","groups":[[5.0,0.1]]}',
        b'{"node":"a","groups":[[5.0,-1,"001"]]}', b'{"node":"a","groups":[[5.0,1e300,"001"]]}',
        b'{"node":"a","groups":[["5",1,"001"]]}', b'{"node":"a","groups":[[5.0,0.1,["001"]]]}',
    ):  # fmt: skip
        with pytest.raises(PeerError):
            decode_keepalive_batch(damaged)


def test_decoding_an_agent_status_with_an_out_of_range_epoch_raises_peer_error() -> None:
    text = encode_status(AgentStatus(id="001", state="active", node="a", session="s"))
    for epoch in (b"-1", b"1e30", b"9007199254740992", b'"1"'):
        with pytest.raises(PeerError):
            decode_status(text.replace(b'"epoch":0', b'"epoch":' + epoch))


def test_an_agent_status_without_an_epoch_field_decodes_with_epoch_zero() -> None:
    text = encode_status(AgentStatus(id="001", state="active", node="a", session="s")).replace(
        b'"epoch":0,', b""
    )
    assert b"epoch" not in text and decode_status(text).epoch == 0


@played
async def test_unchanged_keepalive_updates_only_the_last_keepalive_time() -> None:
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
        assert pair.b.list_silent_agents(40) == [] and pair.b.get("001") == after, "the others hear of it"
        assert pair.a.record_seen([("001", "s0")]) == ["001"] and pair.b.record_seen([("001", "s1")]) == [
            "001"
        ]
        pair.b.record_startup("001", "s2", "v4.14.7")
        await on(pair, "b")
        assert pair.a.record_seen([("001", "s1")]) == ["001"], "it is served elsewhere"
