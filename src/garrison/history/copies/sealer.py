"""The child process that seals the mirror of an ended history: `python -m garrison.history.copies.sealer LOGS KEY`.

It sends one message for each error.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.core.process import begin_child
from garrison.history.folder_store import SegmentFolder
from garrison.history.seal_store import seal_log_file
from garrison.history.source_logs import list_log_paths, read_log_file_metadata


def seal_mirror(logs: Path, key: str) -> Iterator[str]:
    """Seal all mirrored alert files into the segments of their copy, and yield a message for each error."""
    folder = SegmentFolder(logs, "alerts", key)
    for _, path in list_log_paths(folder.source_root, "alerts"):
        try:
            list(seal_log_file(folder, read_log_file_metadata(path)))
        except (StoreError, MemoryError) as error:
            yield str(error)


if __name__ == "__main__":
    parent = begin_child()
    for fault in seal_mirror(Path(sys.argv[1]), sys.argv[2]):
        parent.send(fault.encode(errors="replace"))
