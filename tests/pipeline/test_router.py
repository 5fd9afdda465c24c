"""Events reach the analyzer of their agent, and count as written only when their records are back."""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from garrison.alerts.record import Context
from garrison.alerts.sink import AlertSink, SinkPlan
from garrison.analysis.event import Arrival
from garrison.correlation.messages import MAIN
from garrison.pipeline.events import EventPipeline
from garrison.pipeline.router import SLOTS, EventRouter, Lane, assign_slots, find_owner
from tests.correlation.lab import Session
from tests.support.clock import FakeClock
from tests.support.json_lines import read_rows
from tests.support.played import played

LINE = b"Dec 26 10:00:00 door badge[7]: accepted user=u%d from=198.51.100.1"


class SilentAnalyzer:
    """Takes events, and returns nothing."""

    def __init__(self) -> None:
        self.events: list[Arrival] = []

    def send(self, events: list[Arrival]) -> None:
        self.events += events

    def has_room(self) -> bool:
        return True

    async def wait_for_room(self) -> None:
        pass

    async def execute(self, command: Any) -> Any:
        raise NotImplementedError


@pytest.mark.parametrize(
    ("location", "is_remote"),
    [
        (b"[001] (web) any->/log", True),
        (b"[1234567890] (web) any->/log", True),
        (b"[000] (gate) any->/log", False),
        (b"[12345678901] (web) any->/log", False),
        (b"[abc] x", False),
        (b"192.0.2.7", False),
    ],
)
def test_only_events_with_the_memory_of_an_agent_leave_the_main_process(
    location: bytes, is_remote: bool
) -> None:
    router, analyzer, node = EventRouter(), SilentAnalyzer(), Session("a", FakeClock())
    router.lanes[1], router.owners = Lane(analyzer), [1] * SLOTS
    arrival = Arrival("1", location, LINE % 1, 1.0)
    assert (router.divide(0, [arrival]), analyzer.events) == (
        ([], [arrival]) if is_remote else ([arrival], [])
    )
    node.session.evaluate(0, [arrival])
    [scope] = node.poll().claims
    assert find_owner(router.owners, scope) == is_remote


def test_events_of_a_dead_analyzer_and_held_events_are_written_in_order_before_their_receipt(
    tmp_path: Path,
) -> None:
    @played
    async def play() -> None:
        clock = FakeClock()
        node, sink = (
            Session("a", clock).load("001"),
            AlertSink(tmp_path, SinkPlan(), Context(manager_name="a"), clock),
        )
        pipeline, receipts = EventPipeline(node.analyzer, sink, clock.monotonic, session=node.session), []
        pipeline.router.lanes[1], pipeline.router.owners = Lane(SilentAnalyzer()), [1] * SLOTS

        def submit(number: int) -> bool:
            arrival = Arrival("1", b"[001] (web) any->/log", LINE % number, clock.now().timestamp())
            has_room = pipeline.submit_agentless_events([arrival])
            pipeline.call_when_written(lambda: receipts.append(number))
            return has_room

        assert submit(0) and submit(1)
        pipeline.note_progress(1, 2, 1)
        pipeline.router.hold()
        assert not submit(2) and not pipeline.is_drained()
        await sink.flush()
        assert receipts == [0] and pipeline.backlog == 2
        assert pipeline.take_over(1) == 1 and pipeline.is_drained()
        await sink.flush()
        assert receipts == [0, 1]
        pipeline.resume()
        await sink.flush()
        assert receipts == [0, 1, 2] and pipeline.has_room()
        logs = [row["full_log"].encode() for row in read_rows(tmp_path / "alerts/alerts.json")]
        assert logs == [LINE % 1, LINE % 2]

    play()


def test_a_further_analyzer_gets_its_share_and_no_other_slot_moves() -> None:
    two = assign_slots([MAIN] * SLOTS, {MAIN: 0.0, 1: 0.5, 2: 0.5})
    three = assign_slots(two, {MAIN: 0.0, 1: 1 / 3, 2: 1 / 3, 3: 1 / 3})
    assert Counter(two) == {1: 126, 2: 125} and Counter(three) == {1: 84, 2: 84, 3: 83}
    assert all(after in (before, 3) for before, after in zip(two, three, strict=True))
    assert assign_slots(three, {MAIN: 0.0, 1: 1 / 3, 2: 1 / 3, 3: 1 / 3}) == three
    assert assign_slots(three, {MAIN: 1.0}) == [MAIN] * SLOTS


def test_a_few_consecutive_agents_are_spread_over_all_analyzers() -> None:
    owners = assign_slots([MAIN] * SLOTS, {MAIN: 0.0, 1: 0.5, 2: 0.5})
    assert Counter(find_owner(owners, f"{agent:03}") for agent in range(1, 9)) == {1: 4, 2: 4}
