"""Measures the public Sigma rules on recorded Windows events: what they detect, and what they cost.

    python -m benchmarks.sigma_rules [--reference DIR] [--rules DIR] [--rounds 7] [--differences]

The starter ruleset runs with and without the Sigma rules in turn, and the median of the CPU seconds counts. The time
covers the agent's JSON and XML, the rule tree and the Sigma rules; it does not cover the writing of alerts.
"""

from __future__ import annotations

import argparse
import gc
import json
import statistics
import sys
import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer
from garrison.analysis.sigma.model import encode_rule_set
from garrison.analysis.source import SourceFile
from garrison.ruleset import FOLDER
from garrison.sigma.convert import SourceOptions, convert_sigma_files
from garrison.sigma.rule_ids import RuleIdMap
from tests.sigma.recorded_attacks import RecordedEvent, matched_uuids, public_rules, recorded_events

BATCH = 100
SCRIPT_LINE = "Get-ChildItem -Path $folder | Sort-Object Length | ForEach-Object { Write-Host $_.Name }\n"


def main(arguments: Sequence[str] | None = None) -> int:
    """Print the figures; return 2 without the reference data."""
    parser = argparse.ArgumentParser(prog="benchmarks.sigma_rules", description=__doc__.partition("\n")[0])
    parser.add_argument(
        "--reference", type=Path, default=Path("../shared"), help="folder of the reference data"
    )
    parser.add_argument(
        "--rules", type=Path, help="a checkout of SigmaHQ/sigma, instead of the rules for Windows"
    )
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--differences", action="store_true", help="list missed and additional matches")
    options = parser.parse_args(arguments)
    folder = options.reference / "sigma"
    if not folder.is_dir():
        print(f"{folder}: the reference data is absent", file=sys.stderr)
        return 2
    paths = sorted(options.rules.glob("rules*/**/*.yml")) if options.rules else []
    files = [SourceFile(path=str(path), text=path.read_bytes()) for path in paths] or public_rules(folder)
    conversion = convert_sigma_files(files, SourceOptions(), RuleIdMap().get_or_assign_id)
    print(f"rules that convert: {len(conversion.rules)} of {len(files)}")
    starter = load_ruleset_from_folder(FOLDER)
    sigma_set = SourceFile(path="public.sigma.jsonl", text=encode_rule_set(conversion.rules.values()))
    without = Analyzer(compile_program(starter), host_name=b"manager")
    begun = time.process_time()
    loaded = Analyzer(
        compile_program(replace(starter, rules=(*starter.rules, sigma_set))), host_name=b"manager"
    )
    print(f"loaded in {time.process_time() - begun:.1f} CPU-seconds")
    results = [(event, matched_uuids(loaded.analyze(event.arrival))) for event in recorded_events(folder)]
    _print_shares(results)
    for event, matched in results if options.differences else ():
        for uuid in sorted((event.expected ^ matched) - event.disputed):
            print("additional" if uuid in matched else "missed", event.name, conversion.paths.get(uuid, uuid))
    gc.freeze()
    _print_speed("recorded events", [event.arrival for event, _ in results], loaded, without, options.rounds)
    for size in (1_500, 30_000):
        _print_speed(f"scripts of {size} characters", [_script(size)] * 50, loaded, without, options.rounds)
    print(f"events that reached the time limit: {loaded.state.memory.unfinished}")
    return 0


def _print_shares(results: list[tuple[RecordedEvent, set[str]]]) -> None:
    pairs = [(event, uuid, uuid in matched) for event, matched in results for uuid in event.expected]
    for label, outcomes in {
        "regression tests of SigmaHQ": [
            (uuid, hit) for event, uuid, hit in pairs if uuid in event.regression
        ],
        "attack events that raise a right rule": [(event.name, hit) for event, _, hit in pairs],
        "rules that are seen": [(uuid, hit) for _, uuid, hit in pairs],
        "pairs of event and rule": [(event.name + uuid, hit) for event, uuid, hit in pairs],
    }.items():
        print(f"{label}: {len({key for key, hit in outcomes if hit})} of {len(dict(outcomes))}")
    additional = sum(len(matched - event.expected - event.disputed) for event, matched in results)
    print(f"matches that no other engine has: {additional}")


def _script(size: int) -> Arrival:
    xml = (
        "<Event><System><EventID>4104</EventID><Channel>PowerShellCore/Operational</Channel></System><EventData>"
        f"<Data Name='ScriptBlockText'>{(SCRIPT_LINE * size)[:size]}</Data></EventData></Event>"
    )
    return Arrival("f", b"EventChannel", json.dumps({"Event": xml}).encode(), 2e9)


def _print_speed(
    label: str, arrivals: list[Arrival], loaded: Analyzer, without: Analyzer, rounds: int
) -> None:
    times = [(_cpu_s(loaded, arrivals), _cpu_s(without, arrivals)) for _ in range(rounds)]
    slow, fast = (len(arrivals) / statistics.median(each) for each in zip(*times, strict=True))
    print(
        f"{label} per CPU-second: {slow:,.0f} with Sigma rules, {fast:,.0f} without ({fast / slow:.1f} times)"
    )


def _cpu_s(analyzer: Analyzer, arrivals: list[Arrival]) -> float:
    begun = time.process_time()
    for start in range(0, len(arrivals), BATCH):
        analyzer.analyze_batch(arrivals[start : start + BATCH])
    return time.process_time() - begun


if __name__ == "__main__":
    sys.exit(main())
