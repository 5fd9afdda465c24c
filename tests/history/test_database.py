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
        engine.load_scratch_table("alerts", b'{"timestamp":"2026-11-25","rule":{"level":5}}')
        assert engine.duck.execute(f'SELECT "rule.level" FROM {engine.scratch_table}').fetchall() == [(5,)]
