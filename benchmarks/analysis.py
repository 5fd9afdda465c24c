"""Measures the analysis: events per CPU-second in one process, alerts encoded, and where the time goes.

    python -m benchmarks.analysis [--reference DIR] [--rounds 5] [--json FILE]

Reads the full reference ruleset, the mixed corpus and the logs from the reference folder. Each stream is judged by one
analyzer: once to warm up, as a node that has just begun does not count, then `--rounds` times; the median counts. CPU
seconds, not wall time, so that a busy machine disturbs less. The shares are measured stage by stage, each by itself.
`make bench-compiled` measures the compiled form (docs/decisions/019-compiled-form.md).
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

from garrison.alerts.line import AlertLineEncoder
from garrison.alerts.record import Context
from garrison.analysis.compile import compile_program
from garrison.analysis.decoders.decode import EventDecoder
from garrison.analysis.decoders.predecode import Header, split_syslog_header
from garrison.analysis.event import LOCAL_AGENT, Arrival, Event
from garrison.analysis.modules.stored_windows_event import is_agent_message, to_agent_message
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer, get_build_variant
from tests.support.reference import load_full_ruleset

CONTEXT = Context(manager_name="manager", cluster_name="wazuh", node_name="node01")
ALERTING = 0.58
"""Share of alerting events in the mixed stream, as in the figures of the C engine that it is compared with."""

A_SECOND = 1_000
"""How many events come in a second of the arrivals' own time: a busy node, not one event a second."""

MIN_EVENTS = 2_000
"""Shorter streams are repeated, so that a round is long enough to be measured."""

BEST_OF = 3
"""Runs of each stage; the quickest one counts."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """One stream: its size, what it gave, and the median over all rounds."""

    stream: str
    events: int
    mean_bytes: int
    alerts_percent: float
    events_per_cpu_s: int
    us_per_event: float
    shares_percent: dict[str, int]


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
    print(f"the analysis is {get_build_variant()}")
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
            "form": get_build_variant(),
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
    """The stream judged `rounds` times, and once more for the shares."""
    logs = logs * max(1, -(-MIN_EVENTS // len(logs)))
    arrivals = [
        Arrival(choose_queue(log), b"/var/log/x", log, 1.7e9 + number / A_SECOND)
        for number, log in enumerate(logs)
    ]
    analyzer, lines = Analyzer(program, host_name=b"manager"), AlertLineEncoder(CONTEXT)
    alerts = _judge_all(analyzer, lines, arrivals)
    seconds = [_timed(lambda: _judge_all(analyzer, lines, arrivals))[1] for _ in range(rounds)]
    median = statistics.median(seconds)
    return Result(
        stream=name,
        events=len(arrivals),
        mean_bytes=round(statistics.fmean(map(len, logs))),
        alerts_percent=round(100 * alerts / len(arrivals), 1),
        events_per_cpu_s=round(len(arrivals) / median),
        us_per_event=round(1e6 * median / len(arrivals), 1),
        shares_percent=_shares(program, arrivals),
    )


def _judge_all(analyzer: Analyzer, lines: AlertLineEncoder, arrivals: Sequence[Arrival]) -> int:
    alerts = 0
    for number, arrival in enumerate(arrivals):
        verdict = analyzer.analyze(arrival)
        if verdict is not None and verdict.is_alert:
            lines.encode_alert(verdict, f"{int(arrival.at)}.{number}")
            alerts += 1
    return alerts


def _shares(program: Program, arrivals: Sequence[Arrival]) -> dict[str, int]:
    """Return each stage's share of the time in percent. Stages run alone; the remainder counts for the rules."""
    analyzer, lines = Analyzer(program, host_name=b"manager"), AlertLineEncoder(CONTEXT)
    _judge_all(analyzer, lines, arrivals)
    whole = _least(lambda: _judge_all(analyzer, lines, arrivals))
    headers = [split_syslog_header(each.message) for each in arrivals]
    gates: list[set[int] | None] = [None] * len(headers)
    spent = {
        "header": _least(lambda: [split_syslog_header(each.message) for each in arrivals]),
        "prefilter": 0.0,
    }
    if program.prefilter is not None:
        scan = program.prefilter.create_scanner().scan
        gates = [scan(each.log) for each in headers]
        spent["prefilter"] = _least(lambda: [scan(each.log) for each in headers])
    decoding = EventDecoder(program.decoders)
    waiting = [
        [_event_of(each, header) for each, header in zip(arrivals, headers, strict=True)]
        for _ in range(BEST_OF)
    ]
    spent["decode"] = _least(lambda: _decode_all(decoding, waiting.pop(), gates, headers))
    verdicts = [verdict for each in arrivals if (verdict := analyzer.analyze(each)) is not None]
    alerts = [verdict for verdict in verdicts if verdict.is_alert]
    spent["encode"] = _least(lambda: [lines.encode_alert(verdict, "1.1") for verdict in alerts])
    shares = {stage: round(100 * seconds / whole) for stage, seconds in spent.items()}
    return {**shares, "rules": 100 - sum(shares.values())}


def _least(work: Callable[[], object]) -> float:
    """CPU-seconds of the quickest of a few runs."""
    return min(_timed(work)[1] for _ in range(BEST_OF))


def _event_of(arrival: Arrival, header: Header) -> Event:
    return Event(
        at=arrival.at,
        queue=arrival.queue,
        agent_id=LOCAL_AGENT,
        location=arrival.location,
        hostname=header.hostname or b"",
        full_log=arrival.message,
        log=header.log,
        size=len(header.log),
        timestamp=header.timestamp,
        program_name=header.program_name,
    )


def _decode_all(
    decoding: EventDecoder,
    events: Sequence[Event],
    gates: Sequence[set[int] | None],
    headers: Sequence[Header],
) -> None:
    for event, hits, header in zip(events, gates, headers, strict=True):
        decoding.decode(event, hits, follows_byte=header.follows_byte)


def table(results: Sequence[Result]) -> str:
    """The results for a terminal."""
    head = f"{'stream':<22}{'events':>8}{'bytes':>7}{'alerts':>8}{'events/CPU-s':>14}{'us':>7}   where"
    rows = [head]
    for each in results:
        where = ", ".join(f"{stage} {share} %" for stage, share in each.shares_percent.items())
        rows.append(
            f"{each.stream:<22}{each.events:>8}{each.mean_bytes:>7}{each.alerts_percent:>7}%"
            f"{each.events_per_cpu_s:>14,}{each.us_per_event:>7}   {where}"
        )
    return "\n".join(rows)


if __name__ == "__main__":
    sys.exit(main())
