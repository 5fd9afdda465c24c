"""Finds the work that the history needs, and deletes old and replaced files. Blocking; needs no DuckDB."""

from __future__ import annotations

import fcntl
import logging
import shutil
from contextlib import suppress
from pathlib import Path

from garrison.alerts.rotation import EVENT_SPOOL
from garrison.config.model import HistoryConfig
from garrison.core.errors import StoreError
from garrison.core.times import time_text
from garrison.history.folder_store import EXPORT_PREFIX, ROOT, SegmentFolder, all_folders, locked
from garrison.history.retention import StoredFile, find_expired_files
from garrison.history.segments import (
    DAY_MS,
    GONE,
    KINDS,
    MAX_SEGMENT_BYTES,
    SEAL_BYTES,
    Segment,
    current_segments,
    decode_segment,
    find_lost_segments,
    group_by_source,
    plan_merges,
)
from garrison.history.source_logs import STREAMS, SourceLogFile, list_log_paths, read_log_info

log = logging.getLogger(__name__)

MERGED_BYTES = {"alerts": MAX_SEGMENT_BYTES, "events": SEAL_BYTES}
"""Events are many and seldom searched, so only their small segments are written a second time."""
QUIET_MS = 60_000
"""A log file is closed after this time without a write and without its link."""


class FolderSurvey:
    """The segments and log files of one kind at one moment. `faults` names the log files that cannot be read."""

    def __init__(self, folder: SegmentFolder, now_ms: int) -> None:
        self.folder = folder
        self._now_ms = now_ms
        self.segments = folder.segments()
        self._of_source = group_by_source(self.segments)
        self.files: list[SourceLogFile] = []
        self.faults: list[str] = []
        for _, path in () if folder.owner else list_log_paths(folder.logs, folder.kind):
            try:
                self.files.append(read_log_info(path))
            except StoreError as error:
                self.faults.append(str(error))

    def unsealed_ranges(self, file: SourceLogFile) -> list[tuple[int, int]]:
        """Return the byte ranges of a log file that are not sealed."""
        return file.unsealed_ranges(self._of_source.get(file.source, []))

    def is_closed(self, file: SourceLogFile) -> bool:
        """Return True when the node no longer writes to the file."""
        with suppress(FileNotFoundError):
            if (self.folder.logs / STREAMS[self.folder.kind].link_path).samefile(file.path):
                return False
        return abs(self._now_ms - file.changed_ms) >= QUIET_MS

    def due(self, seal_after_s: int) -> list[SourceLogFile]:
        """Return the log files that should be sealed now, the newest first."""
        return [file for file in reversed(self.files) if self._is_due(file, seal_after_s)]

    def _is_due(self, file: SourceLogFile, seal_after_s: int) -> bool:
        ranges = self.unsealed_ranges(file)
        if not ranges:
            return False
        begin, end = ranges[0]
        if end - begin >= SEAL_BYTES or end != file.size_bytes or self.is_closed(file):
            return True
        return abs(self._now_ms - (file.time_at(begin) or 0)) >= seal_after_s * 1000

    def merges(self) -> list[list[Segment]]:
        """Return the runs of segments that should become one."""
        return list(plan_merges(self.segments, self._now_ms, MERGED_BYTES[self.folder.kind]))

    def lost(self) -> list[Segment]:
        """Return the damaged segments that cannot be made again, because their log file is gone."""
        sources = {file.source for file in self.files}
        return [segment for segment in find_lost_segments(self.segments) if segment.source not in sources]

    def since_ms(self) -> int:
        """Return the time of the oldest record; 0 without one."""
        times = [segment.first_ms for segment in current_segments(self.segments) if segment.records]
        oldest = next(
            (file for file in self.files if file.size_bytes and file.source not in self._of_source), None
        )
        if oldest is not None and (first_ms := oldest.time_at(0)):
            times.append(first_ms)
        return min(times, default=0)


def survey_local_folders(logs: Path, now_ms: int) -> list[FolderSurvey]:
    """Return the surveys of this node's alerts and events."""
    return [FolderSurvey(SegmentFolder(logs, kind), now_ms) for kind in KINDS]


def delete_obsolete_files(logs: Path, config: HistoryConfig, now_ms: int) -> None:
    """Delete replaced files, then the files beyond the limits, and log the latter. Raises `OSError`."""
    if not config.keeps_events:
        (logs / EVENT_SPOOL.link_path).unlink(missing_ok=True)
    for path in (logs / ROOT).glob(f"{EXPORT_PREFIX}*/"):  # left by a killed process
        with suppress(FileNotFoundError, NotADirectoryError):
            if now_ms - path.stat().st_mtime * 1000 > DAY_MS:
                shutil.rmtree(path)
    surveys = [FolderSurvey(folder, now_ms) for folder in all_folders(logs)]
    with locked(logs, fcntl.LOCK_EX | fcntl.LOCK_NB) as has_no_reader:
        for survey in surveys if has_no_reader else ():
            _remove_replaced(survey)
    for survey in surveys:
        _remove_sealed_spool(survey)
    stored = {survey.folder: set(_list_stored_files(survey)) for survey in surveys}
    files = sorted(file for own in stored.values() for file in own)
    deleted: dict[tuple[str, str], list[StoredFile]] = {}
    for file, option in find_expired_files(files, config, now_ms, shutil.disk_usage(logs).total).items():
        _delete_file(file.path, [survey.folder for survey in surveys])
        deleted.setdefault((file.kind, option), []).append(file)
    for (kind, option), gone in deleted.items():
        log.log(
            logging.INFO if option.endswith("<max_age>") else logging.WARNING,
            "The history deleted the %s from %s to %s (%d files, %d sealed records, %d bytes) because of <history>%s.",
            kind,
            time_text(min(stored_file.first_ms for stored_file in gone)),
            time_text(max(stored_file.last_ms for stored_file in gone)),
            len(gone),
            sum(stored_file.records for stored_file in gone),
            sum(stored_file.size_bytes for stored_file in gone),
            option,
        )
    for survey in surveys:  # last, because it needs room on the disk
        survey.folder.move_notes()
        own = set() if survey.folder.owner else stored[survey.folder]
        gone_ms = [file.last_ms for gone in deleted.values() for file in gone if file in own]
        survey.folder.record_deletion(max(gone_ms, default=0))


def _delete_file(path: Path, folders: list[SegmentFolder]) -> None:
    """Delete a file of the spool, or leave the mark of a segment."""
    if (segment := decode_segment(path.name)) is None:
        path.unlink(missing_ok=True)
    else:
        next(folder for folder in folders if folder.path == path.parents[1]).mark(segment, GONE)


def _remove_replaced(survey: FolderSurvey) -> None:
    folder, sources = survey.folder, {file.source for file in survey.files}
    needed = {*current_segments(survey.segments), *find_lost_segments(survey.segments)}
    for segment in survey.segments:
        is_mark = segment.state == GONE and bool(segment.source in sources or folder.owner or survey.faults)
        if segment not in needed and not is_mark:
            folder.remove(segment)


def _remove_sealed_spool(survey: FolderSurvey) -> None:
    of_source = group_by_source(current_segments(survey.segments))
    for file in survey.files if survey.folder.kind == "events" else ():
        if survey.is_closed(file) and not survey.unsealed_ranges(file):
            with locked(file.path, fcntl.LOCK_EX | fcntl.LOCK_NB) as has_no_reader:
                if has_no_reader and all(map(survey.folder.verify, of_source.get(file.source, []))):
                    file.path.unlink()


def _list_stored_files(survey: FolderSurvey) -> list[StoredFile]:
    """Return the files that count for the limits. Unsealed events count too, so that a failing sealer fills no disk."""
    folder, stored_files = survey.folder, []
    for segment in (*current_segments(survey.segments), *find_lost_segments(survey.segments)):
        size = folder.size_of(segment)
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
        if survey.is_closed(file) and survey.unsealed_ranges(file):
            first_ms = file.time_at(0) or file.changed_ms
            stored_files.append(
                StoredFile(file.changed_ms, first_ms, folder.kind, file.size_bytes, 0, file.path)
            )
    return stored_files
