"""`make bench-history`: the history beside the former search over JSON files, and beside ClickHouse.

At scale 1 a day has 3,000,000 events and 1,000,000 alerts, and the run takes 9 GB of disk. The first day is
analyzed, spooled and sealed as in a node. The six other days repeat its alerts with their own dates. All engines
must find the same matches.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from collections import Counter
from datetime import date, timedelta
from itertools import islice
from pathlib import Path
from typing import Any

from benchmarks.history_data import ADDRESS, RARE_NUMBER, RARE_WORD, day_of_events
from benchmarks.history_probe import DAY_S, DAYS
from garrison.alerts.attack import cached_mitre_object
from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, RecordFormatter
from garrison.alerts.rotation import ALERTS_JSON, EVENT_SPOOL, DayFile, OutputStream
from garrison.alerts.spool_record import format_spool_record
from garrison.analysis.native import Verdicts
from garrison.cli.terminal.output import format_table
from garrison.history.folder_store import SegmentFolder
from garrison.history.seal_store import seal_log_file
from garrison.history.segments import KINDS
from garrison.history.source_logs import read_log_file_metadata
from garrison.history.upkeep_store import scan_local_history_folders

ROOT = Path(__file__).resolve().parents[1]
FORMER = "564a2c3"
"""A commit whose search reads the JSON files."""
FIRST_DAY, BEGIN = date(2026, 11, 2), 1793577600
EVENTS_A_DAY, BATCH = 3_000_000, 200
JOB_EVENTS = 100_000
SEARCHES = {
    "address": ("all alerts of one address, 7 days", "0.3 s"),
    "word": ("newest 50 of a rare word, 1 day", "0.4 s"),
    "number": ("the same for a text of digits alone", "0.4 s"),
    "rules": ("count by rule, 7 days", "0.2 s"),
    "histogram": ("histogram by time, rule and agent, 7 days", "0.2 s"),
    "newest": ("newest 50 of all alerts, 7 days", "-"),
    "events": ("events of one address, 1 day", "-"),
}
_ROUND = """
import pathlib, sys, time
from garrison.history.sealer import seal_due_files
from garrison.history.upkeep_store import scan_local_history_folders
print(time.process_time())  # a node has this start behind it
logs, now_ms = pathlib.Path(sys.argv[1]), int(sys.argv[2])
faults = list(seal_due_files(logs, now_ms, int(sys.argv[3])))
if any(survey.find_segments_to_merge() for survey in scan_local_history_folders(logs, now_ms)):
    from garrison.history.merger import merge_due_segments
    faults += merge_due_segments(logs, now_ms)
sys.stdout.writelines(faults)
"""


def _file(logs: Path, stream: OutputStream, day: date = FIRST_DAY) -> Path:
    path = logs / DayFile(stream=stream, day=day).path
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def _run_sealer(logs: Path, at: float, costs: Counter[str]) -> None:
    """Seal and merge as long as a node would, and add the costs. A process of its own shows the memory."""
    now_ms = int(at * 1000)
    while any(
        each.find_files_to_seal(DAY_S) or each.find_segments_to_merge()
        for each in scan_local_history_folders(logs, now_ms)
    ):
        command = [sys.executable, "-c", _ROUND, str(logs), str(now_ms), str(DAY_S)]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as child:
            assert child.stdout is not None
            (start_s, *faults), (_, status, usage) = child.stdout.readlines(), os.wait4(child.pid, 0)
        assert not (faults or status), faults
        costs["seal_s"] += usage.ru_utime + usage.ru_stime - float(start_s)
        costs["seal_mb"] = max(costs["seal_mb"], usage.ru_maxrss // 1024)


def write_week(logs: Path, reference: Path, count: int) -> Counter[str]:
    """Write and seal the data, and return the costs of its first day."""
    context = Context(
        manager_name="manager", cluster_name="cluster", node_name="m1", mitre=cached_mitre_object
    )
    formatter, costs = RecordFormatter(SinkPlan(alerts_text=False, spool=True), context), Counter[str]()
    events, first = day_of_events(reference, BEGIN, count), _file(logs, ALERTS_JSON)
    with first.open("wb") as alerts, _file(logs, EVENT_SPOOL).open("wb") as spool:
        for stream in (ALERTS_JSON, EVENT_SPOOL):
            (logs / stream.link_path).hardlink_to(_file(logs, stream))
        while batch := list(islice(events, BATCH)):
            verdicts = Verdicts(batch)
            began = time.process_time()
            records = formatter.format_batch(verdicts, alerts.tell())
            alerts.write(records.files[ALERTS_JSON])
            for encoded in records.spool:
                spool.write(format_spool_record(encoded, costs["sequence"]))
                costs["sequence"] += encoded.events
            costs.update(spool_s=time.process_time() - began, count=len(batch))
            if costs["count"] % (10 * BATCH) == 0:
                _run_sealer(logs, batch[-1][0].at, costs)
    _run_sealer(logs, BEGIN + 2 * DAY_S, costs)
    costs["json"] = first.stat().st_size
    for folder in (SegmentFolder(logs, kind) for kind in KINDS):
        costs[folder.kind] = sum(map(folder.get_size_bytes, folder.list_segments()))
    for day in (FIRST_DAY + timedelta(number) for number in range(1, DAYS)):
        head = f'{{"timestamp":"{day}'.encode()
        with first.open("rb") as source, _file(logs, ALERTS_JSON, day).open("wb") as copy:
            copy.writelines(head + line[len(head) :] for line in source)
        list(
            seal_log_file(
                SegmentFolder(logs, "alerts"), read_log_file_metadata(_file(logs, ALERTS_JSON, day))
            )
        )
    return costs


def _probe(python: str, engine: str, logs: Path, source: Path) -> dict[str, Any]:
    command = [
        python,
        ROOT / "benchmarks/history_probe.py",
        engine,
        logs,
        str(BEGIN),
        ADDRESS,
        RARE_WORD,
        RARE_NUMBER,
    ]
    return json.loads(subprocess.check_output(command, env={**os.environ, "PYTHONPATH": str(source)}))


def _former(folder: Path, logs: Path) -> dict[str, Any]:
    archive = subprocess.run(["git", "-C", ROOT, "archive", FORMER, "src"], capture_output=True)
    if archive.returncode:
        print(f"This checkout lacks the commit {FORMER}, so its column is empty.")
        return {}
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    return _probe(sys.executable, "former", logs, folder / "src")


def job_rows(logs: Path, reference: Path, events: float) -> list[list[str]]:
    """Return the rows of jobs over the first JOB_EVENTS."""
    until = BEGIN + DAY_S * min(1, JOB_EVENTS / events)
    command = [
        sys.executable,
        "-m",
        "benchmarks.rehearsal",
        logs,
        reference.resolve(),
        str(BEGIN),
        str(until),
    ]
    run = json.loads(subprocess.check_output(command, cwd=ROOT))
    rows = [
        ["rehearsal, events a second", f"{run['rehearsal']['rate']:,.0f}", "35,000"],
        ["  its start and its memory", f"{run['rehearsal']['start_s']:.1f} s, {run['mb']} MB", "-"],
        *([f"  one pass alone: {name}", f"{cost:.0f} µs", "-"] for name, cost in run["stages"].items()),
        ["  hunt for 10,000 indicators, events a second", f"{run['hunt']['rate']:,.0f}", "-"],
        ["  check for silence, CPU", f"{run['quiet']['all_s']:.1f} s", "-"],
    ]
    return [[what, "-", now, "-", goal] for what, now, goal in rows]


def result_table(
    costs: dict[str, float],
    former: dict[str, Any],
    present: dict[str, Any],
    chdb: dict[str, Any],
    jobs: list[list[str]],
) -> str:
    """Return the table; the goals hold for scale 1."""
    rows = []
    for name, (what, goal) in SEARCHES.items():
        runs = [each.get(name) for each in (former, present, chdb)]
        assert len({run["matched"] for run in runs if run}) == 1, f"the engines disagree about {what}: {runs}"
        rows.append([f"{what}, CPU", *(f"{run['cpu']:.2f} s" if run else "-" for run in runs), goal])
    peaks = [
        f"{max(run['mb'] for run in each.values()):.0f} MB" if each else "-" for each in (former, present)
    ]
    spool_us, seal_us = (costs[name] / costs["count"] * 1e6 for name in ("spool_s", "seal_s"))
    rows += [
        ["memory of a search at its peak", *peaks, "-", "150 MB"],
        [
            "disk for a day of alerts",
            f"{costs['json'] / 1e6:.0f} MB",
            f"{costs['alerts'] / 1e6:.1f} MB",
            "-",
            "60 MB",
        ],
        ["disk for a day of events", "-", f"{costs['events'] / 1e6:.1f} MB", "-", "-"],
        ["cost for each event, all in", "0", f"{spool_us + seal_us:.1f} µs", "-", "6 µs"],
        ["  of that in the analyzer", "0", f"{spool_us:.1f} µs", "-", "-"],
        ["memory of the sealer at its peak", "-", f"{costs['seal_mb']} MB", "-", "-"],
    ]
    return format_table(
        [f"{costs['count']:,} events a day", FORMER, "now", "chdb", "goal at scale 1"], rows + jobs
    )


def main() -> None:
    """Make the data, measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--scale", type=float, default=1.0, help="share of the full size (default: 1)")
    parser.add_argument("--reference", type=Path, default=ROOT.parent / "shared", help="the reference data")
    parser.add_argument("--chdb", metavar="PYTHON", help="a Python with the package chdb")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keep the data here, and use them again")
    options = parser.parse_args()
    if not (options.reference / "ruleset/full").is_dir():
        parser.error(f"{options.reference} has no reference data")
    os.environ["TZ"] = "UTC"
    time.tzset()
    with tempfile.TemporaryDirectory() as scratch:
        logs = (options.keep or Path(scratch)).resolve() / f"logs-{options.scale:g}"
        if not (saved := logs / "costs.json").exists():
            saved.write_text(
                json.dumps(write_week(logs, options.reference, int(EVENTS_A_DAY * options.scale)))
            )
        present = _probe(sys.executable, "present", logs, ROOT / "src")
        chdb = _probe(options.chdb, "chdb", logs, ROOT / "src") if options.chdb else {}
        costs = json.loads(saved.read_text())
        jobs = job_rows(logs, options.reference, costs["count"])
        print(result_table(costs, _former(Path(scratch), logs), present, chdb, jobs))


if __name__ == "__main__":
    main()
