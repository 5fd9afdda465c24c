"""`garrison migrate check DIR`: shows what would differ after the move from a stock manager, and changes nothing."""

from __future__ import annotations

import argparse
import socket
import sys
import time
from collections.abc import Iterable, Iterator
from pathlib import Path

import msgspec

from garrison.cli.migrate.comparison import VerdictComparison, format_time
from garrison.cli.migrate.log_store import FormerLogs
from garrison.cli.migrate.records import StoredRecord
from garrison.cli.migrate.report import Difference, MigrationReport, NotCompared, RuleMatch, Sample
from garrison.cli.migrate.trial_import import TrialNode, try_import
from garrison.cli.subcommand import Subcommand, add_subcommands
from garrison.cli.terminal.output import add_json_option, print_error
from garrison.cli.terminal.time_options import validate_time_option
from garrison.core.errors import GarrisonError
from garrison.core.log import printable
from garrison.core.times import parse_time
from garrison.history.rehearsal.replay import MAX_WARM_UP_S

DIFFERENCE_STATUS = 1
ERROR_STATUS = 2
PROGRESS_INTERVAL_S = 1.0
LOGGED_PROGRESS_INTERVAL_S = 30.0
"""Time between two lines of progress if standard error is no terminal."""
MAX_SHOWN_RULES = 10
MAX_SHOWN_LOG_CHARS = 300


def add_check_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison migrate check`."""
    parser.epilog = (
        "The exit status is 0 without a difference, 1 with one, and 2 after an error. "
        "Without --strict, a partial check can give 0."
    )
    parser.add_argument(
        "folder", metavar="DIR", help="the manager's home folder, such as /var/ossec; it is not changed"
    )
    parser.add_argument(
        "--since",
        type=validate_time_option,
        metavar="TIME",
        help="compare only later records, such as 7d or 2026-03-01 (default: all)",
    )
    parser.add_argument("--strict", action="store_true", help="treat a partial check as an error")
    add_json_option(parser)


def run_check(options: argparse.Namespace) -> int:
    """Print the report. Return 1 if anything would differ, else 2 after an error, else 0."""
    now = time.time()
    source, report = Path(options.folder), MigrationReport()
    try:
        node = try_import(source, report)
        compare_records(source, node, report, parse_time(options.since, now) if options.since else 0, now)
    except (GarrisonError, OSError) as error:
        print_error(error)
        return ERROR_STATUS
    if not (report.is_complete or report.errors or report.has_differences):
        compared = f"{report.same:,} of {report.records:,} records were compared"
        partial = f"the check is partial: {compared}, and the report names {len(report.gaps):,} further gaps"
        if options.strict:
            report.errors.append(partial)
        else:
            print(f"WARNING: {partial}. The exit status is 0; --strict makes it 2.", file=sys.stderr)
    if options.json:
        print(msgspec.json.format(msgspec.json.encode(report)).decode())
    else:
        print("\n".join(_format_report(report)))
    for text in report.errors:
        print(f"ERROR: {text}", file=sys.stderr)
    return DIFFERENCE_STATUS if report.has_differences else ERROR_STATUS if report.errors else 0


def compare_records(source: Path, node: TrialNode, report: MigrationReport, since: float, now: float) -> None:
    """Replay the records of the home folder `source`, and conclude the report. Raises `OSError`."""
    logs = FormerLogs(source, start_at=max(0, since - MAX_WARM_UP_S), now=now)
    comparison = VerdictComparison(
        node.program,
        report,
        since=since,
        addresses=node.addresses,
        host_name=socket.gethostname().encode(),
        memory_bytes=node.config.internal.garrison_detection_memory_mb << 20,
    )
    for record in _iter_events_with_progress(logs):
        comparison.feed(record)
    comparison.finish(now)
    report.files, report.errors = logs.file_count, [printable(error, None) for error in logs.errors]
    if report.first is None:
        period = f" since {format_time(since)}" if since else ""
        report.errors.append(f"{printable(str(source / 'logs'))} has no readable alerts or archives{period}")
    elif not report.same and not report.differences:
        report.errors.append("no record could be compared: switch on <logall_json>, and check again later")
    report.errors += [
        f"{group.count:,} records are damaged, such as {_format_place(group.samples[0])}"
        for group in report.not_compared
        if group.reason == "damaged"
    ]
    changed = format_time(node.rules_changed_at)
    if any(difference.first < changed for difference in report.differences):
        report.notes.append(
            f"A file of the ruleset was changed at {changed}, so older records may have had other rules. "
            f"To leave them out, add --since {changed}"
        )
    report.conclude()


def _iter_events_with_progress(logs: FormerLogs) -> Iterator[StoredRecord]:
    is_terminal = sys.stderr.isatty()
    interval_s = PROGRESS_INTERVAL_S if is_terminal else LOGGED_PROGRESS_INTERVAL_S
    due = time.monotonic() + interval_s
    for count, record in enumerate(logs.iter_events(), 1):
        if time.monotonic() >= due:
            due = time.monotonic() + interval_s
            text = f"{logs.percent} %: {count:,} records, up to {format_time(record.at)}"
            print(text, end="\r" if is_terminal else "\n", file=sys.stderr, flush=True)
        yield record
    if is_terminal:
        print("\x1b[K", end="", file=sys.stderr, flush=True)


def _format_report(report: MigrationReport) -> Iterator[str]:
    different = sum(difference.count for difference in report.differences)
    not_compared = sum(group.count for group in report.not_compared)
    period = f", from {report.first} to {report.last}" if report.first else ""
    yield f"The import would load {report.rules:,} rules. {report.files:,} files have {report.records:,} records{period}."
    yield f"Verdicts: {report.same:,} the same, {different:,} different, {not_compared:,} not compared."
    sections: dict[str, Iterable[str]] = {
        "Different verdicts": (line for one in report.differences for line in _format_difference(one)),
        "Added alerts": (line for one in report.added_alerts for line in _format_difference(one)),
        "Sources that would go unread": report.unread_sources,
        "Scripts that would fail": report.failing_scripts,
        "Problems of the import": report.import_problems,
        "Records that cannot be compared": (
            line for one in report.not_compared for line in _format_group(one)
        ),
        "Gaps of this check": report.gaps,
        "Notes": report.notes,
    }
    for title, lines in sections.items():
        if indented := [f"  {line}" for line in lines]:
            yield from ("", f"{title}:", *indented)
    if report.has_differences:
        finding = "The move would change the things above."
    else:
        finding = "No difference was found." if report.same else "No verdict was compared."
    extent = "The check is complete." if report.is_complete else "The check is PARTIAL: more may differ."
    yield from ("", f"{finding} {extent}")


def _format_difference(difference: Difference) -> Iterator[str]:
    change = f"{_format_match(difference.before)} -> {_format_match(difference.after)}"
    yield f"{difference.count:,} x {change}: {difference.description}"
    yield f"    from {difference.first} to {difference.last}"
    if difference.cause:
        yield f"    cause: {difference.cause}"
    sample = difference.samples[0]
    yield f"    {_format_place(sample)}: {sample.agent or 'manager'}, {sample.location}"
    if sample.log:
        yield f"    {printable(sample.log, MAX_SHOWN_LOG_CHARS)}"


def _format_match(match: RuleMatch | None) -> str:
    return "no alert" if match is None else f"rule {match.id} (level {match.level})"


def _format_group(group: NotCompared) -> Iterator[str]:
    yield f"{group.count:,} x {group.explanation}"
    if rules := sorted(group.rules, key=lambda rule_id: -group.rules[rule_id]):
        more = ", ..." if len(rules) > MAX_SHOWN_RULES else ""
        yield f"    rules {', '.join(map(str, rules[:MAX_SHOWN_RULES]))}{more}"
    yield f"    such as {_format_place(group.samples[0])}"


def _format_place(sample: Sample) -> str:
    return f"{sample.file}:{sample.line}"


SUBCOMMANDS = {
    "check": Subcommand(
        "replay a stock manager's alerts and archives, and list what the move would change",
        add_check_arguments,
        run_check,
    )
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the subcommands of `garrison migrate`."""
    add_subcommands(parser, SUBCOMMANDS, "migrate_command")


def run(options: argparse.Namespace) -> int:
    """Run the chosen subcommand, and return its exit status."""
    return SUBCOMMANDS[options.migrate_command].run(options)
