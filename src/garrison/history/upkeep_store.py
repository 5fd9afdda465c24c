"""Finds the log files to convert (seal) into Parquet and the segments to merge.

Also deletes expired and replaced history files.

Blocking; needs no DuckDB.
"""

from __future__ import annotations

import fcntl
import logging
import shutil
from contextlib import suppress
from datetime import date
from pathlib import Path
from typing import TYPE_CHECKING

from garrison.alerts.rotation import EVENT_SPOOL, DayFile, parse_file_name
from garrison.core.errors import StoreError
from garrison.core.times import format_iso_time
from garrison.history.folder_store import (
    EXPORT_PREFIX,
    FILE_MODE,
    ROOT,
    SegmentFolder,
    file_lock,
    list_segment_folders,
)
from garrison.history.retention import StoredFile, find_expired_files_with_copies
from garrison.history.segments import (
    DAY_MS,
    GONE,
    KINDS,
    MAX_SEGMENT_BYTES,
    SEAL_BYTES,
    SEALED,
    Segment,
    find_segments_needing_rebuild,
    group_by_source_log_file,
    parse_segment_name,
    plan_merges,
    select_active_segments,
)
from garrison.history.source_logs import STREAMS, SourceLogFile, list_log_paths, read_log_file_metadata

if TYPE_CHECKING:  # this import would take a third of the merger's start
    from garrison.config.model import HistoryConfig

log = logging.getLogger(__name__)

MAX_MERGED_BYTES = {"alerts": MAX_SEGMENT_BYTES, "events": SEAL_BYTES}
"""Maximum number of log file bytes that one merged Parquet segment covers, for alerts and for events.

Events are numerous and seldom searched, so only their small segments are rewritten.
"""
MAX_ROUND_S = 60.0
"""Time after which a round of sealing or merging starts no further file."""
CLOSED_AFTER_MS = 60_000
"""A log file counts as closed if it is not the current file and was not written for this long."""


class FolderSurvey:
    """A snapshot of the segments and log files of one kind (alerts or events).

    `read_errors` names the log files that cannot be read.
    """

    def __init__(self, folder: SegmentFolder, now_ms: int) -> None:
        self.folder = folder
        self._now_ms = now_ms
        self.segments = folder.list_segments()
        self._segments_by_source = group_by_source_log_file(self.segments)
        self.files: list[SourceLogFile] = []
        self.read_errors: list[str] = []
        for _, path in () if folder.owner else list_log_paths(folder.logs, folder.kind):
            try:
                self.files.append(read_log_file_metadata(path))
            except StoreError as error:
                self.read_errors.append(str(error))

    def unsealed_ranges(self, file: SourceLogFile) -> list[tuple[int, int]]:
        """Return the byte ranges of a log file that are not yet sealed into Parquet."""
        return file.unsealed_ranges(self._segments_by_source.get(file.source, []))

    def is_log_file_closed(self, file: SourceLogFile) -> bool:
        """Return True if the node no longer writes to this log file."""
        with suppress(FileNotFoundError):
            if (self.folder.logs / STREAMS[self.folder.kind].link_path).samefile(file.path):
                return False
        return abs(self._now_ms - file.changed_ms) >= CLOSED_AFTER_MS

    def find_files_to_seal(self, seal_after_s: int) -> list[SourceLogFile]:
        """Return the log files that should be sealed into Parquet now, newest first."""
        return [file for file in reversed(self.files) if self._is_due_for_sealing(file, seal_after_s)]

    def _is_due_for_sealing(self, file: SourceLogFile, seal_after_s: int) -> bool:
        ranges = self.unsealed_ranges(file)
        if not ranges:
            return False
        begin, end = ranges[0]
        if end - begin >= SEAL_BYTES or end != file.size_bytes or self.is_log_file_closed(file):
            return True
        return abs(self._now_ms - (file.read_line_time_ms(begin) or 0)) >= seal_after_s * 1000

    def find_segments_to_merge(self) -> list[list[Segment]]:
        """Return the runs of adjacent segments that should each be merged into one segment."""
        return list(plan_merges(self.segments, self._now_ms, MAX_MERGED_BYTES[self.folder.kind]))

    def find_unrecoverable_segments(self) -> list[Segment]:
        """Return the damaged segments that cannot be rebuilt, because their log file is gone."""
        sources = {file.source for file in self.files}
        return [
            segment
            for segment in find_segments_needing_rebuild(self.segments)
            if segment.source not in sources
        ]

    def list_needed_segments(self) -> list[Segment]:
        """Return the segments that no other one replaces.

        A copy of alerts keeps each sealed segment until its holder has compared it with the newer ones.
        """
        if self.folder.owner and self.folder.kind == "alerts":
            sealed = [segment for segment in self.segments if segment.state == SEALED]
        else:
            sealed = select_active_segments(self.segments)
        return sealed + find_segments_needing_rebuild(self.segments)

    def oldest_record_ms(self) -> int:
        """Return the timestamp of the oldest record in milliseconds, or 0 if there are no records."""
        times = [segment.first_ms for segment in select_active_segments(self.segments) if segment.records]
        oldest = next(
            (file for file in self.files if file.size_bytes and file.source not in self._segments_by_source),
            None,
        )
        if oldest is not None and (first_ms := oldest.read_line_time_ms(0)):
            times.append(first_ms)
        return min(times, default=0)


def scan_local_history_folders(logs: Path, now_ms: int) -> list[FolderSurvey]:
    """Return snapshots of this node's segments and log files, one for alerts and one for events."""
    return [FolderSurvey(SegmentFolder(logs, kind), now_ms) for kind in KINDS]


def delete_obsolete_files(logs: Path, config: HistoryConfig, now_ms: int, age_ms: int | None = None) -> None:
    """Delete the history files that newer files have replaced, and the files that exceed the retention limits.

    Deletions due to retention are logged. Ages count against `age_ms`, by default `now_ms`.

    Raises `OSError` on failure.
    """
    if not config.keeps_events:
        (logs / EVENT_SPOOL.link_path).unlink(missing_ok=True)
    for path in (logs / ROOT).glob(f"{EXPORT_PREFIX}*/"):  # left by a killed process
        with suppress(FileNotFoundError, NotADirectoryError):
            if now_ms - path.stat().st_mtime * 1000 > DAY_MS:
                shutil.rmtree(path)
    surveys = [FolderSurvey(folder, now_ms) for folder in list_segment_folders(logs)]
    with file_lock(logs, fcntl.LOCK_EX | fcntl.LOCK_NB) as has_no_reader:
        for survey in surveys if has_no_reader else ():
            _remove_replaced_segments(survey)
    for survey in surveys:
        _remove_sealed_spool_files(survey)
    stored = {survey.folder: set(_list_files_under_retention(survey)) for survey in surveys}
    files_by_owner: dict[str, list[StoredFile]] = {}
    for folder, folder_files in stored.items():
        files_by_owner.setdefault(folder.owner, []).extend(folder_files)
    expired = find_expired_files_with_copies(
        files_by_owner, config, now_ms if age_ms is None else age_ms, shutil.disk_usage(logs).total
    )
    deleted: dict[tuple[str, str], list[StoredFile]] = {}
    copied = {file for owner, files in files_by_owner.items() if owner for file in files}
    for file, option in expired.items():
        _delete_expired_history_file(file.path, [survey.folder for survey in surveys])
        deleted.setdefault((f"copied {file.kind}" if file in copied else file.kind, option), []).append(file)
    for (kind, option), deleted_files in deleted.items():
        log.log(
            logging.INFO if option.endswith("<max_age>") else logging.WARNING,
            "The history deleted the %s from %s to %s (%d files, %d sealed records, %d bytes) because of <history>%s.",
            kind,
            format_iso_time(min(stored_file.first_ms for stored_file in deleted_files)),
            format_iso_time(max(stored_file.last_ms for stored_file in deleted_files)),
            len(deleted_files),
            sum(stored_file.records for stored_file in deleted_files),
            sum(stored_file.size_bytes for stored_file in deleted_files),
            option,
        )
    for survey in surveys:  # last, because it needs room on the disk
        survey.folder.move_sidecar_files()
        folder_files = set() if survey.folder.owner else stored[survey.folder]
        deleted_times_ms = [
            file.last_ms
            for deleted_files in deleted.values()
            for file in deleted_files
            if file in folder_files
        ]
        survey.folder.record_retention_deletion_time(max(deleted_times_ms, default=0))


def _delete_expired_history_file(path: Path, folders: list[SegmentFolder]) -> None:
    """Delete an event spool file, or replace a segment with an empty tombstone."""
    if (segment := parse_segment_name(path.name)) is None:
        path.unlink(missing_ok=True)
    else:
        next(folder for folder in folders if folder.path == path.parents[1]).set_segment_state(segment, GONE)


def _remove_replaced_segments(survey: FolderSurvey) -> None:
    folder, sources = survey.folder, {file.source for file in survey.files}
    needed = set(survey.list_needed_segments())
    for segment in survey.segments:
        is_needed_tombstone = segment.state == GONE and bool(
            segment.source in sources or folder.owner or survey.read_errors
        )
        if segment not in needed and not is_needed_tombstone:
            folder.remove(segment)


def _remove_sealed_spool_files(survey: FolderSurvey) -> None:
    segments_by_source = group_by_source_log_file(select_active_segments(survey.segments))
    for file in survey.files if survey.folder.kind == "events" else ():
        if survey.is_log_file_closed(file) and not survey.unsealed_ranges(file):
            with file_lock(file.path, fcntl.LOCK_EX | fcntl.LOCK_NB) as has_no_reader:
                if has_no_reader and all(
                    map(survey.folder.verify_checksum, segments_by_source.get(file.source, []))
                ):
                    file.path.unlink()


def _list_files_under_retention(survey: FolderSurvey) -> list[StoredFile]:
    """Return the files that count toward the retention limits.

    Closed event logs that are not yet converted to Parquet count too, so that a failing conversion cannot fill the disk.
    """
    folder, stored_files = survey.folder, []
    for segment in survey.list_needed_segments():
        size = folder.get_size_bytes(segment)
        stored_files.append(
            StoredFile(
                segment.last_ms,
                segment.first_ms,
                folder.kind,
                size,
                segment.records,
                folder.path / segment.path,
            )
        )
    for file in survey.files if folder.kind == "events" else ():
        if survey.is_log_file_closed(file) and survey.unsealed_ranges(file):
            first_ms = file.read_line_time_ms(0) or file.changed_ms
            stored_files.append(
                StoredFile(file.changed_ms, first_ms, folder.kind, file.size_bytes, 0, file.path)
            )
    return stored_files


def close_shortened_files(logs: Path, *, expects_refill: bool) -> None:
    """Give each current log file a successor if its segments reach beyond its end. Call this before the first write.

    Else the segments would hide the new records at the same offsets. A refill brings its segments only later, so with
    `expects_refill` every file gets a successor. Raises `OSError` or `StoreError`.
    """
    for kind in KINDS:
        for day_ms, path in list_log_paths(logs, kind)[-1:]:
            file, name = read_log_file_metadata(path), parse_file_name(STREAMS[kind], path.name)
            segments = SegmentFolder(logs, kind).list_segments(day_ms - DAY_MS)
            is_shortened = any(one.source == file.source and one.end > file.size_bytes for one in segments)
            if name and not file.is_compressed and (is_shortened or expects_refill):
                verb = "has" if is_shortened else "may have"
                log.warning("%s %s lost its end, so new records go to the next file.", path, verb)
                day = date.fromtimestamp(day_ms / 1000)
                (logs / DayFile(stream=STREAMS[kind], day=day, part=name.part + 1).path).touch(FILE_MODE)
