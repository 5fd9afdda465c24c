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

from garrison.alerts.closing_store import names_by_month
from garrison.alerts.rotation import (
    ALERTS_JSON,
    ALERTS_TEXT,
    ARCHIVES_JSON,
    ARCHIVES_TEXT,
    COMPRESSED,
    FIREWALL_TEXT,
    DayFile,
    FoundName,
    OutputStream,
    decode_name,
)
from garrison.config.model import HistoryConfig, RetentionConfig
from garrison.core.files import write_atomic
from garrison.history.folder_store import SegmentFolder, make_root
from garrison.history.retention import horizon_ms
from garrison.history.segments import DAY_MS, current_segments, group_by_source
from garrison.history.upkeep_store import FolderSurvey

log = logging.getLogger(__name__)

HISTORY = "the history"
KEPT_UNTIL = "log-files-kept-until"
"""The file in the history's folder with the last day whose log files only an explicit limit deletes."""


@dataclass(frozen=True, slots=True)
class _DailyFile:
    path: Path
    stream: OutputStream
    day: date
    name: FoundName
    size_bytes: int

    @property
    def end_ms(self) -> int:
        return int(datetime(self.day.year, self.day.month, self.day.day).timestamp()) * 1000 + DAY_MS


def delete_old_log_files(
    logs: Path, config: HistoryConfig, undelivered: Mapping[Path, str], now_ms: int
) -> list[str]:
    """Delete the files beyond their limits, and return the readers for which such files wait. Raises `OSError` or
    `StoreError`.

    `undelivered` maps the plain path of an alert file to an output that has not delivered all of it.
    """
    readers: set[str] = set()
    alerts = _list_stream_files(logs, ALERTS_JSON, ALERTS_TEXT, FIREWALL_TEXT)
    archives = _list_stream_files(logs, ARCHIVES_JSON, ARCHIVES_TEXT)
    kept_until = _load_first_run_day(logs, [*alerts, *archives], now_ms)
    for option, limits, files in (
        ("alert_files", config.alert_files, alerts),
        ("archive_files", config.archive_files, archives),
    ):
        due = _find_expired_files(files, limits or RetentionConfig(max_age_s=config.alerts.max_age_s), now_ms)
        if limits is None:
            due = [file for file in due if file.day > kept_until]
        waiting = _find_undelivered_files(
            logs, [file for file in due if file.stream == ALERTS_JSON], undelivered, now_ms
        )
        readers.update(waiting.values())
        waiting_days = {file.day for file in waiting}
        deleted = [file for file in due if file.day not in waiting_days and not _is_open(logs, file)]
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


def _load_first_run_day(logs: Path, files: Sequence[_DailyFile], now_ms: int) -> date:
    """Return the day of the first call, which is stored. A later day of a file counts, because the clock may be wrong."""
    path = make_root(logs) / KEPT_UNTIL
    with suppress(FileNotFoundError, ValueError):
        return date.fromisoformat(path.read_text().strip())
    today = datetime.fromtimestamp(now_ms / 1000).date()
    day = max([today, *(file.day for file in files)])
    write_atomic(path, f"{day}\n".encode(), 0o640)
    if any(file.day < today for file in files):
        log.info("The log files up to %s stay until <history> has <alert_files> or <archive_files>.", day)
    return day


def _list_stream_files(logs: Path, *streams: OutputStream) -> list[_DailyFile]:
    return [file for stream in streams for file in _find_daily_files(logs, stream)]


def _find_daily_files(logs: Path, stream: OutputStream) -> Iterator[_DailyFile]:
    for (year, month), names in names_by_month(logs / stream.folder).items():
        for name in names:
            if (decoded := decode_name(stream, name)) is not None:
                with suppress(ValueError, FileNotFoundError):  # an impossible day, or compressed meanwhile
                    day = date(year, month, decoded.day)
                    path = logs / DayFile(stream=stream, day=day).folder / name
                    if day.year >= 1970:
                        yield _DailyFile(path, stream, day, decoded, path.stat().st_size)


def _find_expired_files(
    files: Sequence[_DailyFile], limits: RetentionConfig, now_ms: int
) -> list[_DailyFile]:
    """Return the files of the days that are too old, or older than the newest `max_bytes`."""
    yesterday = datetime.fromtimestamp(now_ms / 1000).date() - timedelta(days=1)
    horizon = horizon_ms({file.end_ms for file in files}, now_ms, limits.max_age_s)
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
    """Return the alert files that a reader still needs, each with that reader."""
    if not files:
        return {}
    survey = FolderSurvey(SegmentFolder(logs, "alerts"), now_ms)
    sources, segments = (
        {file.path: file for file in survey.files},
        group_by_source(current_segments(survey.segments)),
    )
    waiting = {}
    for file in files:
        if file.name.is_sum:
            continue
        source = sources.get(file.path)
        if output := undelivered.get(file.path.with_name(file.path.name.removesuffix(COMPRESSED))):
            waiting[file] = f"the output '{output}'"
        elif source is None or survey.unsealed_ranges(source):
            waiting[file] = HISTORY
        elif not all(map(survey.folder.verify, segments.get(source.source, []))):
            waiting[file] = HISTORY  # the sealer makes the damaged segment again from this file
        elif sum(segment.damaged - segment.records for segment in segments.get(source.source, [])) > 0:
            waiting[file] = HISTORY  # most lines have a form that the history cannot read
    return waiting


def _is_open(logs: Path, file: _DailyFile) -> bool:
    with suppress(FileNotFoundError):
        return (logs / file.stream.link_path).samefile(file.path)
    return False
