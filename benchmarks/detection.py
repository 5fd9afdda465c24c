"""Prints how many recorded attacks three rulesets detect, and how often they alert on ordinary events.

    python -m benchmarks.detection [--misses]

It reads the recordings, the stock ruleset and SigmaHQ's rules from the reference data.
"""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Sequence
from dataclasses import replace

from garrison.analysis.compile import compile_program
from garrison.analysis.program import Program
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.sigma.model import encode_rule_set
from garrison.analysis.source import SourceFile
from garrison.ruleset import FOLDER
from garrison.sigma.convert import SourceOptions, convert_sigma_files
from garrison.sigma.rule_ids import RuleIdMap
from tests.ruleset.recordings import MIN_LEVEL, judge_attacks, list_false_alarms
from tests.ruleset.servers import find_failed_server_cases
from tests.sigma.recorded_attacks import public_rules
from tests.support.json_lines import read_rows
from tests.support.reference import ROOT, load_full_ruleset

DEFAULT_CHANNELS = re.compile(r"<Channel>(?:Application|Security|System)<")
DROPPED_BY_DEFAULT = re.compile(
    r"<EventID>(?:4656|4658|4660|4663|4670|4690|4703|4907|5145|5152|5156|5157|5447)<"
)
WINDOWS, CLOUDTRAIL = "attacks/windows.jsonl.xz", "attacks/cloudtrail.jsonl.xz"
SERVERS = "cases/logs-of-servers.jsonl"


def main(arguments: Sequence[str] | None = None) -> int:
    """Print the table; return 2 without the reference data."""
    parser = argparse.ArgumentParser(prog="benchmarks.detection", description=__doc__.partition("\n")[0])
    parser.add_argument(
        "--misses", action="store_true", help="name the recordings that the starter rules miss"
    )
    options = parser.parse_args(arguments)
    for name in (WINDOWS, CLOUDTRAIL, SERVERS, "sigma", "ruleset/full"):
        if not (ROOT / name).exists():
            print(
                f"{ROOT / name} is missing: put the reference data at ../shared, or set GARRISON_REFERENCE",
                file=sys.stderr,
            )
            return 2
    programs = _compile_rulesets()
    columns = [_judge(program) for program in programs.values()]
    print(f"{f'an alert of level {MIN_LEVEL} or more':<46}", *(f"{name:>22}" for name in programs))
    for row in columns[0]:
        print(f"{row:<46}", *(f"{column[row]:>22}" for column in columns))
    for path in (WINDOWS, CLOUDTRAIL) if options.misses else ():
        results = judge_attacks(programs["starter"], ROOT / path)
        print(*(f"missed: {name}" for name, is_detected in results.items() if not is_detected), sep="\n")
    return 0


def _compile_rulesets() -> dict[str, Program]:
    starter = load_ruleset_from_folder(FOLDER)
    sigma = convert_sigma_files(public_rules(ROOT / "sigma"), SourceOptions(), RuleIdMap().get_or_assign_id)
    sigma_set = SourceFile(path="public.sigma.jsonl", text=encode_rule_set(sigma.rules.values()))
    return {
        "stock rules": compile_program(load_full_ruleset()),
        "starter": compile_program(starter),
        "starter and SigmaHQ": compile_program(replace(starter, rules=(*starter.rules, sigma_set))),
    }


def _judge(program: Program) -> dict[str, str]:
    """Return one column of the table."""
    column = {}
    for title, path, is_sent in (
        ("Windows attacks", WINDOWS, bool),
        ("  with a stock agent's default channels", WINDOWS, _is_sent_by_default),
        ("CloudTrail calls", CLOUDTRAIL, bool),
    ):
        results = judge_attacks(program, ROOT / path, is_sent)
        column[title] = _format_share(sum(results.values()), len(results))
    alerts, events = list_false_alarms(program, ROOT / "sigma")
    column["alerts for ordinary Windows events"] = f"{len(alerts)} in {events}"
    cases, failed = len(read_rows(ROOT / SERVERS)), find_failed_server_cases(program, ROOT / SERVERS)
    column["lines of servers, judged right (any level)"] = _format_share(cases - len(failed), cases)
    return column


def _is_sent_by_default(message: str) -> bool:
    return DEFAULT_CHANNELS.search(message) is not None and DROPPED_BY_DEFAULT.search(message) is None


def _format_share(count: int, total: int) -> str:
    return f"{count / total:.0%} ({count} of {total})".replace("%", " %")


if __name__ == "__main__":
    sys.exit(main())
