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


def expired(
    files: Sequence[StoredFile], config: HistoryConfig, now_ms: int, disk_bytes: int
) -> dict[StoredFile, str]:
    """Return the files to delete, each with the option that demands it."""
    found: dict[StoredFile, str] = {}
    for kind in KINDS:
        own, limits = [each for each in files if each.kind == kind], limits_of(config, kind)
        horizon = horizon_ms((each.last_ms for each in own), now_ms, limits.max_age_s)
        if limits.max_bytes:
            found |= dict.fromkeys(_beyond(own, limits.max_bytes), f"<{kind}><max_size>")
        found |= {each: f"<{kind}><max_age>" for each in own if each.last_ms < horizon}
    # Each kind may use half of the room, and all that the other leaves. Else a flood of events would delete all alerts.
    left, room = [each for each in files if each not in found], disk_bytes * config.max_disk_percent // 100
    for kind in KINDS:
        own_room = max(room // 2, room - sum(each.size_bytes for each in left if each.kind != kind))
        found |= dict.fromkeys(
            _beyond((each for each in left if each.kind == kind), own_room), "<max_disk_percent>"
        )
    return found


def _beyond(files: Iterable[StoredFile], max_bytes: int) -> Iterator[StoredFile]:
    """Yield the files that are older than the newest `max_bytes`."""
    for each in sorted(files, reverse=True):
        max_bytes -= each.size_bytes
        if max_bytes < 0:
            yield each
