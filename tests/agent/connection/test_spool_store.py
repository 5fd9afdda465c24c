"""The agent's spool after a kill, on a full disk, and with a damaged file."""

from __future__ import annotations

import shutil
import sqlite3
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import pytest

from garrison.agent.connection import spool_store
from garrison.agent.connection.outgoing import EventBatch
from garrison.agent.connection.spool_store import AgentSpool, SourceProgress
from garrison.agent.sources.tail import make_read_position
from garrison.core.entropy import SystemEntropy
from garrison.wire.receipts import MAX_BATCH_BYTES, MAX_BATCH_EVENTS
from tests.support.clock import FakeClock
from tests.support.played import played


class Spooled:
    """A spool with one log, whose position counts lines."""

    def __init__(self, folder: Path, clock: FakeClock | None = None) -> None:
        folder.mkdir(exist_ok=True)
        self.folder, self.offset, self.logged = folder, 0, []
        self.spool = AgentSpool(
            folder / "spool.db", clock or FakeClock(), SystemEntropy(), self.logged.append
        )
        self.left = self.spool.open()
        self.spool.progress = lambda: SourceProgress(
            [make_read_position("/log\udcff", 1, 2, self.offset, b"")], "c"
        )

    def commit_position(self, end: int) -> None:
        self.offset = end

    def add(self, *messages: bytes) -> EventBatch:
        (batch,) = self.spool.add(EventBatch(list(messages), self, self.offset + len(messages)))
        return batch

    def after_kill(self, clock: FakeClock | None = None) -> Spooled:
        return Spooled(shutil.copytree(self.folder, self.folder.with_name(self.folder.name + "+")), clock)


def test_committed_unsent_events_and_file_positions_are_restored_after_a_kill(tmp_path: Path) -> None:
    run = Spooled(tmp_path / "a")
    confirmed, second = run.add(b"1"), run.add(b"2")
    run.spool.commit(0)
    confirmed.mark_sent()
    third = run.add(b"3")
    run.spool.commit(0)
    never_sent = run.add(b"4")
    later = run.after_kill()
    assert [(batch.messages, batch.number) for batch in later.left] == [
        ([b"2"], second.number),
        ([b"3"], third.number),
    ]
    assert later.spool.stored == ([make_read_position("/log\udcff", 1, 2, 3, b"")], "c")
    assert later.add(b"other").number != never_sent.number
    later.spool.close(are_positions_saved=True)
    assert later.after_kill().spool.stored is None


def test_a_full_spool_does_not_advance_the_saved_read_position_until_space_is_freed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(spool_store, "MAX_SPOOL_BYTES", 50_000)
    run = Spooled(tmp_path / "a")
    run.spool.commit(0, is_forced=True)
    events = [run.add(bytes(60_000)) for _ in range(2)]
    run.spool.commit(0)
    assert (
        not run.spool.has_room
        and not run.spool.are_all_events_stored
        and "disk is full" in run.logged[0].text
    )
    assert run.after_kill().spool.stored.positions[0].offset == 0
    events[0].mark_sent()
    run.spool.commit(spool_store.RETRY_S)
    assert run.spool.are_all_events_stored and run.spool.stored.positions[0].offset == 2


def test_a_corrupt_spool_file_is_moved_aside_and_a_new_spool_is_created(tmp_path: Path) -> None:
    (tmp_path / "spool.db").write_bytes(b"no database" * 1000)
    run = Spooled(tmp_path)
    run.add(b"1")
    run.spool.commit(0)
    assert run.spool.are_all_events_stored and "spool.damaged" in run.logged[0].text
    assert (tmp_path / "spool.damaged").read_bytes().startswith(b"no database")


@pytest.mark.parametrize("missing_bytes", [200, 2000, 5000])
def test_a_truncated_spool_file_is_replaced(tmp_path: Path, missing_bytes: int) -> None:
    run, path = Spooled(tmp_path), tmp_path / "spool.db"
    for _ in range(100):
        run.add(bytes(100))
        run.spool.commit(0)
    run.spool.commit(0)
    run.spool.close()
    path.write_bytes(path.read_bytes()[:-missing_bytes])
    assert "spool.damaged" in Spooled(tmp_path).logged[0].text


def test_opening_an_existing_spool_uses_no_additional_disk_space(tmp_path: Path) -> None:
    Spooled(tmp_path).spool.close()
    size = (tmp_path / "spool.db").stat().st_size
    run = Spooled(tmp_path)
    assert sum(path.stat().st_size for path in run.folder.iterdir()) == size


@pytest.mark.parametrize(
    ("jump_s", "newest_age_s"), [(100, 100), (-3e7, 0), (3e7, spool_store.MAX_DOWNTIME_S)]
)
@played
async def test_stored_events_keep_their_distances_across_restarts_and_jumps_of_the_clock(
    tmp_path: Path, jump_s: float, newest_age_s: float
) -> None:
    clock = FakeClock()
    run = Spooled(tmp_path / "a", clock)
    run.add(b"1")
    await clock.advance(22)
    run.add(b"2")
    run.spool.commit(0)
    clock = FakeClock(clock.now() + timedelta(seconds=jump_s))
    run = run.after_kill(clock)
    run.add(b"3")
    run.spool.commit(0)
    run = run.after_kill(FakeClock(clock.now() + timedelta(seconds=5)))
    assert [event.read_at for event in run.left] == [-newest_age_s - 27, -newest_age_s - 5, -5]


def test_an_empty_spool_of_the_previous_release_takes_events(tmp_path: Path) -> None:
    run = Spooled(tmp_path / "a")
    run.spool.commit(0, is_forced=True)
    run.spool.close(are_positions_saved=True)
    with closing(sqlite3.connect(tmp_path / "a/spool.db")) as database:
        database.execute("PRAGMA user_version = 1")
    run = Spooled(tmp_path / "a")
    run.add(b"1")
    run.spool.commit(0)
    assert [batch.messages for batch in run.after_kill().left] == [[b"1"]]


def test_the_rest_of_a_partly_confirmed_batch_keeps_its_numbers_after_a_kill(tmp_path: Path) -> None:
    run = Spooled(tmp_path / "a")
    batch = run.add(b"1", b"2", b"3")
    run.spool.commit(0)
    front = batch.pop_front(1)
    front.mark_sent()
    run.spool.commit(run.spool.next_deadline())
    (left,) = run.after_kill().left
    assert (left.messages, left.number) == (
        [b"2", b"3"],
        front.number + 1,
    ) and run.spool.next_deadline() is None


def test_a_read_is_divided_at_the_limits_of_a_batch_and_a_huge_line_is_alone(tmp_path: Path) -> None:
    run = Spooled(tmp_path / "a")
    messages = [b"x"] * (MAX_BATCH_EVENTS + 1) + [bytes(MAX_BATCH_BYTES + 1), b"", b"y"]
    batches = run.spool.add(EventBatch(messages, run, 1))
    assert [len(batch.messages) for batch in batches] == [MAX_BATCH_EVENTS, 1, 1, 2]
    run.spool.commit(0)
    assert [message for batch in run.after_kill().left for message in batch.messages] == messages


def test_events_of_several_logs_join_one_batch_until_the_commit(tmp_path: Path) -> None:
    run = Spooled(tmp_path)
    batch = run.add(b"1")
    assert batch.try_extend(run.add(b"2", b"3")) and batch.messages == [b"1", b"2", b"3"]
    (urgent,) = run.spool.add(EventBatch([b"from the local queue"]))
    assert urgent.is_urgent and not batch.try_extend(urgent)
    batch = run.add(b"4")
    run.spool.commit(0)
    assert not batch.try_extend(run.add(b"5"))


@pytest.mark.parametrize("has_receipts", [False, True])
def test_confirmed_events_are_deleted_at_once_if_the_manager_cannot_recognize_repeats(
    tmp_path: Path, has_receipts: bool
) -> None:
    run = Spooled(tmp_path / "a")
    batch = run.add(b"1", b"2")
    run.spool.commit(0)
    batch.pop_front(1).mark_sent()
    run.spool.commit(0, has_receipts=has_receipts)
    assert [left.messages for left in run.after_kill().left] == [[b"1", b"2"] if has_receipts else [b"2"]]
