"""The master's buckets are led by the nearest member on another host."""

from __future__ import annotations

from garrison.coordination.leader_choice import SAMPLES, LeaderChoice


def measured(**round_trips_s: float) -> LeaderChoice:
    choice = LeaderChoice("master")
    for member, round_trip_s in round_trips_s.items():
        for _ in range(SAMPLES):
            choice.record_round_trip(member, round_trip_s)
    return choice


def test_stream_leadership_moves_from_the_master_host_to_the_lowest_latency_follower() -> None:
    assert measured(near=0.001, far=0.1).choose_successor("master", ["far", "near"]) == "near"


def test_stream_leadership_stays_on_the_master_host_if_no_follower_is_up_to_date() -> None:
    assert measured().choose_successor("master", []) is None


def test_a_high_latency_stream_leader_is_replaced_by_a_member_of_unknown_latency() -> None:
    assert measured(far=0.1).choose_successor("far", ["master", "other"]) == "other"


def test_a_high_latency_stream_leader_is_kept_if_the_alternative_has_similar_latency() -> None:
    assert measured(far=0.1, other=0.08).choose_successor("far", ["master", "other"]) is None


def test_a_low_latency_stream_leader_is_not_replaced_after_a_single_slow_response() -> None:
    choice = measured(near=0.001)
    choice.record_round_trip("near", 0.5)
    assert choice.choose_successor("near", ["master", "other"]) is None
