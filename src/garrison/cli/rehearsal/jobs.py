"""`garrison jobs`: lists rehearsals, hunts and checks for silence, and shows or stops one of them."""

from __future__ import annotations

import argparse
import sys

import msgspec

from garrison.cli.rehearsal.job_client import NO_ANSWER, add_samples_option, follow_job, print_status
from garrison.cli.target.options import add_target_options, find_target
from garrison.cli.terminal.output import format_table
from garrison.cluster.control.client import print_json
from garrison.core.errors import GarrisonError
from garrison.core.times import utc_text
from garrison.history.rehearsal.orders import JobId
from garrison.history.rehearsal.rpc import ListJobs


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison jobs`."""
    one = parser.add_mutually_exclusive_group()
    one.add_argument(
        "job", nargs="?", type=_parse_job_id, metavar="JOB", help="wait for this job and print its report"
    )
    one.add_argument(
        "--stop", type=_parse_job_id, metavar="JOB", help="stop this job and print its report so far"
    )
    parser.add_argument("--json", action="store_true", help="print JSON")
    add_samples_option(parser)
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Print the list and return 0, or print one job and return the status of the command that started it."""
    try:
        target = find_target(options)
        if job := options.job or options.stop:
            status = follow_job(target, job, stop=bool(options.stop))
            return print_status(status, as_json=options.json, samples=options.samples)
        jobs = target.ask(ListJobs())
    except GarrisonError as error:
        print(f"ERROR: {error}", file=sys.stderr)
        return NO_ANSWER
    if options.json:
        print_json(jobs)
    else:
        rows = (
            [
                job_header.id,
                job_header.kind,
                utc_text(job_header.started_at),
                job_header.started_by,
                job_header.about,
            ]
            for job_header in jobs
        )
        print(format_table(["job", "kind", "started", "by", "about"], rows))
    return 0


def _parse_job_id(text: str) -> str:
    try:
        msgspec.convert(text, JobId)
    except msgspec.ValidationError as error:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not the id of a job; 'garrison jobs' lists them"
        ) from error
    return text
