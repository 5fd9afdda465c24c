"""Acknowledged events are marked as sent, and the others are sent again."""

from __future__ import annotations

from garrison.agent.connection.outgoing import InFlight, QueuedEvent


class Recorder:
    def __init__(self) -> None:
        self.ends: list[int] = []

    def sent(self, end: int) -> None:
        self.ends.append(end)


def test_sources_are_notified_of_acknowledged_events() -> None:
    source, flight = Recorder(), InFlight()
    items = [QueuedEvent(b"m", source, end) for end in (10, 20, 30)]
    flight.wrote(100, items[0])
    flight.wrote(50, None)
    flight.wrote(100, items[1])
    flight.wrote(100, items[2])
    flight.settle(350)
    assert source.ends == []
    flight.settle(199)
    assert source.ends == [10]
    flight.settle(100)
    assert source.ends == [10, 20]
    assert flight.take_unacknowledged() == [items[2]]
    assert len(flight) == 0
    flight.settle(0)
    assert source.ends == [10, 20]


def test_a_partly_sent_frame_counts_as_unsent() -> None:
    source, flight = Recorder(), InFlight()
    item = QueuedEvent(b"m", source, 1)
    flight.wrote(100, item)
    flight.settle(1)
    assert flight.take_unacknowledged() == [item]
    assert source.ends == []


def test_acknowledged_events_without_a_source_are_released() -> None:
    flight = InFlight()
    flight.wrote(10, QueuedEvent(b"m"))
    flight.settle(0)
    assert len(flight) == 0
