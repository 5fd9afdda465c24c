"""The event buffer: its levels, its rate limit, and the order of its events."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from garrison.agent.connection.buffer import BufferLevel, BufferSettings, EventBuffer


def ring(size: int = 10, eps: int = 50, **more: object) -> EventBuffer[int]:
    return EventBuffer(BufferSettings(queue_size=size, events_per_second=eps, **more))  # type: ignore[arg-type]


def changes(one: EventBuffer[int], now: float) -> list[str]:
    told = []
    while (change := one.pop_level_change(now)) is not None:
        told.append(change.event.decode())
    return told


def test_buffer_fill_level_messages_equal_those_of_a_wazuh_agent() -> None:
    one = ring(tolerance_s=2)
    for number in range(9):
        assert one.try_add(number, 0.0)
    assert changes(one, 0.0) == ["1:wazuh-agent:wazuh: Agent buffer: '90%'."]
    assert one.try_add(9, 0.1)
    assert changes(one, 0.1) == ["1:wazuh-agent:wazuh: Agent buffer: 'full'."]
    assert not one.try_add(10, 1.0)
    assert one.dropped == 1
    assert changes(one, 2.0) == []
    assert one.next_deadline() == 2.1
    assert changes(one, 2.1) == ["1:wazuh-agent:wazuh: Agent buffer: 'flooded'."]
    for at in range(3):
        one.pop_event_if_rate_allows(3.0 + at)
    assert changes(one, 6.0) == ["1:wazuh-agent:wazuh: Agent buffer: 'normal'."]
    assert one.fill_level is BufferLevel.NORMAL


def test_no_level_change_is_reported_while_the_fill_stays_between_two_thresholds() -> None:
    one = ring()
    for number in range(10):
        one.try_add(number, 0.0)
    changes(one, 0.0)
    one.pop_event_if_rate_allows(1.0)
    one.pop_event_if_rate_allows(2.0)
    assert changes(one, 2.0) == []
    assert one.fill_level is BufferLevel.WARNING


def test_a_warning_is_logged_when_the_buffer_reaches_90_percent_and_when_it_is_full() -> None:
    one = ring()
    for number in range(10):
        one.try_add(number, 0.0)
    lines = []
    while (change := one.pop_level_change(0.0)) is not None:
        lines.append((change.log_level, change.line))
    assert lines == [
        ("WARNING", "Agent buffer at 90 %."),
        ("WARNING", "Agent buffer is full: Events may be lost."),
    ]


def test_the_buffer_releases_events_at_the_configured_events_per_second() -> None:
    one = ring(size=1000, eps=50)
    for number in range(1000):
        one.try_add(number, 0.0)
    now, sent = 0.0, 0
    while now < 2.0:
        while one.pop_event_if_rate_allows(now) is not None:
            sent += 1
        now = max(now + 0.001, one.next_send_time(now))
    assert 98 <= sent <= 103


def test_the_first_event_after_an_idle_period_is_sent_without_rate_limit_delay() -> None:
    one = ring(eps=50)
    one.try_add(1, 100.0)
    assert one.next_send_time(100.0) <= 100.0
    assert one.pop_event_if_rate_allows(100.0) == 1


def test_a_disabled_buffer_applies_no_rate_limit_and_reports_no_fill_level() -> None:
    one = ring(enabled=False)
    for number in range(10):
        one.try_add(number, 0.0)
    assert [one.pop_event_if_rate_allows(0.0) for _ in range(10)] == list(range(10))
    assert changes(one, 0.0) == []
    assert one.next_deadline() is None


def test_requeued_events_are_sent_before_newer_events() -> None:
    one = ring(enabled=False)
    for number in range(4):
        one.try_add(number, 0.0)
    taken = [one.pop_event_if_rate_allows(0.0), one.pop_event_if_rate_allows(0.0)]
    one.requeue_at_front([item for item in taken if item is not None])
    assert [one.pop_event_if_rate_allows(0.0) for _ in range(4)] == [0, 1, 2, 3]


def test_shrinking_the_buffer_drops_no_queued_events() -> None:
    one = ring(size=10)
    for number in range(8):
        one.try_add(number, 0.0)
    one.reconfigure(BufferSettings(queue_size=4, enabled=False))
    assert one.free_slots() == 0
    assert [one.pop_event_if_rate_allows(0.0) for _ in range(8)] == list(range(8))


@given(st.lists(st.one_of(st.just("offer"), st.just("take"), st.floats(0.0, 3.0)), max_size=200))
def test_buffered_events_are_dequeued_in_order_and_exactly_once(steps: list[object]) -> None:
    one, now, offered, accepted, taken = ring(size=5), 0.0, 0, [], []
    for step in steps:
        if step == "offer":
            if one.try_add(offered, now):
                accepted.append(offered)
            offered += 1
        elif step == "take":
            if (item := one.pop_event_if_rate_allows(now)) is not None:
                taken.append(item)
        else:
            assert isinstance(step, float)
            now += step
        assert len(one) <= 5
        while one.pop_level_change(now) is not None:
            pass
    assert taken == accepted[: len(taken)]
    assert len(taken) + len(one) == len(accepted)
    assert offered - len(accepted) == one.dropped
