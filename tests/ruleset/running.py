"""The starter ruleset, compiled once, and fresh analyzers on it."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from garrison.analysis.event import Arrival, Verdict
from garrison.analysis.run import Analyzer
from tests.support.reference import reference_path
from tests.support.starter import starter_program

START = 1795576975.0


def shared_cases() -> list[dict[str, Any]]:
    """The cases of current software in the reference data; skips the test without them."""
    return [
        json.loads(line) for line in reference_path("cases/logs-of-today.jsonl").read_bytes().splitlines()
    ]


def judge_all(
    messages: Iterable[tuple[bytes, bytes]], every_s: float = 1.0, queue: str = "1"
) -> list[Verdict]:
    """The verdicts on (location, message), one `every_s` seconds, by one fresh analyzer. `queue` 1 is for logs."""
    analyzer = Analyzer(starter_program(), host_name=b"manager.example")
    verdicts = []
    for count, (location, message) in enumerate(messages):
        verdict = analyzer.analyze(
            Arrival(queue=queue, location=location, message=message, at=START + count * every_s)
        )
        assert verdict is not None, message
        verdicts.append(verdict)
    return verdicts
