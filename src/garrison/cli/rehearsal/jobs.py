"""`garrison jobs`: lists the history jobs (rule backtests, indicator hunts and silence checks), and shows or stops one
job.
"""

from __future__ import annotations

import argparse

import msgspec

from garrison.cli.rehearsal.job_client import (
    NO_ANSWER,
    add_samples_option,
    poll_job_until_finished,
    print_job_report,
)
from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cli.terminal.output import format_table, print_error
from garrison.cluster.control.client import print_json
from garrison.core.decoding import convert
from garrison.core.errors import GarrisonError
from garrison.core.times import format_utc_time
from garrison.history.rehearsal.orders import JobId
from garrison.history.rehearsal.rpc import ListJobs


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison jobs`."""
    job_group = parser.add_mutually_exclusive_group()
    job_group.add_argument(
        "job", nargs="?", type=_parse_job_id, metavar="JOB", help="wait for this job and print its report"
    )
    job_group.add_argument(
        "--stop", type=_parse_job_id, metavar="JOB", help="stop this job and print its report so far"
    )
    parser.add_argument("--json", action="store_true", help="print JSON")
    add_samples_option(parser)
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Run `garrison jobs`. Without a job id, list the history jobs and return 0.

    Given a job id, wait for or stop that job, print its report, and return its exit status.
    """
    try:
        target = create_target_node_client(options)
        if job := options.job or options.stop:
            status = poll_job_until_finished(target, job, stop=bool(options.stop))
            return print_job_report(status, as_json=options.json, max_sample_events=options.samples)
        jobs = target.send_request(ListJobs())
    except GarrisonError as error:
        return print_error(error, NO_ANSWER)
    if options.json:
        print_json(jobs)
    else:
        rows = (
            [
                job_header.id,
                job_header.kind,
                format_utc_time(job_header.started_at),
                job_header.started_by,
                job_header.about,
            ]
            for job_header in jobs
        )
        print(format_table(["job", "kind", "started", "by", "about"], rows))
    return 0


def _parse_job_id(text: str) -> str:
    try:
        convert(text, JobId)
    except msgspec.ValidationError as error:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not the id of a job; 'garrison jobs' lists them"
        ) from error
    return text
