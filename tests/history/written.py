"""Writes the spool with the node's own code, seals it, and reads it back."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import date
from itertools import groupby
from pathlib import Path
from typing import Any

from garrison.alerts.rotation import EVENT_SPOOL, DayFile
from garrison.alerts.spool_record import format_spool_record
from garrison.analysis.event import Arrival, Verdict
from garrison.history.folder_store import SegmentFolder
from garrison.history.reader import HistoryReader
from garrison.history.seal_store import seal_log_file
from garrison.history.segments import KINDS, Kind, Segment
from garrison.history.source_logs import list_log_paths, read_log_file_metadata
from tests.history.search.written import CONTEXT, alert, file_of, lines_of
from tests.support.records import encode_spool


def spool(logs: Path, events: Iterable[tuple[Arrival, Verdict]]) -> None:
    """Append events to the spool files of their days."""
    sequence = 1 + sum(path.stat().st_size for _, path in list_log_paths(logs, "events"))
    for day, events_of_day in groupby(events, lambda event: date.fromtimestamp(event[0].at)):
        path = logs / DayFile(stream=EVENT_SPOOL, day=day).path
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("ab") as file:
            for batch in encode_spool(events_of_day, CONTEXT):
                file.write(format_spool_record(batch, sequence))
                sequence += batch.events


def arrived(verdict: Verdict) -> tuple[Arrival, Verdict]:
    """Return a verdict with the arrival of its event."""
    return Arrival("1", verdict.event.location, verdict.event.full_log, verdict.event.at), verdict


def write_alerts(logs: Path, *times: float, **more: Any) -> Path:
    """Append an alert for each time to the file of the first one, and return that file."""
    path = file_of(logs, date.fromtimestamp(times[0]).isoformat())
    with path.open("ab") as file:
        file.write(lines_of(alert(at, **more) for at in times))
    return path


def seal_all(logs: Path) -> list[Segment]:
    """Seal every open range, and return the new segments."""
    files = [
        (SegmentFolder(logs, kind), read_log_file_metadata(path))
        for kind in KINDS
        for _, path in list_log_paths(logs, kind)
    ]
    return [segment for folder, file in files for segment in seal_log_file(folder, file)]


def times_of(logs: Path, kind: Kind = "alerts", owner: str = "") -> list[float]:
    """Return the sorted times of all records; no file may be unreadable."""
    with HistoryReader(logs, kind, 0, 1e11, owner) as reader:
        found = sorted(at_ms / 1000 for (at_ms,) in reader.query("SELECT at_ms FROM records"))
        assert not reader.read_errors
        return found
