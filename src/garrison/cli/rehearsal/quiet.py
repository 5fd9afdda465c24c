"""`garrison quiet`: lists silent sources, decoders that stopped matching, and rules that cannot fire."""

from __future__ import annotations

import argparse

from garrison.cli.rehearsal.job_client import add_job_options, read_period, run_job
from garrison.cli.target.options import find_target
from garrison.history.rehearsal.orders import JobRequest, QuietTask


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison quiet`."""
    add_job_options(parser, "30d")


def run(options: argparse.Namespace) -> int:
    """Print the findings; return 1 if a source or a decoder went silent, and 2 without a complete result."""

    def request() -> JobRequest:
        return JobRequest(task=QuietTask(), period=read_period(options.since, options.until))

    return run_job(lambda: find_target(options), request, as_json=options.json)
