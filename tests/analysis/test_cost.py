"""A batch of ordinary events stays in the core. Calls are counted, because a clock varies by processor."""

from __future__ import annotations

import cProfile
import json
from pathlib import Path

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer
from garrison.ruleset import FOLDER

SAMPLES = Path(__file__).resolve().parents[1] / "ruleset/samples"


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


def test_a_batch_makes_no_python_call_for_each_event() -> None:
    analyzer, arrivals = (
        Analyzer(compile_program(load_ruleset_from_folder(FOLDER)), host_name=b"gate"),
        stream(),
    )
    with cProfile.Profile(builtins=False) as profile:
        verdicts = analyzer.analyze_batch(arrivals)
    assert len(verdicts) == len(arrivals) > 300
    assert sum(entry.callcount for entry in profile.getstats()) < 10
