"""The file through which lines reach the engine."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from garrison.history.database import HistoryDatabase


def test_json_lines_are_loaded_into_duckdb_even_if_memfd_create_is_unavailable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr("os.memfd_create", raising=False)
    with closing(HistoryDatabase(tmp_path)) as engine:
        engine.append_lines_to_scratch_file(b'{"level":5}')
        assert engine.duck.execute("FROM read_ndjson(?)", [engine.lines_path]).fetchall() == [(5,)]
