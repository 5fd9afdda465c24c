"""The limits of the history, and the rounds of a node."""

from __future__ import annotations

import asyncio
import logging
import os
from pathlib import Path

import pytest

from garrison.config.model import HistoryConfig, RetentionConfig
from garrison.ground.clock import SystemClock
from garrison.history.folder_store import SegmentFolder
from garrison.history.keeper_serve import HistoryKeeper
from garrison.history.logs_load import log_paths
from garrison.history.reader_load import HistoryReader
from garrison.history.retention import StoredFile, expired
from garrison.history.segments import DAY_MS, GONE, Kind
from garrison.history.upkeep_store import own_surveys, tidy
from tests.history.written import arrived, seal_all, spool, times_of, write_alerts
from tests.search.written import NOON, alert

NOW_MS = int(NOON * 1000)


def stored(kind: Kind, days: int) -> StoredFile:
    return StoredFile(NOW_MS - days * DAY_MS, NOW_MS - days * DAY_MS, kind, 100, 1, Path())


def test_each_limit_deletes_the_oldest_files() -> None:
    files = [stored("events", days) for days in (1, 2, 20, 31)] + [
        stored("alerts", days) for days in (1, 25, 40)
    ]
    config = HistoryConfig(alerts=RetentionConfig(max_age_s=365 * 86400, max_bytes=200))
    assert expired(files, config, NOW_MS, 2000) == {
        stored("events", 31): "<events><max_age>",
        stored("alerts", 40): "<alerts><max_size>",
        stored("events", 20): "<max_disk_percent>",
    }


@pytest.mark.parametrize("days", [365, -365])
def test_a_clock_that_jumps_by_a_year_deletes_nothing(days: int) -> None:
    files = [stored("events", age) for age in (0, 10, 29, -days)]
    assert not expired(files, HistoryConfig(), NOW_MS + days * DAY_MS + 1000, 1 << 40)


def test_deleted_alerts_are_logged_and_not_sealed_again(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    old = write_alerts(tmp_path, NOON - 3 * 86400)
    write_alerts(tmp_path, NOON)
    seal_all(tmp_path)
    config = HistoryConfig(alerts=RetentionConfig(max_age_s=86400))
    with caplog.at_level(logging.INFO):
        tidy(tmp_path, config, NOW_MS)
        tidy(tmp_path, config, NOW_MS)
    [line] = caplog.messages
    assert "alerts from 2026-11-22T12:00:00Z" in line and "<history><alerts><max_age>" in line
    assert old.exists() and not seal_all(tmp_path) and times_of(tmp_path) == [NOON]


def test_the_open_spool_waits_for_its_time_and_is_never_deleted(tmp_path: Path) -> None:
    spool(tmp_path, [arrived(alert(NOON))])
    [(_, path)] = log_paths(tmp_path, "events")
    (tmp_path / "history/spool/events.json").hardlink_to(path)
    assert [len(own_surveys(tmp_path, NOW_MS + ms)[1].due(60)) for ms in (59_000, 60_000, -DAY_MS)] == [
        0,
        1,
        1,
    ]
    seal_all(tmp_path)
    tidy(tmp_path, HistoryConfig(), NOW_MS + DAY_MS)
    assert path.exists()


def test_a_round_seals_a_closed_spool_deletes_it_and_finds_a_changed_byte(tmp_path: Path) -> None:
    at = int(SystemClock().now().timestamp()) - 600
    spool(tmp_path, [arrived(alert(at))])
    [(_, path)] = log_paths(tmp_path, "events")
    os.utime(path, (at, at))
    keeper = HistoryKeeper(tmp_path, HistoryConfig(), SystemClock())
    asyncio.run(keeper.round())
    assert (keeper.problems, keeper.since) == ([], {"alerts": 0, "events": at})
    assert not path.exists() and times_of(tmp_path, "events") == [at]
    [sealed] = tmp_path.rglob("*.parquet")
    sealed.write_bytes(sealed.read_bytes().replace(b"hello", b"jello"))
    asyncio.run(keeper.round())
    assert f"{sealed.stem}.damaged" in keeper.problems[0]


def test_a_long_reader_keeps_only_the_spool_files_that_it_knows(tmp_path: Path) -> None:
    spool(tmp_path, [arrived(alert(NOON - 86400))])
    known = log_paths(tmp_path, "events")
    with HistoryReader(tmp_path, "events", 0, NOON) as reader:
        spool(tmp_path, [arrived(alert(NOON))])
        seal_all(tmp_path)
        tidy(tmp_path, HistoryConfig(), NOW_MS)
        assert (log_paths(tmp_path, "events"), reader.count(), reader.faults) == (known, 1, [])


def with_every_kind_of_file(logs: Path) -> SegmentFolder:
    """Return a folder with one readable segment, a damaged one and the mark of a deleted one."""
    for day in range(3):
        write_alerts(logs, NOON - day * 86400)
    seal_all(logs)
    folder = SegmentFolder(logs, "alerts")
    deleted, damaged, _ = sorted(folder.segments())
    folder.mark(deleted, GONE)
    folder.file_of(damaged).write_bytes(b"damaged")
    assert not folder.verify(damaged)
    return folder


def test_only_parquet_files_lie_among_the_segments_also_after_an_upgrade(tmp_path: Path) -> None:
    def suffixes(top: Path) -> list[str]:
        return sorted(path.suffix for path in top.glob("*/*"))

    folder = with_every_kind_of_file(tmp_path)
    segments = sorted(folder.segments())
    assert (suffixes(folder.path), suffixes(folder.notes)) == ([".parquet"], [".damaged", ".gone", ".words"])
    for note in list(folder.notes.glob("*/*")):
        note.rename(folder.path / note.relative_to(folder.notes))  # the places of version 0.3.0
    assert sorted(folder.segments()) == segments and folder.words(segments[-1])
    tidy(tmp_path, HistoryConfig(), round(NOON * 1000))
    assert suffixes(folder.path) == [".parquet"]
    assert sorted(folder.segments()) == segments and folder.words(segments[-1])
