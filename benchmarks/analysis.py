"""Measures the analysis: events per CPU-second in one process, in batches as a node analyzes them.

    python -m benchmarks.analysis [--reference DIR] [--rounds 5] [--json FILE]

Reads the full reference ruleset, the mixed corpus and the logs from the reference folder. Each stream is judged by one
analyzer: once to warm up, as a node that has just begun does not count, then `--rounds` times; the median counts. CPU
seconds, not wall time, so that a busy machine disturbs less.
The time has no alert lines; `garrison bench` measures a whole node.
"""

from __future__ import annotations

import argparse
import gc
import json
import resource
import statistics
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any

from garrison.alerts.record import Context
from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.modules.stored_windows_event import is_agent_message, to_agent_message
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer
from tests.support.reference import load_full_ruleset

CONTEXT = Context(manager_name="manager", cluster_name="wazuh", node_name="node01")
ALERTING = 0.58
"""Share of alerting events in the mixed stream, as in the figures of the C engine that it is compared with."""

A_SECOND = 1_000
"""How many events come in a second of the arrivals' own time: a busy node, not one event a second."""

BATCH_EVENTS = 500

MIN_EVENTS = 2_000
"""Shorter streams are repeated, so that a round is long enough to be measured."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """One stream: its size, what it gave, and the median over all rounds."""

    stream: str
    events: int
    mean_bytes: int
    alerts_percent: float
    events_per_cpu_s: int
    us_per_event: float


def main(arguments: Sequence[str] | None = None) -> int:
    """Prints the table; 2 where the reference data is absent."""
    parser = argparse.ArgumentParser(prog="benchmarks.analysis", description=__doc__.partition("\n")[0])
    parser.add_argument(
        "--reference", type=Path, default=Path("../shared"), help="folder of the reference data"
    )
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--json", type=Path, help="write the figures there as well")
    parser.add_argument(
        "--mixed-log",
        type=Path,
        help="write the mixed corpus there, for `garrison bench --log`; measure nothing",
    )
    wanted = parser.parse_args(arguments)
    if not (wanted.reference / "ruleset/full").is_dir():
        print(
            f"no reference ruleset in {wanted.reference}: name its folder with --reference", file=sys.stderr
        )
        return 2
    program, cpu_s = _timed(
        lambda: compile_program(load_full_ruleset(wanted.reference))
    )
    memory_mb = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024
    print(f"{len(program.rules)} rules compiled in {cpu_s:.2f} CPU-seconds, {memory_mb:.0f} MB resident")
    gc.collect()
    gc.freeze()
    streams = read_streams(wanted.reference, program)
    if wanted.mixed_log:
        lines = [log for log in streams[0][1] if b"\n" not in log]
        wanted.mixed_log.write_bytes(b"\n".join(lines) + b"\n")
        return 0
    results = [measure(name, logs, program, wanted.rounds) for name, logs in streams]
    print(table(results))
    if wanted.json:
        figures = {
            "compile_cpu_s": cpu_s,
            "memory_mb": memory_mb,
            "streams": [asdict(each) for each in results],
        }
        wanted.json.write_text(json.dumps(figures, indent=1) + "\n")
    return 0


def read_streams(reference: Path, program: Program) -> list[tuple[str, list[bytes]]]:
    """The mixed corpus first, then the corpus alone, then each real log; by name."""
    cases = map(json.loads, (reference / "ruleset/cases.jsonl").read_text("utf-8").splitlines())
    corpus = [to_agent_message(log.encode("utf-8", "surrogateescape")) for case in cases for log in case["logs"]]
    logs = [
        (path.name, path.read_bytes().splitlines()) for path in sorted((reference / "logs").glob("*.log"))
    ]
    return [("mixed corpus", mixed(corpus, logs, program)), ("corpus alone", corpus), *logs]


def mixed(corpus: list[bytes], logs: list[tuple[str, list[bytes]]], program: Program) -> list[bytes]:
    """The corpus with as many ordinary lines between as leave `ALERTING` of all to raise an alert."""
    analyzer = Analyzer(program, host_name=b"manager")
    alerting = sum(map(partial(_alerts, analyzer), corpus))
    ordinary = (line for lines in zip(*(lines for _, lines in logs), strict=False) for line in lines)
    quiet = (line for line in ordinary if not _alerts(analyzer, line))
    wanted = max(0, round(alerting / ALERTING) - len(corpus))
    fillers = list(islice(quiet, wanted))
    every = max(1, len(corpus) // max(1, len(fillers)))
    stream: list[bytes] = []
    for number, log in enumerate(corpus):
        stream.append(log)
        if number % every == 0 and fillers:
            stream.append(fillers.pop())
    return stream + fillers


def choose_queue(log: bytes) -> str:
    """Return the queue on which an agent sends this log."""
    return "f" if is_agent_message(log) else "1"


def _alerts(analyzer: Analyzer, log: bytes) -> bool:
    verdict = analyzer.analyze(Arrival(choose_queue(log), b"/var/log/x", log, 1.7e9))
    return verdict is not None and verdict.is_alert


def _timed(work: Callable[[], Any]) -> tuple[Any, float]:
    before = time.process_time()
    found = work()
    return found, time.process_time() - before


def measure(name: str, logs: list[bytes], program: Program, rounds: int) -> Result:
    """The stream judged `rounds` times."""
    logs = logs * max(1, -(-MIN_EVENTS // len(logs)))
    arrivals = [
        Arrival(choose_queue(log), b"/var/log/x", log, 1.7e9 + number / A_SECOND)
        for number, log in enumerate(logs)
    ]
    analyzer = Analyzer(program, host_name=b"manager")
    alerts = sum(verdict.is_alert for _, verdict in analyzer.analyze_batch(arrivals).to_list())
    seconds = [_timed(lambda: _judge_all(analyzer, arrivals))[1] for _ in range(rounds)]
    median = statistics.median(seconds)
    return Result(
        stream=name,
        events=len(arrivals),
        mean_bytes=round(statistics.fmean(map(len, logs))),
        alerts_percent=round(100 * alerts / len(arrivals), 1),
        events_per_cpu_s=round(len(arrivals) / median),
        us_per_event=round(1e6 * median / len(arrivals), 1),
    )


def _judge_all(analyzer: Analyzer, arrivals: Sequence[Arrival]) -> None:
    for start in range(0, len(arrivals), BATCH_EVENTS):
        analyzer.analyze_batch(arrivals[start : start + BATCH_EVENTS])


def table(results: Sequence[Result]) -> str:
    """The results for a terminal."""
    head = f"{'stream':<22}{'events':>8}{'bytes':>7}{'alerts':>8}{'events/CPU-s':>14}{'us':>7}"
    rows = [head]
    for each in results:
        rows.append(
            f"{each.stream:<22}{each.events:>8}{each.mean_bytes:>7}{each.alerts_percent:>7}%"
            f"{each.events_per_cpu_s:>14,}{each.us_per_event:>7}"
        )
    return "\n".join(rows)


if __name__ == "__main__":
    sys.exit(main())
