"""A search finds the generated alerts of the hours before a run."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

from garrison.bench.run import generate_synthetic_past_alerts, synthetic_alerts_file_path
from tests.history.written import times_of

NOW = datetime(2026, 11, 25, 12, 0, tzinfo=UTC)


def test_generated_past_alerts_are_searchable_and_dated_within_the_last_day(tmp_path: Path) -> None:
    path = tmp_path / "alerts" / synthetic_alerts_file_path(NOW)
    path.parent.mkdir(parents=True)
    path.write_bytes(b"".join(generate_synthetic_past_alerts(100, NOW.timestamp(), 10)))
    times = times_of(tmp_path)
    assert len(times) == 100
    assert NOW.timestamp() - 86400 < times[0] < times[-1] < NOW.timestamp()
