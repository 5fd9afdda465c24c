"""A node learns from its holder's requests that its disk went back in time."""

from __future__ import annotations

from pathlib import Path

from garrison.history.copies.visit_store import VisitStore


def test_a_restart_and_a_lost_answer_leave_no_gap(tmp_path: Path) -> None:
    VisitStore(tmp_path).record("m1", answered_at=0, asked_at=100, now=100)
    VisitStore(tmp_path).record("m1", answered_at=100, asked_at=110, now=110)
    restarted = VisitStore(tmp_path)
    restarted.record("m1", answered_at=100, asked_at=500, now=500)
    assert restarted.gaps == ()


def test_an_answer_that_the_disk_does_not_know_is_one_lasting_gap(tmp_path: Path) -> None:
    VisitStore(tmp_path).record("m1", answered_at=0, asked_at=100, now=100)
    from_snapshot = VisitStore(tmp_path)
    from_snapshot.record("m1", answered_at=300, asked_at=400, now=400)
    from_snapshot.record("m1", answered_at=300, asked_at=402, now=402)
    assert VisitStore(tmp_path).gaps == ((100, 400),)


def test_a_new_holder_shows_no_gap(tmp_path: Path) -> None:
    visits = VisitStore(tmp_path)
    visits.record("m1", answered_at=0, asked_at=100, now=100)
    visits.record("m2", answered_at=0, asked_at=900, now=900)
    assert visits.gaps == ()
