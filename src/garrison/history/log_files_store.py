"""Deletes old daily files of alerts, firewall records and archives. Blocking.

A file of `alerts.json` stays until the history has sealed it and every output has delivered it. Files of today stay
always, and so does yesterday until it is closed, because its signature continues the chain.

Without `<alert_files>` or `<archive_files>`, only days that this node wrote under that default are deleted. The files
from before an upgrade or an import may be the only copy, and nobody has set a limit for them.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from pathlib import Path

from garrison.alerts.closing_store import list_file_names_by_month
from garrison.alerts.rotation import (
    ALERTS_JSON,
    ALERTS_TEXT,
    ARCHIVES_JSON,
    ARCHIVES_TEXT,
    FIREWALL_TEXT,
    GZIP_SUFFIX,
    DayFile,
    OutputStream,
    ParsedFileName,
    parse_file_name,
)
from garrison.config.model import HistoryConfig, RetentionConfig
from garrison.core.files import write_atomic
from garrison.history.folder_store import SegmentFolder, ensure_history_root
from garrison.history.retention import retention_cutoff_ms
from garrison.history.segments import DAY_MS, group_by_source_log_file, select_active_segments
from garrison.history.upkeep_store import FolderSurvey

log = logging.getLogger(__name__)

HISTORY_READER = "the history"
RETAINED_UNTIL_FILE = "log-files-kept-until"
"""The name of the file that stores the day on which log file retention first ran.

Log files up to that day are deleted only by an explicitly configured limit.
"""


@dataclass(frozen=True, slots=True)
class _DailyFile:
    path: Path
    stream: OutputStream
    day: date
    name: ParsedFileName
    size_bytes: int

    @property
    def end_ms(self) -> int:
        return int(datetime(self.day.year, self.day.month, self.day.day).timestamp()) * 1000 + DAY_MS


def delete_old_log_files(
    logs: Path, config: HistoryConfig, undelivered: Mapping[Path, str], now_ms: int, age_ms: int | None = None
) -> list[str]:
    """Delete the daily log files that exceed their retention limits.

    An expired alert file stays until the history and all outputs have read it. Return the names of the readers that are
    still behind.

    Ages count against `age_ms`, by default `now_ms`. Raises `OSError` or `StoreError`.

    `undelivered` maps the path of an alert file, without `.gz`, to an output that has not delivered all of it.
    """
    readers: set[str] = set()
    alerts = _list_daily_log_files(logs, ALERTS_JSON, ALERTS_TEXT, FIREWALL_TEXT)
    archives = _list_daily_log_files(logs, ARCHIVES_JSON, ARCHIVES_TEXT)
    retained_until = _load_or_store_retention_start_day(logs, [*alerts, *archives], now_ms)
    for option, limits, files in (
        ("alert_files", config.alert_files, alerts),
        ("archive_files", config.archive_files, archives),
    ):
        expired = _find_expired_files(
            files,
            limits or RetentionConfig(max_age_s=config.alerts.max_age_s),
            now_ms,
            now_ms if age_ms is None else age_ms,
        )
        if limits is None:
            expired = [file for file in expired if file.day > retained_until]
        waiting = _find_undelivered_files(
            logs, [file for file in expired if file.stream == ALERTS_JSON], undelivered, now_ms
        )
        readers.update(waiting.values())
        waiting_days = {file.day for file in waiting}
        deleted = [
            file for file in expired if file.day not in waiting_days and not _is_current_log_file(logs, file)
        ]
        for file in deleted:
            file.path.unlink(missing_ok=True)
        if deleted:
            log.info(
                "Deleted the log files from %s to %s (%d files, %d bytes) because of <history><%s>.",
                min(file.day for file in deleted),
                max(file.day for file in deleted),
                len(deleted),
                sum(file.size_bytes for file in deleted),
                option,
            )
    return sorted(readers)


def _load_or_store_retention_start_day(logs: Path, files: Sequence[_DailyFile], now_ms: int) -> date:
    """Return the stored day on which log retention first ran.

    The first call stores today, or the newest file's day if the clock is behind.
    """
    path = ensure_history_root(logs) / RETAINED_UNTIL_FILE
    with suppress(FileNotFoundError, ValueError):
        return date.fromisoformat(path.read_text().strip())
    today = datetime.fromtimestamp(now_ms / 1000).date()
    day = max([today, *(file.day for file in files)])
    write_atomic(path, f"{day}\n".encode(), 0o640)
    if any(file.day < today for file in files):
        log.info("The log files up to %s stay until <history> has <alert_files> or <archive_files>.", day)
    return day


def _list_daily_log_files(logs: Path, *streams: OutputStream) -> list[_DailyFile]:
    return [file for stream in streams for file in _iter_daily_log_files_of_stream(logs, stream)]


def _iter_daily_log_files_of_stream(logs: Path, stream: OutputStream) -> Iterator[_DailyFile]:
    for (year, month), names in list_file_names_by_month(logs / stream.folder).items():
        for name in names:
            if (decoded := parse_file_name(stream, name)) is not None:
                with suppress(ValueError, FileNotFoundError):  # an impossible day, or compressed meanwhile
                    day = date(year, month, decoded.day)
                    path = logs / DayFile(stream=stream, day=day).folder / name
                    if day.year >= 1970:
                        yield _DailyFile(path, stream, day, decoded, path.stat().st_size)


def _find_expired_files(
    files: Sequence[_DailyFile], limits: RetentionConfig, now_ms: int, age_ms: int
) -> list[_DailyFile]:
    """Return the daily log files that exceed the retention limits.

    A day expires if it is older than `max_age_s`, or if it does not fit into `max_bytes` together with the newer days.
    """
    yesterday = datetime.fromtimestamp(now_ms / 1000).date() - timedelta(days=1)
    horizon = retention_cutoff_ms({file.end_ms for file in files}, age_ms, limits.max_age_s)
    size_bytes = 0
    for file in sorted(files, key=lambda file: file.day, reverse=True):
        size_bytes += file.size_bytes
        if 0 < limits.max_bytes < size_bytes:
            horizon = max(horizon, file.end_ms)
            break
    return [
        file
        for file in files
        if file.end_ms <= horizon
        and (file.day < yesterday or (file.day == yesterday and file.name.is_compressed))
    ]


def _find_undelivered_files(
    logs: Path, files: Sequence[_DailyFile], undelivered: Mapping[Path, str], now_ms: int
) -> dict[_DailyFile, str]:
    """Return the alert files that an output or the history has not fully read, each with the name of that reader."""
    if not files:
        return {}
    survey = FolderSurvey(SegmentFolder(logs, "alerts"), now_ms)
    sources, segments = (
        {file.path: file for file in survey.files},
        group_by_source_log_file(select_active_segments(survey.segments)),
    )
    waiting = {}
    for file in files:
        if file.name.is_sum:
            continue
        source = sources.get(file.path)
        if output := undelivered.get(file.path.with_name(file.path.name.removesuffix(GZIP_SUFFIX))):
            waiting[file] = f"the output '{output}'"
        elif source is None or survey.unsealed_ranges(source):
            waiting[file] = HISTORY_READER
        elif not all(map(survey.folder.verify_checksum, segments.get(source.source, []))):
            waiting[file] = HISTORY_READER  # the sealer makes the damaged segment again from this file
        elif sum(segment.damaged - segment.records for segment in segments.get(source.source, [])) > 0:
            waiting[file] = HISTORY_READER  # most lines have a form that the history cannot read
    return waiting


def _is_current_log_file(logs: Path, file: _DailyFile) -> bool:
    with suppress(FileNotFoundError):
        return (logs / file.stream.link_path).samefile(file.path)
    return False
