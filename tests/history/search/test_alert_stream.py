"""Requests for live alerts reach all nodes and expire; a slow listener loses only its own alerts."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from garrison.core.errors import Refused
from garrison.core.tasks import Stop, TaskSet
from garrison.history.search.alert_stream import LISTENER_IDLE_TIMEOUT_S, MAX_LISTENERS, AlertStream
from garrison.history.search.live import INTEREST_TTL_S, AlertBatch
from tests.support.clock import FakeClock
from tests.support.memory_coordination import Hub


class Lab:
    """Nodes of one cluster; `taps` holds the last level of each node's tap."""

    def __init__(self) -> None:
        self.clock = FakeClock()
        self.hub = Hub(self.clock)
        self.streams: dict[str, AlertStream] = {}
        self.taps: dict[str, int | None] = {}

    def add(self, name: str) -> AlertStream:
        self.taps[name] = None

        def turn(min_level: int | None) -> None:
            self.taps[name] = min_level

        stream = self.streams[name] = AlertStream(self.hub.link(name), self.clock, turn)
        return stream


@asynccontextmanager
async def lab(*names: str) -> AsyncIterator[Lab]:
    nodes, stop, task_set = Lab(), Stop(), TaskSet("lab")
    running = [task_set.start(nodes.add(name).run(stop), name=name) for name in names]
    await nodes.clock.advance(1)
    yield nodes
    stop.set()
    await nodes.clock.advance(2)
    await asyncio.gather(*running)
    for stream in nodes.streams.values():
        assert stream.add_listener(0).is_over
    assert set(nodes.taps.values()) == {None}


def lines(*levels: int) -> tuple[bytes, ...]:
    return tuple(b'{"rule":{"level":%d}}' % level for level in levels)


def test_nodes_stream_alerts_while_any_node_has_a_listener() -> None:
    async def work() -> None:
        async with lab("m1", "m2") as nodes:
            assert nodes.taps == {"m1": None, "m2": None}
            one, two = nodes.streams["m1"].add_listener(7), nodes.streams["m1"].add_listener(3)
            await nodes.clock.advance(1)
            assert nodes.taps == {"m1": 3, "m2": 3}
            two.unsubscribe()
            await nodes.clock.advance(1)
            assert nodes.taps == {"m1": 7, "m2": 7}
            one.unsubscribe()
            one.unsubscribe()
            await nodes.clock.advance(1)
            assert nodes.taps == {"m1": None, "m2": None}

    asyncio.run(work())


def test_live_alert_subscription_of_a_disconnected_node_expires() -> None:
    async def work() -> None:
        async with lab("m1", "m2") as nodes:
            nodes.streams["m1"].add_listener(0)
            await nodes.clock.advance(INTEREST_TTL_S * 2)
            assert nodes.taps["m2"] == 0, "the request is repeated"
            nodes.hub.cut("m1")
            await nodes.clock.advance(INTEREST_TTL_S + 1)
            assert nodes.taps == {"m1": 0, "m2": None}

    asyncio.run(work())


def test_alerts_reach_listeners_at_other_nodes() -> None:
    async def work() -> None:
        async with lab("m1", "m.2 x") as nodes:
            nodes.streams["m.2 x"].publish(AlertBatch(0, 1, lines(3)))
            listener = nodes.streams["m1"].add_listener(7)
            await nodes.clock.advance(1)
            nodes.streams["m.2 x"].publish(AlertBatch(1, 3, lines(3, 7, 12)))
            nodes.streams["m1"].publish(AlertBatch(0, 1, lines(8)))
            await nodes.clock.advance(0.1)
            await listener.wait_for_alerts(1)
            found = []
            while (alert := listener.buffer.pop_alert()) is not None:
                found.append((alert.node, alert.number, alert.alert["rule"]["level"]))
            assert sorted(found) == [("m.2 x", 2, 7), ("m.2 x", 3, 12), ("m1", 0, 8)]
            assert listener.buffer.pop_missed_count() == 0

    asyncio.run(work())


def test_malformed_stream_message_from_another_node_is_ignored() -> None:
    async def work() -> None:
        async with lab("m1", "m2") as nodes:
            listener = nodes.streams["m1"].add_listener(0)
            await nodes.clock.advance(1)
            link = nodes.hub.link("m3")
            for subject in ("alerts.live.m2", "alerts.live.=zz", "alerts.wanted"):
                await link.publish(subject, b"\xff")
            nodes.streams["m2"].publish(AlertBatch(0, 1, lines(3)))
            await nodes.clock.advance(1)
            assert len(listener.buffer) == 1 and nodes.taps["m2"] == 0

    asyncio.run(work())


def test_listener_count_is_limited_and_idle_listeners_are_removed() -> None:
    async def work() -> None:
        async with lab("m1") as nodes:
            stream = nodes.streams["m1"]
            for _ in range(MAX_LISTENERS):
                stream.add_listener(0)
            with pytest.raises(Refused):
                stream.add_listener(0)
            await nodes.clock.advance(LISTENER_IDLE_TIMEOUT_S + 2)
            assert nodes.taps["m1"] is None
            assert not stream.add_listener(0).is_over

    asyncio.run(work())
