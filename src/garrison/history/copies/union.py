"""The child process that adds the alerts that a history lacks: `python -m garrison.history.copies.union LOGS FILE`.

FILE is an alert file or a segment from a holder. Lines are compared, not offsets, because a node that went back in time
has written other alerts at the same offsets. So a repetition adds nothing. The process sends one message for an error.
"""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import duckdb

from garrison.core.errors import StoreError
from garrison.core.process import begin_child
from garrison.history.database import PARQUET, HistoryDatabase, escape_glob_paths
from garrison.history.folder_store import SegmentFolder
from garrison.history.reader import HistoryReader
from garrison.history.seal_store import commit_segment, lock_for_writing, write_records
from garrison.history.segments import (
    SEAL_BYTES,
    Segment,
    find_segments_needing_rebuild,
)
from garrison.history.source_logs import parse_line_time_ms, read_log_file_metadata
from garrison.history.text import from_duckdb_text

BATCH_ROWS = 20_000


def add_missing_alerts(logs: Path, path: Path) -> None:
    """Seal the alerts of `path` that the history lacks, unless its retention has deleted them. Raises `StoreError`."""
    folder, added = SegmentFolder(logs, "alerts"), list[int]()
    deleted_until_ms = folder.deleted_until_ms()
    for batch in _read_lines(logs, path):
        times = {line: at for line in batch if (at := parse_line_time_ms(line) or 0) > deleted_until_ms}
        if not times:
            continue
        with HistoryReader(
            logs, "alerts", min(times.values()) / 1000, max(times.values()) / 1000 + 1
        ) as reader:
            for rows in reader.stream_rows(reader.parts, "SELECT record FROM records", ()):
                for (record,) in rows:
                    times.pop(from_duckdb_text(record).rstrip(), None)
        if times:
            block = b"\n".join(times) + b"\n"
            source = hashlib.sha256(b"returned" + block).hexdigest()[:16]
            with lock_for_writing(logs) as target:
                draft = Segment(min(times.values()), max(times.values()), 0, 0, source, 0, len(block))
                commit_segment(folder, target, draft, write_records(target, "alerts", [block]))
            added += times.values()
    for damaged in find_segments_needing_rebuild(folder.list_segments()):
        if sum(damaged.first_ms <= at <= damaged.last_ms for at in added) >= damaged.records:
            folder.remove(damaged)


def _read_lines(logs: Path, path: Path) -> Iterator[list[bytes]]:
    if path.suffix != ".parquet":
        file = read_log_file_metadata(path)
        for begin, end in file.unsealed_ranges([]):
            yield from (
                [line.rstrip() for line in block.split(b"\n")]
                for block in file.read_blocks(begin, end, SEAL_BYTES)
            )
        return
    with closing(HistoryDatabase(logs)) as database:
        result = database.duck.execute(f"SELECT record FROM {PARQUET}", [escape_glob_paths([path])])
        while rows := result.fetchmany(BATCH_ROWS):
            yield [from_duckdb_text(record).rstrip() for (record,) in rows]


if __name__ == "__main__":
    parent = begin_child()
    try:
        add_missing_alerts(Path(sys.argv[1]), Path(sys.argv[2]))
    except (StoreError, OSError, duckdb.Error) as error:
        parent.send(str(error).encode(errors="replace"))
