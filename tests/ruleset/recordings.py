"""Judges a ruleset on the recorded attacks and the ordinary Windows events of the reference data.

Source: its `attacks/README.md`.
"""

from __future__ import annotations

import json
import lzma
from collections.abc import Callable, Iterable
from pathlib import Path

from garrison.analysis.event import Arrival, Verdict
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer
from tests.ruleset.running import START
from tests.sigma.recorded_attacks import recorded_events

MIN_LEVEL = 7
"""An alert of this level asks for a look, so it counts as a detection or as a false alarm."""


def judge_attacks(program: Program, path: Path, is_sent: Callable[[str], bool] = bool) -> dict[str, bool]:
    """Return for each recording in the file whether it is detected by the logs that `is_sent` accepts.

    The events of a session arrive at once.
    """
    results = {}
    for row in map(json.loads, lzma.decompress(path.read_bytes()).splitlines()):
        sessions = (
            [
                Arrival(session["queue"], session["location"].encode(), log.encode(), START)
                for log in filter(is_sent, session["log"])
            ]
            for session in row["sessions"]
        )
        results[row["id"]] = any(_list_alerts(program, session) for session in sessions)
    return results


def list_false_alarms(program: Program, sigma_folder: Path) -> tuple[list[Verdict], int]:
    """Return the alerts for the recorded events that no public Sigma rule matches, and the number of these events."""
    events = [event.arrival for event in recorded_events(sigma_folder) if not event.expected]
    return _list_alerts(program, events), len(events)


def _list_alerts(program: Program, arrivals: Iterable[Arrival]) -> list[Verdict]:
    firsts = filter(None, map(Analyzer(program, host_name=b"manager").analyze, arrivals))
    verdicts = (verdict for first in firsts for verdict in (first, *first.further))
    return [verdict for verdict in verdicts if verdict.is_alert and verdict.level >= MIN_LEVEL]
