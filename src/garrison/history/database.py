"""Opens DuckDB with one thread, limited memory, and access to the history folder only.

Blocking; never runs in a node's main process.

JSON lines reach DuckDB through a file in memory, because it refuses invalid UTF-8 and cannot read a part of a file.
"""

from __future__ import annotations

import glob
import os
import tempfile
from collections.abc import Iterable
from io import BytesIO
from pathlib import Path
from typing import IO

import duckdb

from garrison.history.folder_store import ROOT
from garrison.history.text import to_duckdb_text

MAX_MEMORY = "384MB"
"""DuckDB's memory limit. Together with Python and the libraries, the process stays under 512 MB."""
_SETTINGS = {
    "threads": "1",
    "temp_directory": "",
    "autoinstall_known_extensions": "false",
    "autoload_known_extensions": "false",
    "enable_external_file_cache": "false",
}
PARQUET = "read_parquet(?, hive_partitioning = false)"
"""SQL that reads the Parquet files given in one query parameter. Build the parameter with `escape_glob_paths`."""


def escape_glob_paths(paths: Iterable[Path]) -> list[str]:
    """Return the absolute paths with glob characters escaped, because DuckDB treats each path as a pattern."""
    return [glob.escape(str(path.resolve())) for path in paths]


def _open_anonymous_file() -> IO[bytes]:
    """Return an in-memory file, or a temporary file if this Python lacks `memfd_create`, as conda-forge's build does."""
    if hasattr(os, "memfd_create"):
        return os.fdopen(os.memfd_create("lines"), "wb")
    return tempfile.TemporaryFile("wb")


class HistoryDatabase:
    """A sandboxed DuckDB connection. It cannot open files outside the history, load extensions or change settings."""

    def __init__(self, logs: Path, max_memory: str = MAX_MEMORY) -> None:
        self._lines = _open_anonymous_file()
        self.lines_path = f"/dev/fd/{self._lines.fileno()}"
        self.duck = duckdb.connect(config={**_SETTINGS, "memory_limit": max_memory})
        self.duck.execute(
            "SET allowed_directories = ?", [[str((logs / ROOT).resolve()), *escape_glob_paths([logs / ROOT])]]
        )
        self.duck.execute(
            f"SET allowed_paths = ['{self.lines_path}']; SET enable_progress_bar = false; "
            "SET enable_external_access = false; SET lock_configuration = true"
        )

    def clear_scratch_file(self) -> None:
        """Empty the scratch file of JSON lines that DuckDB reads at `lines_path`."""
        self._lines.truncate(self._lines.seek(0))

    def append_lines_to_scratch_file(self, block: bytes) -> int:
        """Append a block of JSON lines to the scratch file at `lines_path`, and return the block's number of lines."""
        self._lines.write(to_duckdb_text(block))
        if not block.endswith(b"\n"):
            self._lines.write(b"\n")
        self._lines.flush()
        return len(BytesIO(block).readlines())  # several times faster than `count`

    def close(self) -> None:
        """Close the DuckDB connection and the scratch file."""
        self.duck.close()
        self._lines.close()
