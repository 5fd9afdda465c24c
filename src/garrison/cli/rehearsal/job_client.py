"""Starts a job, shows its progress, and prints its report.

Exit status: 0 for no finding, 1 for a finding, 2 if the job cannot tell because it failed or lacks events.
"""

from __future__ import annotations

import argparse
import signal
import sys
import time
from collections.abc import Callable

from garrison.cli.rehearsal.report_text import format_job_status
from garrison.cli.target.client import CommandTarget, LocalTarget
from garrison.cli.target.operations import start_job
from garrison.cli.target.options import add_target_options
from garrison.cli.terminal.output import print_error
from garrison.cluster.control.client import print_json
from garrison.core.errors import GarrisonError
from garrison.core.times import parse_time
from garrison.history.rehearsal.hunt import HuntResult
from garrison.history.rehearsal.orders import JobHeader, JobRequest
from garrison.history.rehearsal.period import MAX_SAMPLES, ReplayPeriod
from garrison.history.rehearsal.rpc import JobStatus, SendRequestChunk, ShowJob, StartJob, split_into_chunks
from garrison.history.rehearsal.silence import SilenceResult

NO_FINDING, FINDING, NO_ANSWER = 0, 1, 2
ASK_EVERY_S = 0.3
LINE_EVERY_S = 10.0
"""Progress without a terminal."""
ANSWER_WITHIN_S = 120.0
"""Time for a node's answer, which may carry a large report over a slow link."""
SAMPLES = 2
"""Printed samples of each change, unless `--samples` says otherwise."""


def add_job_options(parser: argparse.ArgumentParser, since: str) -> None:
    """Add the options for the period and the output."""
    parser.add_argument(
        "--since", default=since, metavar="TIME", help=f"how long ago, or an ISO time (default: {since})"
    )
    parser.add_argument("--until", default="now", metavar="TIME", help="the same for the end (default: now)")
    parser.add_argument("--json", action="store_true", help="print JSON")
    add_target_options(parser)


def add_samples_option(parser: argparse.ArgumentParser) -> None:
    """Add `--samples`."""
    about = f"events to print for each finding, 0 to {MAX_SAMPLES} (default: {SAMPLES})"
    parser.add_argument(
        "--samples", type=int, choices=range(MAX_SAMPLES + 1), default=SAMPLES, metavar="N", help=about
    )


def read_period(since: str, until: str = "now") -> ReplayPeriod:
    """Return the period between two texts such as `7d` or `2026-03-01T08:00Z`. Raises `ValueError`."""
    now = time.time()
    return ReplayPeriod(since=parse_time(since, now), until=min(now, parse_time(until, now)))


def run_job(
    find_node: Callable[[], CommandTarget],
    make_request: Callable[[], JobRequest],
    *,
    as_json: bool = False,
    samples: int = SAMPLES,
) -> int:
    """Run a job to its end and print the report or the error; return the exit status."""
    try:
        request, target = make_request(), find_node()
        job = _submit_job(target, request)
        print(f"Job {job.id} runs on {', '.join(job.nodes)}. Ctrl+C stops it.", file=sys.stderr)
        return print_status(follow_job(target, job.id), as_json=as_json, samples=samples)
    except (GarrisonError, OSError, ValueError) as error:
        print_error(error)
        return NO_ANSWER


def _submit_job(target: CommandTarget, request: JobRequest) -> JobHeader:
    if not isinstance(target, LocalTarget):
        return start_job(target, request)
    pieces = split_into_chunks(request)
    for piece in pieces:
        target.ask(SendRequestChunk(piece))
    return target.ask(StartJob(pieces[0].upload), timeout_s=ANSWER_WITHIN_S)


def follow_job(target: CommandTarget, job: str, *, stop: bool = False) -> JobStatus:
    """Return the job's last status, and show the progress until then. A first signal stops the job, a second the tool."""

    def interrupt(number: int, _: object) -> None:
        nonlocal stop
        stop = True
        signal.signal(number, signal.SIG_DFL)

    former = {number: signal.signal(number, interrupt) for number in (signal.SIGINT, signal.SIGTERM)}
    is_terminal, shown_at = sys.stderr.isatty(), time.monotonic()
    try:
        while (status := target.ask(ShowJob(job, stop), timeout_s=ANSWER_WITHIN_S)).state == "running":
            if is_terminal or time.monotonic() - shown_at >= LINE_EVERY_S:
                shown_at, percent = time.monotonic(), 100 * status.events // max(status.total, 1)
                line = f"{percent:3} %  {status.events:,} of {status.total:,} events"
                print(line, end="\r" if is_terminal else "\n", file=sys.stderr)
            time.sleep(ASK_EVERY_S)
        return status
    finally:
        print(end="\r\x1b[K" if is_terminal else "", file=sys.stderr, flush=True)
        for number, action in former.items():
            signal.signal(number, action)


def print_status(status: JobStatus, *, as_json: bool, samples: int) -> int:
    """Print the report; return the exit status."""
    if as_json:
        print_json(status)
    else:
        print("\n".join(format_job_status(status, samples)))
    result = status.result
    if status.over_limit or (isinstance(result, HuntResult) and result.sightings):
        return FINDING
    if status.state != "done" or result is None:
        return NO_ANSWER  # also with silent sources, because a missing node may have their events
    return (
        FINDING if isinstance(result, SilenceResult) and (result.sources or result.decoders) else NO_FINDING
    )
