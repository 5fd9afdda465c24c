"""`garrison search`: lists, counts or exports the alerts or events of all nodes, with the filters of the API."""

from __future__ import annotations

import argparse
import asyncio
import os
import sys
from contextlib import aclosing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from garrison.api.alerts.filter import FIELDS, FILTERS, TIMES, filter_of
from garrison.api.http.parameters import Parameter
from garrison.cli.cluster.tables import table
from garrison.cluster.control.client import add_home_option, ask, find_home
from garrison.ground.errors import FabricError, GarrisonError, Refused
from garrison.ground.log import printable
from garrison.history.segments import time_text
from garrison.search.cluster_client import ClusterSearch
from garrison.search.cluster_serve import REPLY_WITHIN_S, ListSearchedNodes, SearchNode, result_of
from garrison.search.export_client import FORMATS, export
from garrison.search.lines import alert_of
from garrison.search.merge import top_values
from garrison.search.messages import (
    MAX_LINES,
    AlertFilter,
    CountedValues,
    CountValues,
    SearchRequest,
    SearchResult,
    encode_request,
)
from garrison.search.values import texts_of

NO_ANSWER = (3018, 3021, 3023)
"""The codes of the control socket for a node that does not answer."""
SHOWN_CHARS = 160


class _SocketPort:
    """Reaches all nodes through the control socket of one."""

    def __init__(self, home: Path) -> None:
        self._home = home
        self.logs = home / "logs"

    async def ask(self, node: str, request: SearchRequest) -> SearchResult:
        question = SearchNode(node, encode_request(request))
        try:
            return result_of(await asyncio.to_thread(ask, self._home, question, timeout_s=REPLY_WITHIN_S))
        except Refused as error:
            if error.code in NO_ANSWER:
                raise FabricError(error.message) from error
            raise


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison search`."""
    parser.add_argument("words", nargs="?", metavar="TEXT", help="the same as --text")
    parser.add_argument(
        "--events", action="store_true", help="search all events, also those without an alert"
    )
    for each in (*TIMES, *FILTERS):
        parser.add_argument(
            *(("-q", "--query") if each.name == "q" else (f"--{each.name.replace('_', '-')}",)),
            dest="filters",
            action="append",
            type=lambda text, parameter=each: (parameter, text),  # type: ignore[misc]
            metavar=each.name.upper(),
            help=each.about + (f" (default: {each.default})" if each.default else ""),
        )
    parser.add_argument("--limit", type=int, default=50, help="rows of the table (default: %(default)s)")
    shown = parser.add_mutually_exclusive_group()
    shown.add_argument("--by", metavar="FIELDS", help="count by up to four fields: user.name,source.ip")
    shown.add_argument("--export", choices=FORMATS, help="write all matches to standard output")
    parser.add_argument("--partial", action="store_true", help="export although a node or a file is missing")
    add_home_option(parser)


def run(options: argparse.Namespace) -> int:
    """Return 0 for a complete result, 1 when records are missing, 2 after an error."""
    try:
        faults = asyncio.run(_search(options))
    except BrokenPipeError:  # the reader, such as `head`, has enough
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 0
    except UnicodeEncodeError:
        print("ERROR: the search texts and the terminal must use UTF-8", file=sys.stderr)
        return 2
    except (GarrisonError, OSError) as error:
        print(f"ERROR: {printable(str(error), None)}", file=sys.stderr)
        return 2
    for fault in faults:
        print(f"WARNING: {printable(fault, None)}", file=sys.stderr)
    return 1 if faults else 0


def _option_value(option: Parameter, text: str) -> Any:
    try:
        return option.value(text)
    except GarrisonError as error:
        raise Refused(f"{error} ({option.about})") from error


async def _search(options: argparse.Namespace) -> list[str]:
    values = {each.name: each.default for each in (*TIMES, *FILTERS)} | {"text": options.words or ""}
    values |= {each.name: _option_value(each, text) for each, text in options.filters or ()}
    wanted = filter_of(values, None, datetime.now(UTC), "events" if options.events else "alerts")
    if not 1 <= options.limit <= MAX_LINES:
        raise Refused(f"--limit: write a number from 1 to {MAX_LINES}, or use --export for all matches")
    if options.by is not None and not FIELDS.fits(options.by):
        raise Refused("--by: write up to four fields with commas between them, such as user.name,source.ip")
    if options.export and sys.stdout.isatty():
        raise Refused(
            f"--export writes logs as they are: send them to a program or a file, as in > found.{options.export}"
        )
    home = find_home(options.home)
    nodes = ask(home, ListSearchedNodes())
    search = ClusterSearch(_SocketPort(home), nodes.live, nodes.missing, values["node"])
    if options.export:
        async with aclosing(export(search, wanted, options.export, is_partial=options.partial)) as pieces:
            async for piece in pieces:
                sys.stdout.buffer.write(piece)
    elif options.by:
        await _print_counts(
            search, CountValues(filter=wanted, by=tuple(options.by.split(","))), options.limit
        )
    else:
        await _print_newest(search, wanted, options.limit)
    sys.stdout.flush()
    return search.faults()


def _print_table(header: list[str], rows: list[list[str]]) -> None:
    cells = ([printable(cell, SHOWN_CHARS) or "-" for cell in row] for row in rows)
    print(*map(str.rstrip, table(header, cells).split("\n")), sep="\n", flush=True)


async def _print_counts(search: ClusterSearch, request: CountValues, limit: int) -> None:
    top = top_values(list((await search.gather(request, CountedValues)).values()), limit)
    groups = [each for each in top.groups if len(each.values) == len(request.by)]
    rows = [
        [str(each.count), *each.values, time_text(each.first_ms), time_text(each.last_ms)] for each in groups
    ]
    _print_table(["count", *request.by, "first", "last"], rows)
    if top.has_more:
        print(
            "There are more values." + ("" if top.is_exact else " The counts may be too low."),
            file=sys.stderr,
        )


async def _print_newest(search: ClusterSearch, wanted: AlertFilter, limit: int) -> None:
    page, total = await search.page(wanted, 0, limit)
    fields = (
        "agent.name",
        "rule.level",
        "rule.id",
        "source.ip",
        "rule.description" if wanted.kind == "alerts" else "full_log",
    )
    rows = []
    for each in page:
        record = alert_of(each.hit.line or b"")
        rows.append(
            [time_text(each.hit.at_ms), each.node, *(",".join(texts_of(record, name)) for name in fields)]
        )
    _print_table(["time", "node", "agent", "level", "rule", "source", "text"], rows)
    print(f"{len(rows)} of {total} {wanted.kind} since {time_text(wanted.since * 1000)}", file=sys.stderr)
