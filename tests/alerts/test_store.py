"""Records are written completely, in order, and exactly once."""

from __future__ import annotations

import os
from datetime import date
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from garrison.alerts.rotation import ALERTS_JSON, ALERTS_TEXT, OutputStream, Rotation
from garrison.alerts.store import OutputStreamWriter
from garrison.core.errors import StoreError
from tests.alerts.disks import FragileDisk

DAY = date(2026, 11, 25)
NIGHT = date(2026, 11, 26)
FOLDER = "alerts/2026/Nov"


def store(
    logs: Path, disk: FragileDisk, stream: OutputStream = ALERTS_JSON, rotation: Rotation | None = None
) -> OutputStreamWriter:
    end = b"\n\n" if stream is ALERTS_TEXT else b"\n"
    made = OutputStreamWriter(logs, stream, rotation or Rotation(), disk, record_end=end)
    made.rotate_if_due(DAY, 0)
    return made


def flush(subject: OutputStreamWriter) -> None:
    subject.stage_for_flush()
    subject.flush()


def text(logs: Path, name: str = "alerts.json") -> bytes:
    return (logs / "alerts" / name).read_bytes()


def test_alerts_json_links_to_the_daily_file_and_is_not_world_readable(tmp_path: Path) -> None:
    old = os.umask(0o077)
    try:
        subject = store(tmp_path, FragileDisk())
        flush(subject)
    finally:
        os.umask(old)
    day_file = tmp_path / FOLDER / "ossec-alerts-25.json"
    assert day_file.samefile(tmp_path / "alerts/alerts.json")
    assert day_file.stat().st_mode & 0o777 == 0o640
    assert [path.stat().st_mode & 0o777 for path in day_file.parents[:3]] == [0o750] * 3


def test_the_alert_file_offset_includes_bytes_not_yet_flushed(tmp_path: Path) -> None:
    subject = store(tmp_path, FragileDisk())
    subject.buffer_records(b"12345\n")
    assert (subject.offset, subject.pending_bytes) == (6, 6)
    flush(subject)
    assert (subject.offset, subject.pending_bytes) == (6, 0)
    again = store(tmp_path, FragileDisk())
    assert again.offset == 6


def test_midnight_rotation_relinks_alerts_json_and_deletes_an_empty_daily_file(tmp_path: Path) -> None:
    subject = store(tmp_path, FragileDisk())
    flush(subject)
    subject.rotate_if_due(NIGHT, 60)
    assert subject.offset == 0
    subject.buffer_records(b"new\n")
    flush(subject)
    assert text(tmp_path) == b"new\n"
    assert sorted(path.name for path in (tmp_path / FOLDER).iterdir()) == ["ossec-alerts-26.json"]


def test_records_blocked_by_a_full_disk_over_midnight_go_to_the_file_of_their_day(tmp_path: Path) -> None:
    disk = FragileDisk(free_bytes=0)
    subject = store(tmp_path, disk)
    subject.buffer_records(b"old\n")
    with pytest.raises(StoreError):
        flush(subject)
    subject.rotate_if_due(NIGHT, 60)
    subject.buffer_records(b"new\n")
    with pytest.raises(StoreError):
        flush(subject)
    disk.free_bytes = 100
    flush(subject)
    assert (tmp_path / FOLDER / "ossec-alerts-25.json").read_bytes() == b"old\n"
    assert text(tmp_path) == b"new\n"
    assert subject.is_idle


def test_the_alert_file_is_rotated_at_the_size_limit_or_time_interval(tmp_path: Path) -> None:
    subject = store(tmp_path, FragileDisk(), rotation=Rotation(max_bytes=4, interval_s=7000))
    subject.buffer_records(b"0123456\n")
    subject.rotate_if_due(DAY, 599)
    subject.buffer_records(b"still\n")
    subject.rotate_if_due(DAY, 600)
    subject.buffer_records(b"one\n")
    subject.rotate_if_due(DAY, 7700)
    subject.buffer_records(b"two\n")
    flush(subject)
    parts = [(path.name, path.read_bytes()) for path in sorted((tmp_path / FOLDER).iterdir())]
    assert parts == [
        ("ossec-alerts-25-001.json", b"one\n"),
        ("ossec-alerts-25-002.json", b"two\n"),
        ("ossec-alerts-25.json", b"0123456\nstill\n"),
    ]
    assert text(tmp_path) == b"two\n"
    again = store(tmp_path, FragileDisk(), rotation=Rotation(max_bytes=4))
    again.buffer_records(b"three\n")
    flush(again)
    assert text(tmp_path) == b"three\n"


def test_an_alert_write_interrupted_by_a_full_disk_resumes_at_the_first_unwritten_byte(
    tmp_path: Path,
) -> None:
    disk = FragileDisk()
    subject = store(tmp_path, disk)
    for record in (b"aaaa\n", b"bbbb\n", b"cccc\n"):
        subject.buffer_records(record)
    seen = 0
    for free_bytes, left_bytes in ((12, 3), (0, 3), (1, 2), (0, 2)):
        disk.free_bytes = free_bytes
        with pytest.raises(StoreError, match="No space left"):
            flush(subject)
        assert subject.pending_bytes == left_bytes
        assert len(text(tmp_path)) >= seen, (
            "a file that shrinks is read again as a whole by those who follow it"
        )
        seen = len(text(tmp_path))
    subject.buffer_records(b"dddd\n")
    disk.free_bytes = 1000
    flush(subject)
    assert text(tmp_path) == b"aaaa\nbbbb\ncccc\ndddd\n"


def test_alert_writing_resumes_without_loss_after_the_filesystem_is_remounted(tmp_path: Path) -> None:
    disk = FragileDisk(free_bytes=8)
    subject = store(tmp_path, disk)
    subject.buffer_records(b"12345\n")
    subject.buffer_records(b"67890\n")
    with pytest.raises(StoreError):
        flush(subject)
    disk.free_bytes = 1 << 30
    flush(subject)
    disk.stale = set(range(1000))
    subject.buffer_records(b"next\n")
    with pytest.raises(StoreError):
        flush(subject)
    flush(subject)
    assert text(tmp_path) == b"12345\n67890\nnext\n" and subject.pending_bytes == 0


def test_a_partly_written_record_is_rewritten_in_full_if_its_file_was_deleted(tmp_path: Path) -> None:
    disk = FragileDisk(free_bytes=3)
    subject = store(tmp_path, disk)
    subject.buffer_records(b"aaaa\n")
    with pytest.raises(StoreError):
        flush(subject)
    (tmp_path / FOLDER / "ossec-alerts-25.json").unlink()
    (tmp_path / "alerts/alerts.json").unlink()
    disk.free_bytes = 100
    flush(subject)
    assert text(tmp_path) == b"aaaa\n"
    assert subject.pending_bytes == 0


@pytest.mark.parametrize(("stream", "end"), [(ALERTS_JSON, b"\n"), (ALERTS_TEXT, b"\n\n")])
@pytest.mark.parametrize("cut_bytes", [0, 2, 4])
def test_written_records_of_a_batch_are_not_repeated_after_the_full_file_was_moved(
    tmp_path: Path, stream: OutputStream, end: bytes, cut_bytes: int
) -> None:
    first, rest = b"aaaa" + end, b"bbbb" + end + b"cccc" + end
    disk = FragileDisk(free_bytes=len(first) + cut_bytes)
    subject = store(tmp_path, disk, stream)
    subject.buffer_records(first + rest)
    with pytest.raises(StoreError):
        flush(subject)
    assert subject.count_pending_records() == 2
    (day_file,) = (tmp_path / FOLDER).iterdir()
    day_file.rename(tmp_path / "moved")
    disk.free_bytes = 100
    flush(subject)
    assert (day_file.read_bytes(), subject.pending_bytes) == (rest, 0)


def test_a_failed_open_of_the_alert_file_is_retried_on_the_next_flush(tmp_path: Path) -> None:
    disk = FragileDisk()
    disk.can_open = False
    subject = store(tmp_path, disk)
    subject.buffer_records(b"a\n")
    for _ in range(2):
        with pytest.raises(StoreError):
            flush(subject)
    disk.can_open = True
    flush(subject)
    assert text(tmp_path) == b"a\n"


@pytest.mark.parametrize(
    ("stream", "cut", "mended"),
    [
        (ALERTS_JSON, b'{"a":1}\n{"b":', b'{"a":1}\n{"b":\n'),
        (ALERTS_JSON, b'{"a":1}\n', b'{"a":1}\n'),
        (ALERTS_TEXT, b"** Alert 1\nx", b"** Alert 1\nx\n\n"),
        (ALERTS_TEXT, b"** Alert 1\nx\n", b"** Alert 1\nx\n\n"),
        (ALERTS_TEXT, b"** Alert 1\nx\n\n", b"** Alert 1\nx\n\n"),
    ],
)
def test_a_record_truncated_by_a_kill_is_terminated_before_new_records_are_appended(
    tmp_path: Path, stream: OutputStream, cut: bytes, mended: bytes
) -> None:
    folder = tmp_path / FOLDER
    folder.mkdir(parents=True)
    (folder / f"ossec-alerts-25{stream.suffix}").write_bytes(cut)
    subject = store(tmp_path, FragileDisk(), stream)
    assert subject.offset == len(mended)
    subject.buffer_records(b"next\n")
    flush(subject)
    assert text(tmp_path, stream.link) == mended + b"next\n"


def test_a_deleted_daily_alert_file_and_its_link_are_recreated_on_the_next_flush(tmp_path: Path) -> None:
    subject = store(tmp_path, FragileDisk())
    subject.buffer_records(b"gone\n")
    flush(subject)
    (tmp_path / FOLDER / "ossec-alerts-25.json").unlink()
    (tmp_path / "alerts/alerts.json").unlink()
    subject.buffer_records(b"here\n")
    flush(subject)
    assert text(tmp_path) == b"here\n"


def test_20000_buffered_alert_records_are_flushed_in_two_disk_writes(tmp_path: Path) -> None:
    disk = FragileDisk()
    subject = store(tmp_path, disk)
    for _ in range(20_000):
        subject.buffer_records(b"x" * 99 + b"\n")
    flush(subject)
    assert disk.writes == 2  # 2 MB in pieces of at most 1 MiB
    assert len(text(tmp_path)) == 2_000_000


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture], deadline=None, max_examples=60)
@given(
    steps=st.lists(
        st.tuples(st.sampled_from(["accept", "flush", "fill", "free", "day"]), st.integers(0, 40)),
        max_size=40,
    ),
    max_bytes=st.integers(1, 30),
)
def test_every_alert_record_is_written_once_and_in_order_despite_random_disk_failures(
    tmp_path_factory: pytest.TempPathFactory, steps: list[tuple[str, int]], max_bytes: int
) -> None:
    logs = tmp_path_factory.mktemp("logs")
    disk = FragileDisk(max_bytes=max_bytes)
    subject = store(logs, disk)
    expected = b""
    day = 25
    for count, (step, size) in enumerate(steps):
        if step == "accept":
            record = b"%d:" % count + b"x" * size + b"\n"
            expected += record
            subject.buffer_records(record)
        elif step == "fill":
            disk.free_bytes = size
        elif step == "free":
            disk.free_bytes = 1 << 30
        elif step == "day" and day < 30:
            day += 1
            subject.rotate_if_due(date(2026, 11, day), count)
        else:
            try:
                flush(subject)
            except StoreError:
                assert disk.free_bytes == 0
    disk.free_bytes = 1 << 30
    flush(subject)
    files = sorted(logs.glob("alerts/2026/*/*.json"))
    assert b"".join(path.read_bytes() for path in files) == expected
    assert subject.pending_bytes == 0
    subject.close()
