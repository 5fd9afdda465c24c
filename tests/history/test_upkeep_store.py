"""The limits of the history, and the rounds of a node."""

from __future__ import annotations

import asyncio
import fcntl
import logging
import os
import threading
from datetime import UTC, datetime
from pathlib import Path

import pytest

from garrison.config.model import HistoryConfig, RetentionConfig
from garrison.core.clock import SystemClock
from garrison.core.tasks import Stop, start_task
from garrison.history.columns import STORED_COLUMNS
from garrison.history.folder_store import EXPORT_PREFIX, ROOT, SegmentFolder, ensure_history_root, file_lock
from garrison.history.keeper import HistoryKeeper
from garrison.history.reader import HistoryReader
from garrison.history.retention import StoredFile, find_expired_files
from garrison.history.sealer import THREAD_NAME, Sealer
from garrison.history.segments import DAY_MS, GONE, Kind
from garrison.history.source_logs import STREAMS, list_log_paths
from garrison.history.upkeep_store import delete_obsolete_files, scan_local_history_folders
from tests.history.search.written import NOON, alert
from tests.history.written import arrived, seal_all, spool, times_of, write_alerts
from tests.support.clock import FakeClock
from tests.support.wait import until

NOW_MS = int(NOON * 1000)


def stored(kind: Kind, days: int) -> StoredFile:
    return StoredFile(NOW_MS - days * DAY_MS, NOW_MS - days * DAY_MS, kind, 100, 1, Path())


def test_age_size_and_disk_limits_each_expire_the_oldest_files() -> None:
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
def test_no_history_file_expires_when_the_clock_jumps_forward_by_a_year(days: int) -> None:
    files = [stored("events", age) for age in (0, 10, 29, -days)]
    assert not find_expired_files(files, HistoryConfig(), NOW_MS + days * DAY_MS + 1000, 1 << 40)


def test_expired_alerts_are_deleted_with_a_log_line_and_not_written_to_parquet_again(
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


def test_the_active_event_spool_is_converted_to_parquet_after_the_interval_but_never_deleted(
    tmp_path: Path,
) -> None:
    spool(tmp_path, [arrived(alert(NOON))])
    [(_, path)] = list_log_paths(tmp_path, "events")
    (tmp_path / "history/spool/events.json").hardlink_to(path)
    assert [
        len(scan_local_history_folders(tmp_path, NOW_MS + ms)[1].find_files_to_seal(60))
        for ms in (59_000, 60_000, -DAY_MS)
    ] == [
        0,
        1,
        1,
    ]
    seal_all(tmp_path)
    delete_obsolete_files(tmp_path, HistoryConfig(), NOW_MS + DAY_MS)
    assert path.exists()


def test_maintenance_replaces_a_closed_event_spool_with_parquet_and_reports_a_corrupt_file(
    tmp_path: Path,
) -> None:
    at = int(SystemClock().now().timestamp()) - 600
    spool(tmp_path, [arrived(alert(at))])
    [(_, path)] = list_log_paths(tmp_path, "events")
    os.utime(path, (at, at))
    keeper = HistoryKeeper(tmp_path, HistoryConfig(), SystemClock())
    asyncio.run(keeper.run_maintenance())
    assert (keeper.problems, keeper.since) == ([], {"alerts": 0, "events": at})
    assert not path.exists() and times_of(tmp_path, "events") == [at]
    [sealed] = tmp_path.rglob("*.parquet")
    sealed.write_bytes(sealed.read_bytes().replace(b"hello", b"jello"))
    asyncio.run(keeper.run_maintenance())
    named = tmp_path / keeper.problems[0].partition(" or delete logs/")[2]
    assert named.name == f"{sealed.stem}.damaged"
    named.unlink()
    asyncio.run(keeper.run_maintenance())
    assert keeper.problems == []


def test_an_open_history_reader_protects_only_preexisting_spool_files_from_deletion(tmp_path: Path) -> None:
    spool(tmp_path, [arrived(alert(NOON - 86400))])
    known = list_log_paths(tmp_path, "events")
    with HistoryReader(tmp_path, "events", 0, NOON) as reader:
        spool(tmp_path, [arrived(alert(NOON))])
        seal_all(tmp_path)
        delete_obsolete_files(tmp_path, HistoryConfig(), NOW_MS)
        assert (list_log_paths(tmp_path, "events"), reader.count_records(), reader.read_errors) == (
            known,
            1,
            [],
        )


def with_every_kind_of_file(logs: Path) -> SegmentFolder:
    """Return a folder with one readable segment, a damaged one and the mark of a deleted one."""
    for day in range(3):
        write_alerts(logs, NOON - day * 86400)
    seal_all(logs)
    folder = SegmentFolder(logs, "alerts")
    deleted, damaged, _ = sorted(folder.list_segments())
    folder.set_segment_state(deleted, GONE)
    folder.get_segment_path(damaged).write_bytes(b"damaged")
    assert not folder.verify_checksum(damaged)
    return folder


def test_segment_folder_contains_only_parquet_files_even_after_an_upgrade(tmp_path: Path) -> None:
    def suffixes(top: Path) -> list[str]:
        return sorted(path.suffix for path in top.glob("*/*"))

    folder = with_every_kind_of_file(tmp_path)
    segments = sorted(folder.list_segments())
    assert (suffixes(folder.path), suffixes(folder.sidecar_path)) == (
        [".parquet"],
        [".damaged", ".gone", ".sums", ".words"],
    )
    for note in [path for path in folder.sidecar_path.glob("*/*") if path.suffix != ".sums"]:
        note.rename(folder.path / note.relative_to(folder.sidecar_path))  # the places of version 0.3.0
    assert sorted(folder.list_segments()) == segments and folder.read_word_index(segments[-1])
    delete_obsolete_files(tmp_path, HistoryConfig(), round(NOON * 1000))
    assert suffixes(folder.path) == [".parquet"]
    assert sorted(folder.list_segments()) == segments and folder.read_word_index(segments[-1])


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
def test_history_file_expires_only_when_its_newest_record_has_expired(
    ages: list[tuple[float, float]], deleted: list[int]
) -> None:
    files = [spanning(*each) for each in ages]
    assert list(find_expired_files(files, HistoryConfig(), NOW_MS, 1 << 40)) == [
        files[number] for number in deleted
    ]


@pytest.mark.parametrize(("alerts", "events", "kept"), [(1, 12, (1, 9)), (12, 1, (9, 1)), (8, 8, (5, 5))])
def test_alerts_and_events_each_get_half_the_disk_quota_plus_any_unused_share(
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


def test_segment_is_deleted_after_its_last_alert_expires_and_the_time_range_is_logged(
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


def test_a_converted_spool_file_is_kept_while_it_is_recent_or_its_parquet_segment_is_corrupt(
    tmp_path: Path,
) -> None:
    for at in (NOON - 1, NOON):
        path = old_spool(tmp_path, at)
        newest = seal_all(tmp_path)[0]
    delete_obsolete_files(tmp_path, HistoryConfig(), NOW_MS + 1000)
    assert path.exists()
    SegmentFolder(tmp_path, "events").get_segment_path(newest).write_bytes(b"damaged")
    delete_obsolete_files(tmp_path, HistoryConfig(), NOW_MS + DAY_MS)
    assert path.exists()


def test_retention_deletes_expired_events_but_not_alerts_before_their_conversion_to_parquet(
    tmp_path: Path,
) -> None:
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


def test_the_tombstone_of_a_deleted_parquet_file_is_removed_once_its_source_log_is_gone(
    tmp_path: Path,
) -> None:
    path, folder = write_alerts(tmp_path, NOON), SegmentFolder(tmp_path, "alerts")
    folder.set_segment_state(*seal_all(tmp_path), GONE)
    path.unlink()
    delete_obsolete_files(tmp_path, HistoryConfig(), NOW_MS)
    assert folder.list_segments() == []


def test_a_problem_clears_within_a_minute_of_its_repair(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock, stop = FakeClock(datetime.fromtimestamp(NOON, UTC)), Stop()
    keeper = HistoryKeeper(tmp_path, HistoryConfig(), clock)

    def fail(*arguments: object) -> None:
        raise OSError("No space left on device")

    async def scenario() -> None:
        with monkeypatch.context() as patch:
            patch.setattr("garrison.history.keeper.delete_obsolete_files", fail)
            running = start_task(keeper.run(stop), name="keeper")
            await until(lambda: bool(clock._sleepers))
        assert "No space left" in keeper.problems[0]
        await clock.advance(60)
        await until(lambda: bool(clock._sleepers))
        assert keeper.problems == []
        stop.set()
        await running

    asyncio.run(scenario())


def test_a_node_seals_in_a_thread_of_low_priority_and_merges_in_a_child(tmp_path: Path) -> None:
    keeper = HistoryKeeper(tmp_path, HistoryConfig(), FakeClock(datetime.fromtimestamp(NOON + 86_400, UTC)))
    for at in (NOON, NOON + 1):
        write_alerts(tmp_path, at)
        asyncio.run(keeper.run_maintenance())
    assert [segment.records for segment in SegmentFolder(tmp_path, "alerts").list_segments()] == [2]
    assert keeper.problems == []
    [core] = [
        task for task in Path("/proc/self/task").iterdir() if read_thread_name(task) == f"{THREAD_NAME}-core"
    ]
    assert os.getpriority(os.PRIO_PROCESS, int(core.name)) == min(19, os.nice(0) + 15)


def read_thread_name(task: Path) -> str:
    try:
        return (task / "comm").read_text().strip()
    except OSError:  # the thread has just ended
        return ""


def test_a_canceled_round_ends_although_another_process_keeps_the_write_lock(tmp_path: Path) -> None:
    path = write_alerts(tmp_path, NOON)
    (tmp_path / STREAMS["alerts"].link_path).hardlink_to(path)
    sealer, known = Sealer(tmp_path), set(threading.enumerate())

    async def scenario() -> None:
        with file_lock(ensure_history_root(tmp_path), fcntl.LOCK_EX):
            waiting = start_task(sealer.run_round(NOW_MS + DAY_MS, 1), name="round")
            await until(
                lambda: any(one.name.startswith(THREAD_NAME) for one in set(threading.enumerate()) - known)
            )
            waiting.cancel()
            assert await sealer.run_round(NOW_MS, 3600) == []  # nothing is due, but it needs the same thread
        assert SegmentFolder(tmp_path, "alerts").list_segments() == []
        assert await sealer.run_round(NOW_MS + DAY_MS, 1) == []

    asyncio.run(scenario())
    assert [segment.records for segment in SegmentFolder(tmp_path, "alerts").list_segments()] == [1]


def test_a_fault_of_the_sealing_is_a_problem_and_does_not_end_the_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_alerts(tmp_path, NOON)
    keeper = HistoryKeeper(tmp_path, HistoryConfig(), FakeClock(datetime.fromtimestamp(NOON + 86_400, UTC)))
    with monkeypatch.context() as patch:
        patch.setitem(STORED_COLUMNS, "alerts", [])
        asyncio.run(keeper.run_maintenance())
    assert "a fault of the core" in keeper.problems[0]
    asyncio.run(keeper.run_maintenance())
    assert (keeper.problems, len(SegmentFolder(tmp_path, "alerts").list_segments())) == ([], 1)
