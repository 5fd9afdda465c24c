"""The file through which lines reach the engine."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path

import pytest

from garrison.history.database import HistoryDatabase


def test_lines_reach_the_database_without_memfd_support(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr("os.memfd_create", raising=False)
    with closing(HistoryDatabase(tmp_path)) as engine:
        engine.add(b'{"level":5}')
        assert engine.duck.execute("FROM read_ndjson(?)", [engine.lines_path]).fetchall() == [(5,)]
