"""`garrison search`: lists, counts or exports the alerts or events of all nodes, with the filters of the API."""

from __future__ import annotations

import argparse
import asyncio
import os
import sys
from contextlib import aclosing
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from garrison.api.alerts.filter import FIELDS, FILTERS, TIMES, build_filter
from garrison.cli.history.results import (
    RECORD_COLUMNS,
    ClusterResult,
    CountRow,
    CountTable,
    RecordPage,
    add_filter_options,
    format_record_cells,
    parse_filter_options,
    print_warnings,
)
from garrison.cli.target.client import LocalTarget
from garrison.cli.target.options import add_target_options, find_target
from garrison.cli.terminal.output import add_json_option, print_error, print_table
from garrison.cluster.control.client import call_control_socket, print_json
from garrison.core.errors import CoordinationError, GarrisonError, Refused
from garrison.core.log import printable
from garrison.core.rpc import convert
from garrison.core.times import time_text
from garrison.history.search.cluster_client import ClusterSearch
from garrison.history.search.export_client import FORMATS, export_matches
from garrison.history.search.lines import parse_alert_line
from garrison.history.search.merge import empty_fields, top_values
from garrison.history.search.messages import (
    MAX_LINES,
    AlertFilter,
    CountedValues,
    CountValues,
    SearchRequest,
    SearchResult,
)
from garrison.history.search.rpc_server import (
    REPLY_WITHIN_S,
    ListSearchedNodes,
    decode_search_result,
    search_on,
)
from garrison.history.search.service import EXPORT_IDLE_S

if TYPE_CHECKING:
    from garrison.cli.target.https_client import RemoteTarget

NO_ANSWER = (3018, 3021, 3023)
"""The codes of the control socket for a node that does not answer."""


class _SocketPort:
    """Reaches all nodes through the control socket of one."""

    def __init__(self, home: Path) -> None:
        self._home = home
        self.logs = home / "logs"

    async def ask(self, node: str, request: SearchRequest) -> SearchResult:
        question = search_on(node, request)
        timeout_s = REPLY_WITHIN_S + (EXPORT_IDLE_S if question.is_export else 0)
        try:
            return decode_search_result(
                await asyncio.to_thread(call_control_socket, self._home, question, timeout_s=timeout_s)
            )
        except Refused as error:
            if error.code in NO_ANSWER:
                raise CoordinationError(error.message) from error
            raise


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison search`."""
    parser.add_argument("words", nargs="?", metavar="TEXT", help="the same as --text")
    parser.add_argument(
        "--events", action="store_true", help="search all events, also those without an alert"
    )
    add_filter_options(parser, (*TIMES, *FILTERS))
    parser.add_argument("--limit", type=int, default=50, help="rows of the table (default: %(default)s)")
    shown = parser.add_mutually_exclusive_group()
    shown.add_argument("--by", metavar="FIELDS", help="count by up to four fields: user.name,source.ip")
    shown.add_argument("--export", choices=FORMATS, help="write all matches to standard output")
    parser.add_argument("--partial", action="store_true", help="export although a node or a file is missing")
    add_json_option(parser)
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Return 0 for a complete result, 1 when records are missing, 2 after an error."""
    try:
        faults = _search(options)
    except BrokenPipeError:  # the reader, such as `head`, has enough
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 0
    except UnicodeEncodeError:
        print("ERROR: the search texts and the terminal must use UTF-8", file=sys.stderr)
        return 2
    except (GarrisonError, OSError) as error:
        print_error(error)
        return 2
    return print_warnings(faults)


def _search(options: argparse.Namespace) -> list[str]:
    given = ({"text": options.words} if options.words else {}) | parse_filter_options(options)
    values = {parameter.name: parameter.default for parameter in (*TIMES, *FILTERS)} | {"text": ""} | given
    wanted = build_filter(values, None, datetime.now(UTC), "events" if options.events else "alerts")
    if not 1 <= options.limit <= MAX_LINES:
        raise Refused(f"--limit: write a number from 1 to {MAX_LINES}, or use --export for all matches")
    if options.by is not None and not FIELDS.fits(options.by):
        raise Refused("--by: write up to four fields with commas between them, such as user.name,source.ip")
    if options.export and sys.stdout.isatty():
        raise Refused(
            f"--export writes logs as they are: send them to a program or a file, as in > found.{options.export}"
        )
    target = find_target(options)
    if isinstance(target, LocalTarget):
        result = asyncio.run(_search_through_socket(target.home, wanted, values["node"], options))
    else:
        result = _search_through_api(target, f"/x/v1/{wanted.kind}", given, options)
    if options.json and not options.export:
        print_json(result)
    elif isinstance(result, CountTable):
        _print_counts(result)
    elif isinstance(result, RecordPage):
        print_table(
            RECORD_COLUMNS, (format_record_cells(record, wanted.kind) for record in result.affected_items)
        )
        shown = f"{len(result.affected_items)} of {result.total_affected_items} {wanted.kind}"
        print(f"{shown} since {time_text(wanted.since * 1000)}", file=sys.stderr)
    sys.stdout.flush()
    for hint in result.hints if isinstance(result, CountTable | RecordPage) else ():
        print(f"HINT: {printable(hint, None)}", file=sys.stderr)
    return result.faults()


async def _search_through_socket(
    home: Path, wanted: AlertFilter, node: str, options: argparse.Namespace
) -> ClusterResult:
    """Return the result that the API would give; this way works on a node without an API too."""
    nodes = call_control_socket(home, ListSearchedNodes())
    search = ClusterSearch(_SocketPort(home), nodes.live, nodes.missing, node, nodes.deletions)
    if options.export:
        async with aclosing(
            export_matches(search, wanted, options.export, is_partial=options.partial)
        ) as pieces:
            async for piece in pieces:
                sys.stdout.buffer.write(piece)
        return ClusterResult(search.outcomes)
    if options.by:
        request = CountValues(filter=wanted, by=tuple(options.by.split(",")))
        top = top_values(list((await search.gather(request, CountedValues)).values()), options.limit)
        rows = [
            CountRow(group.values, group.count, time_text(group.first_ms), time_text(group.last_ms))
            for group in top.groups
        ]
        hints = await search.hints(wanted, empty_fields(request.by, top))
        return CountTable(search.outcomes, request.by, rows, top.has_more, top.is_exact, tuple(hints))
    page, total = await search.page(wanted, 0, options.limit)
    records = [
        {**(parse_alert_line(node_hit.hit.line or b"") or {"id": node_hit.hit.id}), "node": node_hit.node}
        for node_hit in page
    ]
    return RecordPage(search.outcomes, records, total, tuple(await search.hints(wanted, records=records)))


def _search_through_api(
    api: RemoteTarget, path: str, filters: dict[str, Any], options: argparse.Namespace
) -> ClusterResult:
    if options.export:
        query = filters | {"format": options.export, "partial": options.partial}
        sys.stdout.buffer.writelines(api.download(f"{path}/export", query))
        # A file does not name the missing nodes, but a search does.
        return (
            convert(api.call("GET", path, filters | {"limit": 1}), ClusterResult)
            if options.partial
            else ClusterResult({})
        )
    query = filters | {"limit": options.limit}
    if options.by:
        return convert(api.call("GET", f"{path}/count", query | {"by": options.by}), CountTable)
    return convert(api.call("GET", path, query), RecordPage)


def _print_counts(counts: CountTable) -> None:
    groups = (group for group in counts.groups if len(group.values) == len(counts.by))
    print_table(
        ["count", *counts.by, "first", "last"],
        ([group.count, *group.values, group.first, group.last] for group in groups),
    )
    if counts.has_more:
        print(
            "There are more values." + ("" if counts.is_exact else " The counts may be too low."),
            file=sys.stderr,
        )
