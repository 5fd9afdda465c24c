"""A small stream against a fixed piece of work in the same process: has the analysis become slower?

    python -m benchmarks.smoke             prints the ratio and what is recorded for this Python and form
    python -m benchmarks.smoke --record    records it, after a change that is meant

The stream is the starter ruleset's own samples, alerts encoded; the fixed work does what the analysis does in small:
expressions, tables, JSON. A machine that is slow or busy is so for both, which take turns every few milliseconds.
"""

from __future__ import annotations

import argparse
import gc
import json
import re
import statistics
import sys
import time
from collections.abc import Callable
from functools import cache
from pathlib import Path

import orjson

from garrison.alerts.line import AlertLineEncoder
from garrison.alerts.record import Context
from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer, get_build_variant
from garrison.ruleset import FOLDER

SAMPLES = Path(__file__).resolve().parents[1] / "tests/ruleset/samples"
RECORD = Path(__file__).with_name("smoke.json")
WORSE = 1.2
"""A ratio above the recorded one by this factor is a fault."""
ROUNDS = 25
FAR = 40_000
_LINE = b"Mar  3 10:00:00 gate sshd[411]: Accepted password for ana from 203.0.113.9 port 4001 ssh2"
_FIELDS = re.compile(rb"for (\S+) from (\S+) port (\d+)")


def kind() -> str:
    """Return the Python version and the form of a recorded ratio, such as `3.11 plain`."""
    return f"{sys.version_info[0]}.{sys.version_info[1]} {get_build_variant()}"


def processor() -> str:
    """Maker, family and model of the processor, as the ratio of two works differs between them; empty where unknown."""
    try:
        text = Path("/proc/cpuinfo").read_text()
    except OSError:
        return ""
    found = (
        re.search(rf"^{name}\s*: (.+)$", text, re.MULTILINE) for name in ("vendor_id", "cpu family", "model")
    )
    return " ".join(each[1] for each in found if each)


def recorded() -> float | None:
    """The recorded ratio of this kind and processor, or the highest of others; None where none is."""
    found = json.loads(RECORD.read_text()).get(kind(), {})
    return found.get(processor()) or max(found.values(), default=None)


def stream() -> list[Arrival]:
    """The samples without a product, a thousand a second. The recorded ratios were measured on this set."""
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


@cache
def _far_table() -> dict[bytes, bytes]:
    """Larger than the processor's near memory: neighbors that crowd it then slow both works alike."""
    return {b"%d" % (number * 7_919 % FAR): b"x%d" % number for number in range(FAR)}


@cache
def _far_names() -> list[bytes]:
    return list(_far_table())


def fixed_work(times: int) -> int:
    """The same work each time."""
    size = 0
    far, names = _far_table(), _far_names()
    for number in range(times):
        line = _LINE + b" %d" % number
        for step in range(6):
            size += len(far[names[(number * 7_919 + step * 104_729) % FAR]])
        table: dict[bytes, bytes] = {}
        for word in line.split():
            table.setdefault(word.lower(), word)
        found = _FIELDS.search(line)
        assert found is not None
        values = [value.decode() for value in (*found.groups(), *table.values())]
        size += len(orjson.dumps(dict(zip(values, values, strict=True))))
    return size


def measure(rounds: int = ROUNDS) -> float:
    """CPU of one event over that of one piece of fixed work: the median of all rounds."""
    program = compile_program(load_ruleset_from_folder(FOLDER))
    analyzer, lines = Analyzer(program, host_name=b"gate"), AlertLineEncoder(Context(manager_name="gate"))
    arrivals = stream()

    def judge_all() -> None:
        for arrival in arrivals:
            verdict = analyzer.analyze(arrival)
            if verdict is not None and verdict.is_alert:
                lines.encode_alert(verdict, "1.1")

    judge_all()
    times = len(arrivals)
    fixed_work(times)
    was_enabled = gc.isenabled()
    gc.collect()
    gc.disable()  # a collection would fall into one of the two by chance
    try:
        ratios = [_cpu(judge_all) / _cpu(lambda: fixed_work(times)) for _ in range(rounds)]
    finally:
        if was_enabled:
            gc.enable()
    return statistics.median(ratios)


def _cpu(work: Callable[[], object]) -> float:
    before = time.thread_time()
    work()
    return time.thread_time() - before


def main() -> int:
    """The ratio on standard output; 1 where it is worse than what is recorded allows."""
    parser = argparse.ArgumentParser(prog="benchmarks.smoke", description=__doc__.partition("\n")[0])
    parser.add_argument("--record", action="store_true", help="record the ratio of this Python and form")
    wanted = parser.parse_args()
    ratio, before = measure(), recorded()
    print(f"{kind()}: {ratio:.2f}, recorded {'nothing' if before is None else before}")
    if wanted.record:
        everything = json.loads(RECORD.read_text()) if RECORD.exists() else {}
        everything.setdefault(kind(), {})[processor()] = round(ratio, 2)
        RECORD.write_text(json.dumps(everything, indent=1, sort_keys=True) + "\n")
        return 0
    return 1 if before is not None and ratio > before * WORSE else 0


if __name__ == "__main__":
    sys.exit(main())
