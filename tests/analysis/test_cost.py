"""The analysis does no more work for an event than before. Calls are counted, because a clock varies by processor."""

from __future__ import annotations

import cProfile
import json
from pathlib import Path

from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, RecordFormatter
from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer
from garrison.ruleset import FOLDER

SAMPLES = Path(__file__).resolve().parents[1] / "ruleset/samples"
CALLS = 332
"""Calls for each event of the plain form. Raise it with a change that is meant to cost more."""


def stream() -> list[Arrival]:
    """The starter ruleset's samples without a product, a thousand a second."""
    logs: list[bytes] = []
    for path in sorted(SAMPLES.glob("*.jsonl")):
        for line in path.read_text("utf-8").splitlines():
            sample = json.loads(line)
            for log in () if "product" in sample else sample["logs"]:
                text = log[1] if isinstance(log, list) else log
                logs.append((text if isinstance(text, str) else json.dumps(text)).encode())
    return [
        Arrival(queue="1", location=b"/var/log/x", message=log, at=1.7e9 + number / 1_000)
        for number, log in enumerate(logs)
    ]


def test_an_event_needs_at_most_a_fifth_more_calls_than_recorded() -> None:
    analyzer = Analyzer(compile_program(load_ruleset_from_folder(FOLDER)), host_name=b"gate")
    lines, arrivals = RecordFormatter(SinkPlan(), Context(manager_name="gate")), stream()

    def judge_all() -> None:
        for arrival in arrivals:
            verdict = analyzer.analyze(arrival)
            if verdict is not None and verdict.is_alert:
                lines.format_alert(verdict, "1.1")

    judge_all()  # patterns and indexes are built at their first use
    with cProfile.Profile() as profile:
        judge_all()
    calls = sum(entry.callcount for entry in profile.getstats())
    assert len(arrivals) > 300
    assert calls / len(arrivals) <= CALLS * 1.2
