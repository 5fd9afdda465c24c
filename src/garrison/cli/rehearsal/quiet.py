"""`garrison quiet`: lists silent sources, decoders that stopped matching, and rules that cannot fire."""

from __future__ import annotations

import argparse

from garrison.cli.rehearsal.job_client import (
    add_job_options,
    parse_time_period,
    run_history_job_and_print_report,
)
from garrison.cli.target.options import create_target_node_client
from garrison.history.rehearsal.orders import JobRequest, QuietTask


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison quiet`."""
    add_job_options(parser, "30d")


def run(options: argparse.Namespace) -> int:
    """Search the event history for log sources and decoders that have stopped producing events, and print them.

    Return 1 if there are any, 2 if the result is incomplete, else 0.
    """

    def build_request() -> JobRequest:
        return JobRequest(task=QuietTask(), period=parse_time_period(options.since, options.until))

    return run_history_job_and_print_report(
        lambda: create_target_node_client(options), build_request, as_json=options.json
    )
