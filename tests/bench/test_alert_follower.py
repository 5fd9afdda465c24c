"""Alert files are read from their current end, and over a rotation."""

from __future__ import annotations

import asyncio
from pathlib import Path

from garrison.bench.alert_follower import AlertFollower


def test_follower_skips_existing_alerts_and_reads_a_new_file_from_the_start(tmp_path: Path) -> None:
    path, missing = tmp_path / "alerts.json", tmp_path / "later.json"
    path.write_bytes(b"old\n")
    follower = AlertFollower("run", [path, missing])
    with path.open("ab") as file:
        file.write(b"one\ntwo\n")
    follower.read_new_alerts()
    assert follower.reader.records == 2
    with path.open("ab") as file:
        file.write(b"three\n")
    path.rename(tmp_path / "rotated.json")
    path.write_bytes(b"four\n")
    missing.write_bytes(b"five\n")
    asyncio.run(follower.stop())
    assert follower.reader.records == 5
