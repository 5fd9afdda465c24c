"""`garrison vulnerabilities judge`: checks whether given packages are affected by given CVEs, using a feed file and no
node.
"""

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
from garrison.vulnerabilities.verdicts.rows import PackageQuery, make_package_matcher


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison vulnerabilities judge`."""
    parser.add_argument(
        "rows", nargs="?", default="-", metavar="FILE", help="one JSON row a line (default: standard input)"
    )
    parser.add_argument(
        "--feeds", required=True, type=Path, metavar="FILE", help="the result of garrison feeds build"
    )
    parser.add_argument("--jsonl", "--json", action="store_true", help="print one JSON object for each row")


def run(options: argparse.Namespace) -> int:
    """Check each input row (a package and a CVE) against the feed, and print the verdict with the line number.

    Return 1 if any row is invalid.
    """
    feed, status = FeedFile(options.feeds), 0
    with nullcontext(sys.stdin.buffer) if options.rows == "-" else Path(options.rows).open("rb") as lines:
        for number, line in enumerate(lines, 1):
            if not line.strip():
                continue
            try:
                row = decode(line, PackageQuery)
                verdict, reason, _ = make_package_matcher(feed, row).evaluate_cve(row.cve.upper())
            except PeerError as error:
                status, verdict, reason = 1, "no data", f"Line {number} cannot be judged: {error.reason}."
            if options.jsonl:
                print(json.dumps({"id": number, "verdict": verdict, "reason": reason}), flush=True)
            else:
                print(f"{number}: {verdict}: {printable(reason, None)}", flush=True)
    return status
