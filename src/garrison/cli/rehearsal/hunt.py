"""`garrison hunt`: searches the history of all nodes for a list of addresses, domains and hashes."""

from __future__ import annotations

import argparse
import codecs
import sys
from contextlib import nullcontext
from pathlib import Path

from garrison.cli.rehearsal.job_client import (
    add_job_options,
    add_samples_option,
    parse_time_period,
    run_history_job_and_print_report,
)
from garrison.cli.target.options import create_target_node_client
from garrison.core.errors import StoreError
from garrison.history.rehearsal.indicators import parse_indicators
from garrison.history.rehearsal.orders import HuntTask, JobRequest
from garrison.history.rehearsal.rpc import MAX_ORDER_BYTES


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison hunt`."""
    parser.add_argument(
        "file", help="one address, network, domain, URL or hash on each line; - for standard input"
    )
    parser.add_argument("--agents", default="", metavar="GROUP", help="only events of this group's agents")
    add_samples_option(parser)
    add_job_options(parser, "90d")


def run(options: argparse.Namespace) -> int:
    """Search the event history for the indicators and print the matches.

    Return 1 if any matched, 2 if the result is incomplete, else 0.
    """

    def build_request() -> JobRequest:
        task = HuntTask(indicators=parse_indicators(_read_indicator_file(options.file), options.file))
        return JobRequest(
            task=task, period=parse_time_period(options.since, options.until), group=options.agents
        )

    return run_history_job_and_print_report(
        lambda: create_target_node_client(options),
        build_request,
        as_json=options.json,
        max_sample_events=options.samples,
    )


def _read_indicator_file(name: str) -> str:
    with nullcontext(sys.stdin.buffer) if name == "-" else Path(name).open("rb") as file:
        data = file.read(MAX_ORDER_BYTES + 1)
    if len(data) > MAX_ORDER_BYTES:
        raise StoreError(name, f"has more than {MAX_ORDER_BYTES:,} bytes")
    return data.decode("utf-16" if data.startswith(codecs.BOM_UTF16_LE) else "utf-8-sig", "replace")
