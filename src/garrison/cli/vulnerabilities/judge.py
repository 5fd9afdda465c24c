"""`garrison vulnerabilities judge`: verdicts about rows of package and CVE, from a feed file and without a node."""

from __future__ import annotations

import argparse
import json
import sys
from contextlib import nullcontext
from pathlib import Path

from garrison.core.errors import PeerError
from garrison.core.log import printable
from garrison.core.rpc import decode
from garrison.vulnerabilities.feeds.file_store import FeedFile
from garrison.vulnerabilities.verdicts.rows import PackageQuery, make_package_case


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options."""
    parser.add_argument(
        "rows", nargs="?", default="-", metavar="FILE", help="one JSON row a line (default: standard input)"
    )
    parser.add_argument(
        "--feeds", required=True, type=Path, metavar="FILE", help="the result of garrison feeds build"
    )
    parser.add_argument("--jsonl", "--json", action="store_true", help="print one JSON object for each row")


def run(options: argparse.Namespace) -> int:
    """Print one verdict for each row, with its line number from 1. Return 1 if a line was no valid row."""
    feed, status = FeedFile(options.feeds), 0
    with nullcontext(sys.stdin.buffer) if options.rows == "-" else Path(options.rows).open("rb") as lines:
        for number, line in enumerate(lines, 1):
            if not line.strip():
                continue
            try:
                row = decode(line, PackageQuery)
                verdict, reason, _ = make_package_case(feed, row).verdict(row.cve.upper())
            except PeerError as error:
                status, verdict, reason = 1, "no data", f"Line {number} cannot be judged: {error.reason}."
            if options.jsonl:
                print(json.dumps({"id": number, "verdict": verdict, "reason": reason}), flush=True)
            else:
                print(f"{number}: {verdict}: {printable(reason, None)}", flush=True)
    return status
