"""The time of one event: first wall time, then the same amount of processor time."""

from __future__ import annotations

from garrison.analysis.patterns.work_limit import WorkLimit


class Clocks:
    def __init__(self) -> None:
        self.wall = 100.0
        self.cpu = 5.0


def effort_of(clocks: Clocks) -> WorkLimit:
    return WorkLimit(1.0, clock=lambda: clocks.wall, cpu=lambda: clocks.cpu)


def test_the_time_limit_applies_only_during_an_event() -> None:
    clocks = Clocks()
    work_limit = effort_of(clocks)
    clocks.wall += 1_000
    assert not work_limit.is_spent()
    work_limit.begin()
    clocks.wall += 0.9
    assert not work_limit.is_spent()
    work_limit.end()
    clocks.wall += 1_000
    assert not work_limit.is_spent()


def test_a_suspended_machine_does_not_use_up_the_time_limit() -> None:
    clocks = Clocks()
    work_limit = effort_of(clocks)
    work_limit.begin()
    clocks.wall += 3_600
    assert not work_limit.is_spent()
    clocks.cpu += 0.9
    assert not work_limit.is_spent()
    clocks.cpu += 0.2
    assert work_limit.is_spent()
    work_limit.begin()
    assert not work_limit.is_spent()


def test_aborted_searches_are_counted_per_event() -> None:
    work_limit = effort_of(Clocks())
    work_limit.begin()
    work_limit.cut()
    work_limit.cut()
    assert work_limit.end() == 2
    work_limit.begin()
    assert work_limit.end() == 0
