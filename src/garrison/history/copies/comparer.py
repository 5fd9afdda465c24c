"""The child process that a holder asks before it discards alerts: `python -m garrison.history.copies.comparer LOGS KEY`.

A node that went back in time has written other alerts at the same offsets. So a segment that covers the bytes of a
file or of another segment need not have its alerts. The request has one path of the copy in each line. The process
sends back each path whose alerts the other segments lack, and one message for an error. A damaged gzip file comes back
behind `UNREADABLE`: nothing can be proven of it, and the node would refuse it.
"""

from __future__ import annotations

import fcntl
import gzip
import sys
import zlib
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import closing
from itertools import filterfalse
from pathlib import Path

import duckdb

from garrison.core.errors import StoreError
from garrison.core.process import begin_child
from garrison.history.copies.copy_store import UNREADABLE
from garrison.history.database import PARQUET, HistoryDatabase, escape_glob_paths
from garrison.history.folder_store import SegmentFolder, file_lock
from garrison.history.segments import GONE, NO_END, SEALED, Segment, parse_segment_name
from garrison.history.source_logs import BLOCK_BYTES, read_log_file_metadata

_SELECT = 'SELECT epoch_ms("@timestamp") AS at_ms, hash(record) AS digest FROM'


def find_lost_files(logs: Path, key: str, request: bytes) -> Iterator[str]:
    """Yield the lines of `request` whose files have an alert that no other segment of the copy has.

    A line is the path of a segment or of a mirrored file, relative to the folder of the copy. Raises `StoreError`
    if a later attempt may succeed.
    """
    folder, names = SegmentFolder(logs, "alerts", key), request.decode().splitlines()
    paths = {folder.path.parent / name: name for name in names}
    with file_lock(logs, fcntl.LOCK_SH), closing(HistoryDatabase(logs)) as database:
        others = [
            segment for segment in folder.list_segments() if folder.get_segment_path(segment) not in paths
        ]
        for path, name in paths.items():
            try:
                source = _load_alerts(database, path)
                if not _has_loaded_alerts(database, folder, others, source):
                    yield name
            except StoreError as error:
                if not isinstance(error.__cause__, EOFError | zlib.error | gzip.BadGzipFile):
                    raise
                yield UNREADABLE + name
            except duckdb.Error:
                yield name  # nothing is proven, and a needless return does no harm


def _load_alerts(database: HistoryDatabase, path: Path) -> str:
    """Return the id of the log file that `path` came from, and fill the table `former` with its alerts.

    The end of a mirrored file is enough, because a node that goes back loses an end.
    """
    create = f"CREATE OR REPLACE TABLE former AS {_SELECT}"
    if segment := parse_segment_name(path.name):
        database.duck.execute(f"{create} {PARQUET}", [escape_glob_paths([path])])
        return segment.source
    file = read_log_file_metadata(path)
    begin, end = (0, NO_END) if file.is_compressed else (file.size_bytes - 2 * BLOCK_BYTES, file.size_bytes)
    # A cut line at the beginning is no record.
    database.load_scratch_table("alerts", b"".join(deque(file.read_blocks(max(0, begin), end), maxlen=2)))
    database.duck.execute(f"{create} {database.scratch_table}")
    return file.source


def _has_loaded_alerts(
    database: HistoryDatabase, folder: SegmentFolder, segments: Sequence[Segment], source: str
) -> bool:
    """Return True if `segments` have all alerts of the table `former` that the holder's retention has not deleted."""
    deleted = (segment for segment in segments if segment.state == GONE and segment.source == source)
    deleted_until_ms = max((segment.last_ms for segment in deleted), default=0)
    database.duck.execute("DELETE FROM former WHERE at_ms <= ?", [deleted_until_ms])
    [(first_ms, last_ms)] = database.duck.execute("SELECT min(at_ms), max(at_ms) FROM former").fetchall()
    if first_ms is None:
        return True
    needed = [
        segment
        for segment in segments
        if segment.state == SEALED and segment.first_ms <= last_ms and first_ms <= segment.last_ms
    ]
    for damaged in filterfalse(folder.verify_checksum, needed):
        raise StoreError(damaged.name, "the segment is damaged, and is fetched again")
    paths = escape_glob_paths(map(folder.get_segment_path, needed))
    query = f"SELECT digest FROM former EXCEPT SELECT digest FROM ({_SELECT} {PARQUET}) WHERE at_ms BETWEEN ? AND ?"
    return bool(paths) and not database.duck.execute(query, [paths, first_ms, last_ms]).fetchone()


if __name__ == "__main__":
    parent = begin_child()
    try:
        for lost in find_lost_files(Path(sys.argv[1]), sys.argv[2], parent.receive()):
            parent.send(lost.encode())
    except (StoreError, OSError) as fault:
        parent.send(str(fault).encode(errors="replace"))
