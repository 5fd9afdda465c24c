"""The agent's spool after a kill, on a full disk, and with a damaged file."""

from __future__ import annotations

import shutil
import sqlite3
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import pytest

from garrison.agent.connection import spool_store
from garrison.agent.connection.outgoing import QueuedEvent
from garrison.agent.connection.spool_store import AgentSpool, SourceProgress
from garrison.agent.sources.tail import make_read_position
from garrison.core.entropy import SystemEntropy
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

    def add(self, message: bytes) -> QueuedEvent:
        return self.spool.add(QueuedEvent(message, self, self.offset + 1))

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
    assert [(each.message, each.number) for each in later.left] == [
        (b"2", second.number),
        (b"3", third.number),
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


def test_the_previous_release_can_add_and_delete_events_in_the_spool(tmp_path: Path) -> None:
    run = Spooled(tmp_path / "a")
    run.add(b"1")
    run.spool.commit(0)
    run.spool.close()
    with closing(sqlite3.connect(tmp_path / "a/spool.db")) as database, database:
        database.execute("DELETE FROM events WHERE row = 1")
        database.execute("INSERT INTO events VALUES (?, ?, ?)", (1, b"0" * 16, b"2"))
    assert [(event.message, event.read_at) for event in Spooled(tmp_path / "a").left] == [(b"2", None)]
