"""The limits of the history, and the rounds of a node."""

from __future__ import annotations

import asyncio
import logging
import os
from pathlib import Path

import pytest

from garrison.config.model import HistoryConfig, RetentionConfig
from garrison.core.clock import SystemClock
from garrison.history.folder_store import EXPORT_PREFIX, ROOT, SegmentFolder
from garrison.history.keeper import HistoryKeeper
from garrison.history.reader import HistoryReader
from garrison.history.retention import StoredFile, find_expired_files
from garrison.history.segments import DAY_MS, GONE, Kind
from garrison.history.source_logs import list_log_paths
from garrison.history.upkeep_store import delete_obsolete_files, survey_local_folders
from tests.history.search.written import NOON, alert
from tests.history.written import arrived, seal_all, spool, times_of, write_alerts

NOW_MS = int(NOON * 1000)


def stored(kind: Kind, days: int) -> StoredFile:
    return StoredFile(NOW_MS - days * DAY_MS, NOW_MS - days * DAY_MS, kind, 100, 1, Path())


def test_each_limit_deletes_the_oldest_files() -> None:
    files = [stored("events", days) for days in (1, 2, 20, 31)] + [
        stored("alerts", days) for days in (1, 25, 40)
    ]
    config = HistoryConfig(alerts=RetentionConfig(max_age_s=365 * 86400, max_bytes=200))
    assert find_expired_files(files, config, NOW_MS, 2000) == {
        stored("events", 31): "<events><max_age>",
        stored("alerts", 40): "<alerts><max_size>",
        stored("events", 20): "<max_disk_percent>",
    }


@pytest.mark.parametrize("days", [365, -365])
def test_a_clock_that_jumps_by_a_year_deletes_nothing(days: int) -> None:
    files = [stored("events", age) for age in (0, 10, 29, -days)]
    assert not find_expired_files(files, HistoryConfig(), NOW_MS + days * DAY_MS + 1000, 1 << 40)


def test_deleted_alerts_are_logged_and_not_sealed_again(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    old = write_alerts(tmp_path, NOON - 3 * 86400)
    write_alerts(tmp_path, NOON)
    seal_all(tmp_path)
    config = HistoryConfig(alerts=RetentionConfig(max_age_s=86400))
    with caplog.at_level(logging.INFO):
        delete_obsolete_files(tmp_path, config, NOW_MS)
        delete_obsolete_files(tmp_path, config, NOW_MS)
    [line] = caplog.messages
    assert "alerts from 2026-11-22T12:00:00Z" in line and "<history><alerts><max_age>" in line
    assert old.exists() and not seal_all(tmp_path) and times_of(tmp_path) == [NOON]


def test_the_open_spool_waits_for_its_time_and_is_never_deleted(tmp_path: Path) -> None:
    spool(tmp_path, [arrived(alert(NOON))])
    [(_, path)] = list_log_paths(tmp_path, "events")
    (tmp_path / "history/spool/events.json").hardlink_to(path)
    assert [
        len(survey_local_folders(tmp_path, NOW_MS + ms)[1].due(60)) for ms in (59_000, 60_000, -DAY_MS)
    ] == [
        0,
        1,
        1,
    ]
    seal_all(tmp_path)
    delete_obsolete_files(tmp_path, HistoryConfig(), NOW_MS + DAY_MS)
    assert path.exists()


def test_upkeep_seals_and_deletes_a_closed_spool_and_detects_corruption(tmp_path: Path) -> None:
    at = int(SystemClock().now().timestamp()) - 600
    spool(tmp_path, [arrived(alert(at))])
    [(_, path)] = list_log_paths(tmp_path, "events")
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
    known = list_log_paths(tmp_path, "events")
    with HistoryReader(tmp_path, "events", 0, NOON) as reader:
        spool(tmp_path, [arrived(alert(NOON))])
        seal_all(tmp_path)
        delete_obsolete_files(tmp_path, HistoryConfig(), NOW_MS)
        assert (list_log_paths(tmp_path, "events"), reader.count(), reader.faults) == (known, 1, [])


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
    delete_obsolete_files(tmp_path, HistoryConfig(), round(NOON * 1000))
    assert suffixes(folder.path) == [".parquet"]
    assert sorted(folder.segments()) == segments and folder.words(segments[-1])


def spanning(first_days: float, last_days: float) -> StoredFile:
    return stored("events", 0)._replace(
        first_ms=NOW_MS - int(first_days * DAY_MS), last_ms=NOW_MS - int(last_days * DAY_MS)
    )


@pytest.mark.parametrize(
    ("ages", "deleted"),
    [
        ([(31, 29), (15, 15)], []),
        ([(31, 30), (15, 15)], []),
        ([(32, 30.1), (15, 15)], [0]),
        ([(45, 44), (40, 1)], []),  # a pause of 43 days is no age
        ([(60, 60), (45, 45), (5, 5)], []),
        ([(71, 71), (45, 45), (5, 5)], [0]),
        ([(31, 31), (1, 1)], [0]),
        ([(33, 33), (35, 10)], [0]),
    ],
)
def test_a_file_expires_with_its_newest_record(ages: list[tuple[float, float]], deleted: list[int]) -> None:
    files = [spanning(*each) for each in ages]
    assert list(find_expired_files(files, HistoryConfig(), NOW_MS, 1 << 40)) == [
        files[number] for number in deleted
    ]


@pytest.mark.parametrize(("alerts", "events", "kept"), [(1, 12, (1, 9)), (12, 1, (9, 1)), (8, 8, (5, 5))])
def test_each_kind_gets_half_of_the_disk_and_all_that_the_other_leaves(
    alerts: int, events: int, kept: tuple[int, int]
) -> None:
    files = [stored("alerts", day) for day in range(alerts)] + [
        stored("events", day) for day in range(events)
    ]
    gone = find_expired_files(files, HistoryConfig(max_disk_percent=50), NOW_MS, 2000)
    assert (
        tuple(sum(each.kind == kind and each not in gone for each in files) for kind in ("alerts", "events"))
        == kept
    )


def test_a_segment_stays_until_its_last_alert_expires_and_the_log_names_the_span(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    for days in (3, 2, 1):
        write_alerts(tmp_path, NOON - days * 86400 - 60, NOON - days * 86400 + 60)
    seal_all(tmp_path)
    with caplog.at_level(logging.INFO):
        delete_obsolete_files(tmp_path, HistoryConfig(alerts=RetentionConfig(max_age_s=86400)), NOW_MS)
    assert times_of(tmp_path) == [NOON - 86460, NOON - 86340]
    assert "from 2026-11-22T11:59:00Z to 2026-11-23T12:01:00Z" in caplog.text


def old_spool(logs: Path, at: float) -> Path:
    spool(logs, [arrived(alert(at))])
    path = list_log_paths(logs, "events")[-1][1]
    os.utime(path, (at, at))
    return path


def test_a_sealed_spool_file_stays_while_it_is_fresh_or_one_segment_is_damaged(tmp_path: Path) -> None:
    for at in (NOON - 1, NOON):
        path = old_spool(tmp_path, at)
        newest = seal_all(tmp_path)[0]
    delete_obsolete_files(tmp_path, HistoryConfig(), NOW_MS + 1000)
    assert path.exists()
    SegmentFolder(tmp_path, "events").file_of(newest).write_bytes(b"damaged")
    delete_obsolete_files(tmp_path, HistoryConfig(), NOW_MS + DAY_MS)
    assert path.exists()


def test_unsealed_events_expire_but_unsealed_alerts_do_not(tmp_path: Path) -> None:
    events, alerts = old_spool(tmp_path, NOON - 2 * 86400), write_alerts(tmp_path, NOON - 2 * 86400)
    os.utime(alerts, (NOON - 2 * 86400,) * 2)
    limit = RetentionConfig(max_age_s=86400)
    delete_obsolete_files(tmp_path, HistoryConfig(alerts=limit, events=limit), NOW_MS)
    assert (events.exists(), alerts.exists()) == (False, True)


def test_the_folder_of_an_export_is_deleted_after_a_day(tmp_path: Path) -> None:
    folders = {hours: tmp_path / ROOT / f"{EXPORT_PREFIX}{hours}" for hours in (23, 25)}
    for hours, folder in folders.items():
        folder.mkdir(parents=True)
        os.utime(folder, (NOON - hours * 3600,) * 2)
    delete_obsolete_files(tmp_path, HistoryConfig(), NOW_MS)
    assert [folder.exists() for folder in folders.values()] == [True, False]


def test_the_marker_of_a_deleted_segment_is_removed_with_its_log_file(tmp_path: Path) -> None:
    path, folder = write_alerts(tmp_path, NOON), SegmentFolder(tmp_path, "alerts")
    folder.mark(*seal_all(tmp_path), GONE)
    path.unlink()
    delete_obsolete_files(tmp_path, HistoryConfig(), NOW_MS)
    assert folder.segments() == []
