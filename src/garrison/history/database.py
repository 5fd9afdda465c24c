"""Opens DuckDB with one thread, limited memory, and access to the history folder only.

Blocking; never runs in a node's main process.

Records that are not sealed reach DuckDB as a Parquet file in memory, so that they have the same columns as sealed ones.
"""

from __future__ import annotations

import glob
import os
import tempfile
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import IO

import duckdb

from garrison.analysis.native import HistoryWriter
from garrison.history.columns import STORED_COLUMNS
from garrison.history.folder_store import ROOT
from garrison.history.segments import Kind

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
        return os.fdopen(os.memfd_create("records"), "wb")
    return tempfile.TemporaryFile("wb")


class HistoryDatabase:
    """A sandboxed DuckDB connection. It cannot open files outside the history, load extensions or change settings."""

    def __init__(self, logs: Path, max_memory: str = MAX_MEMORY) -> None:
        self._scratch = _open_anonymous_file()
        self._scratch_path = Path(f"/dev/fd/{self._scratch.fileno()}")
        self.scratch_table = f"read_parquet('{self._scratch_path}')"
        """SQL that reads the records of `load_scratch_table`."""
        self.duck = duckdb.connect(config={**_SETTINGS, "memory_limit": max_memory})
        self.duck.execute(
            "SET allowed_directories = ?", [[str((logs / ROOT).resolve()), *escape_glob_paths([logs / ROOT])]]
        )
        self.duck.execute(
            f"SET allowed_paths = ['{self._scratch_path}']; SET enable_progress_bar = false; "
            "SET enable_external_access = false; SET lock_configuration = true"
        )

    def load_scratch_table(
        self, record_kind: Kind, block: bytes, required_texts: Sequence[bytes] = ()
    ) -> tuple[int, int]:
        """Replace the records of `scratch_table` with those of some lines. Return their number, and the damaged ones.

        Records that lack one of the lowercase `required_texts` may be left out.
        """
        writer = HistoryWriter(
            self._scratch_path, record_kind, STORED_COLUMNS[record_kind], required_texts=required_texts
        )
        writer.add(block)
        return writer.finish()[:2]

    def close(self) -> None:
        """Close the DuckDB connection and the scratch file."""
        self.duck.close()
        self._scratch.close()
