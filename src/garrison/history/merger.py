"""The child process that merges small segments: `python -m garrison.history.merger LOGS NOW_MS`.

It is a process of its own, because DuckDB takes more memory than all else. It sends one message for each error.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.core.process import begin_child
from garrison.history.merge_store import merge_segments
from garrison.history.upkeep_store import MAX_ROUND_S, scan_local_history_folders


def merge_due_segments(logs: Path, now_ms: int) -> Iterator[str]:
    """Merge the due runs of segments, and yield a message for each error. An error does not stop the other runs."""
    deadline = time.monotonic() + MAX_ROUND_S
    for survey in scan_local_history_folders(logs, now_ms):
        for run in survey.find_segments_to_merge():
            try:
                merge_segments(survey.folder, run)
            except (StoreError, MemoryError) as error:
                yield str(error)
            if time.monotonic() > deadline:
                return


if __name__ == "__main__":
    parent = begin_child()
    for fault in merge_due_segments(Path(sys.argv[1]), int(sys.argv[2])):
        parent.send(fault.encode(errors="replace") or b"unknown error")
