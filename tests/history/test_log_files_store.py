"""Old log files go, but only after the history and the outputs have them."""

from __future__ import annotations

import asyncio
import gzip
import json
from datetime import date, datetime, timedelta
from pathlib import Path

from garrison.alerts.rotation import ALERTS_JSON, ALERTS_TEXT, ARCHIVES_JSON, DayFile, OutputStream
from garrison.config.home import Home
from garrison.config.model import HistoryConfig
from garrison.config.parse import parse_manager_config
from garrison.history.folder_store import SegmentFolder
from garrison.history.log_files_store import delete_old_log_files
from garrison.history.sealer import seal_due_files
from garrison.outputs.service import OutputSet
from tests.history.written import seal_all, write_alerts
from tests.support.clock import FakeClock, SeededEntropy

TODAY = date(2026, 3, 20)
NOW_MS = int(datetime(2026, 3, 20, 12).timestamp() * 1000)


def history_of(text: str) -> HistoryConfig:
    return parse_manager_config(f"<ossec_config><history>{text}</history></ossec_config>").config.history


def write(logs: Path, stream: OutputStream, days_ago: int, size_bytes: int = 0) -> Path:
    day = TODAY - timedelta(days=days_ago)
    path = logs / f"{DayFile(stream=stream, day=day).path}.gz"
    path.parent.mkdir(parents=True, exist_ok=True)
    alert = {"timestamp": f"{day}T12:00:00.000+0000", "rule": {"id": "1", "level": 3}, "id": f"{days_ago}.0"}
    path.write_bytes(
        gzip.compress(json.dumps(alert, separators=(",", ":")).encode() + b"\n") + bytes(size_bytes)
    )
    return path


def test_expired_alert_file_is_deleted_only_after_history_and_outputs_have_read_it(tmp_path: Path) -> None:
    config = history_of("<alert_files><max_age>5d</max_age></alert_files>")
    old, text, young = (
        write(tmp_path, ALERTS_JSON, 6),
        write(tmp_path, ALERTS_TEXT, 6),
        write(tmp_path, ALERTS_JSON, 5),
    )
    archive = write(tmp_path, ARCHIVES_JSON, 6)
    assert delete_old_log_files(tmp_path, config, {}, NOW_MS) == ["the history"]
    assert list(seal_due_files(tmp_path, NOW_MS, 1)) == []
    assert delete_old_log_files(tmp_path, config, {old.with_suffix(""): "siem"}, NOW_MS) == [
        "the output 'siem'"
    ]
    assert old.exists() and text.exists()
    assert delete_old_log_files(tmp_path, config, {}, NOW_MS) == []
    assert [path.exists() for path in (old, text, young, archive)] == [False, False, True, True]


def test_expired_alert_file_is_not_deleted_while_its_parquet_segment_is_damaged(tmp_path: Path) -> None:
    old = write(tmp_path, ALERTS_JSON, 6)
    assert list(seal_due_files(tmp_path, NOW_MS, 1)) == []
    (segment,) = tmp_path.rglob("*.parquet")
    segment.write_bytes(bytes(segment.stat().st_size))
    config = history_of("<alert_files><max_age>1d</max_age></alert_files>")
    assert delete_old_log_files(tmp_path, config, {}, NOW_MS) == ["the history"] and old.exists()


def test_log_file_retention_defaults_to_the_max_age_of_the_alert_history(tmp_path: Path) -> None:
    delete_old_log_files(tmp_path, HistoryConfig(), {}, NOW_MS - 500 * 86_400_000)
    files = [write(tmp_path, ARCHIVES_JSON, days_ago) for days_ago in range(0, 400, 20)]
    delete_old_log_files(tmp_path, HistoryConfig(), {}, NOW_MS + 3650 * 86_400_000)
    assert all(path.exists() for path in files[:19]), "a clock that jumps makes nothing older"
    delete_old_log_files(tmp_path, HistoryConfig(), {}, NOW_MS)
    assert [path.exists() for path in files] == [True] * 19 + [False]
    delete_old_log_files(tmp_path, history_of("<alerts><max_age>30d</max_age></alerts>"), {}, NOW_MS)
    assert [path for path in files if path.exists()] == files[:2]


def test_a_size_limit_deletes_the_oldest_days_and_never_today(tmp_path: Path) -> None:
    files = [write(tmp_path, ARCHIVES_JSON, days_ago, 900_000) for days_ago in range(4)]
    delete_old_log_files(
        tmp_path, history_of("<archive_files><max_size>2M</max_size></archive_files>"), {}, NOW_MS
    )
    assert [path.exists() for path in files] == [True, True, False, False]
    write(tmp_path, ARCHIVES_JSON, 0, 3_000_000)
    delete_old_log_files(
        tmp_path, history_of("<archive_files><max_size>2M</max_size></archive_files>"), {}, NOW_MS
    )
    assert [path for path in files if path.exists()] == files[:1]


def test_outputs_list_the_alert_files_that_they_have_not_delivered_yet(tmp_path: Path) -> None:
    def output(name: str, more: str) -> str:
        return f"<output><type>webhook</type><output_name>{name}</output_name><hook_url>http://127.0.0.1:1/</hook_url>{more}</output>"

    async def undelivered(text: str) -> dict[Path, str]:
        outputs = OutputSet(Home(tmp_path), "m1", "host", FakeClock(), SeededEntropy())
        await outputs.apply_config(
            parse_manager_config(f"<ossec_config>{text}</ossec_config>").config.outputs
        )
        names = outputs.find_undelivered_files()
        await outputs.apply_config(())
        return names

    old = write(tmp_path / "logs", ALERTS_JSON, 4000)
    assert asyncio.run(undelivered(output("new", ""))) == {}
    assert asyncio.run(undelivered(output("all", "<start_at>beginning</start_at>"))) == {
        old.with_suffix(""): "all"
    }


def test_size_limit_deletes_yesterdays_log_file_only_after_it_is_compressed(tmp_path: Path) -> None:
    config, compressed = (
        history_of("<archive_files><max_size>1M</max_size></archive_files>"),
        write(tmp_path, ARCHIVES_JSON, 1, 2 << 20),
    )
    plain = compressed.rename(compressed.with_suffix(""))
    delete_old_log_files(tmp_path, config, {}, NOW_MS)
    plain.rename(compressed)
    delete_old_log_files(tmp_path, config, {}, NOW_MS)
    assert not compressed.exists()


def test_expired_alert_file_is_not_deleted_while_one_of_several_segments_is_damaged(tmp_path: Path) -> None:
    at = NOW_MS / 1000 - 6 * 86400
    for second in (0, 1):
        old = write_alerts(tmp_path, at + second)
        (segment,) = seal_all(tmp_path)
    SegmentFolder(tmp_path, "alerts").get_segment_path(segment).write_bytes(b"damaged")
    config = history_of("<alert_files><max_age>1d</max_age></alert_files>")
    assert delete_old_log_files(tmp_path, config, {}, NOW_MS) == ["the history"] and old.exists()


def test_log_files_that_predate_an_upgrade_are_deleted_only_if_file_retention_is_configured(
    tmp_path: Path,
) -> None:
    short = "<alerts><max_age>2d</max_age></alerts>"
    files = [write(tmp_path, stream, 9) for stream in (ALERTS_JSON, ALERTS_TEXT, ARCHIVES_JSON)]
    assert list(seal_due_files(tmp_path, NOW_MS, 1)) == []
    assert delete_old_log_files(tmp_path, history_of(short), {}, NOW_MS) == []
    files.append(write(tmp_path, ALERTS_TEXT, 20))
    assert delete_old_log_files(tmp_path, history_of(short), {}, NOW_MS + 5 * 86_400_000) == []
    assert all(path.exists() for path in files)
    explicit = history_of(f"{short}<alert_files><max_age>2d</max_age></alert_files>")
    delete_old_log_files(tmp_path, explicit, {}, NOW_MS)
    assert [path.exists() for path in files] == [False, False, True, False]


def test_expired_alert_file_is_not_deleted_when_the_history_cannot_parse_its_lines(tmp_path: Path) -> None:
    old = write(tmp_path, ALERTS_JSON, 6)
    old.write_bytes(gzip.compress(b"an alert in another form\n" * 3))
    list(seal_due_files(tmp_path, NOW_MS, 1))
    config = history_of("<alert_files><max_age>1d</max_age></alert_files>")
    assert delete_old_log_files(tmp_path, config, {}, NOW_MS) == ["the history"] and old.exists()
