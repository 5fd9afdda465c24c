"""The master's buckets are led by the nearest member on another host."""

from __future__ import annotations

from garrison.coordination.leader_choice import SAMPLES, LeaderChoice


def measured(**round_trips_s: float) -> LeaderChoice:
    choice = LeaderChoice("master")
    for member, round_trip_s in round_trips_s.items():
        for _ in range(SAMPLES):
            choice.record(member, round_trip_s)
    return choice


def test_the_masters_own_member_hands_over_to_the_nearest_follower() -> None:
    assert measured(near=0.001, far=0.1).choose_successor("master", ["far", "near"]) == "near"


def test_the_masters_own_member_stays_leader_without_an_up_to_date_follower() -> None:
    assert measured().choose_successor("master", []) is None


def test_a_distant_leader_hands_over_to_an_unmeasured_member() -> None:
    assert measured(far=0.1).choose_successor("far", ["master", "other"]) == "other"


def test_a_distant_leader_stays_when_the_other_member_is_about_as_distant() -> None:
    assert measured(far=0.1, other=0.08).choose_successor("far", ["master", "other"]) is None


def test_one_slow_response_does_not_move_a_near_leader() -> None:
    choice = measured(near=0.001)
    choice.record("near", 0.5)
    assert choice.choose_successor("near", ["master", "other"]) is None
