"""Chooses the files of the history that are deleted: the oldest go first. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from garrison.config.model import HistoryConfig, RetentionConfig
from garrison.history.segments import DAY_MS, KINDS, Kind

MAX_PAUSE_MS = 30 * DAY_MS
"""A longer time without any record counts as no time, because the clock may have jumped."""


class StoredFile(NamedTuple):
    """A segment, a copy of another node's segment, or a closed file of the spool."""

    last_ms: int
    first_ms: int
    kind: Kind
    size_bytes: int
    records: int
    path: Path


def limits_of(config: HistoryConfig, kind: Kind) -> RetentionConfig:
    """Return the limits of one kind of records."""
    return config.alerts if kind == "alerts" else config.events


def horizon_ms(times_ms: Iterable[int], now_ms: int, max_age_s: int) -> int:
    """Return the time before which records are too old. `times_ms` are the times of the stored files."""
    horizon, later = now_ms - max_age_s * 1000, now_ms
    for at in sorted((at for at in times_ms if at < now_ms), reverse=True):
        if later < horizon:
            break
        if later - at > MAX_PAUSE_MS:
            horizon -= later - at
        later = at
    return horizon


def find_expired_files(
    files: Sequence[StoredFile], config: HistoryConfig, now_ms: int, disk_bytes: int
) -> dict[StoredFile, str]:
    """Return the files to delete, each with the option that demands it."""
    reason_by_file: dict[StoredFile, str] = {}
    for kind in KINDS:
        own, limits = [file for file in files if file.kind == kind], limits_of(config, kind)
        horizon = horizon_ms((file.last_ms for file in own), now_ms, limits.max_age_s)
        if limits.max_bytes:
            reason_by_file |= dict.fromkeys(
                _files_over_size_limit(own, limits.max_bytes), f"<{kind}><max_size>"
            )
        reason_by_file |= {file: f"<{kind}><max_age>" for file in own if file.last_ms < horizon}
    # Each kind may use half of the room, and all that the other leaves. Else a flood of events would delete all alerts.
    left, room = (
        [file for file in files if file not in reason_by_file],
        disk_bytes * config.max_disk_percent // 100,
    )
    for kind in KINDS:
        own_room = max(room // 2, room - sum(file.size_bytes for file in left if file.kind != kind))
        reason_by_file |= dict.fromkeys(
            _files_over_size_limit((file for file in left if file.kind == kind), own_room),
            "<max_disk_percent>",
        )
    return reason_by_file


def _files_over_size_limit(files: Iterable[StoredFile], max_bytes: int) -> Iterator[StoredFile]:
    """Yield the files that are older than the newest `max_bytes`."""
    for file in sorted(files, reverse=True):
        max_bytes -= file.size_bytes
        if max_bytes < 0:
            yield file
