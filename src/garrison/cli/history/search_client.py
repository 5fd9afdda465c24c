"""`garrison search`: lists, counts or exports the alerts or events of all nodes, with the filters of the API."""

from __future__ import annotations

import argparse
import asyncio
import os
import sys
from collections.abc import Mapping
from contextlib import aclosing
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from garrison.api.alerts.filter import FIELDS, FILTERS, TIMES, Filters, Period, build_filter
from garrison.cli.history.results import (
    RECORD_COLUMNS,
    add_filter_options,
    format_record_cells,
    parse_filter_options,
    print_node_errors,
)
from garrison.cli.target.client import LocalTarget
from garrison.cli.target.options import add_target_options, create_target_node_client
from garrison.cli.terminal.output import add_json_option, print_error, print_table
from garrison.cluster.control.client import call_control_socket, print_json
from garrison.core.decoding import convert
from garrison.core.errors import TEMPORARY_CODES, CoordinationError, GarrisonError, NodeUnavailable, Refused
from garrison.core.log import printable
from garrison.core.rpc import validate_and_convert
from garrison.core.times import format_iso_time
from garrison.history.search.cluster_client import ClusterSearch
from garrison.history.search.counting import count_top_values
from garrison.history.search.coverage import Coverage
from garrison.history.search.export_client import FORMATS, export_matches
from garrison.history.search.messages import (
    MAX_LINES,
    AlertFilter,
    SearchRequest,
    SearchResult,
)
from garrison.history.search.rpc_server import (
    REPLY_TIMEOUT_S,
    ListSearchedNodes,
    build_search_node_request,
    decode_search_result,
)
from garrison.history.search.service import EXPORT_IDLE_S
from garrison.web.answers.alerts import (
    CountTable,
    NodeOutcome,
    RecordPage,
)

if TYPE_CHECKING:
    from garrison.cli.target.https_client import RemoteTarget


class _Exported(Struct, frozen=True):
    """The part of each node in an export."""

    nodes: dict[str, NodeOutcome]


class _ControlSocketSearchClient:
    """Sends search requests to any node of the cluster through the local node's control socket."""

    def __init__(self, home: Path) -> None:
        self._home = home
        self.logs = home / "logs"

    async def read_coverage(self) -> Coverage:
        return (await asyncio.to_thread(call_control_socket, self._home, ListSearchedNodes())).coverage

    async def search_node(self, node: str, request: SearchRequest) -> SearchResult:
        control_request = build_search_node_request(node, request)
        timeout_s = REPLY_TIMEOUT_S + (EXPORT_IDLE_S if control_request.is_export else 0)
        try:
            return decode_search_result(
                await asyncio.to_thread(call_control_socket, self._home, control_request, timeout_s=timeout_s)
            )
        except Refused as error:
            if error.code in TEMPORARY_CODES:
                raise (NodeUnavailable if error.is_temporary else CoordinationError)(error.message) from error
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
    """Run the search. Return 0 for a complete result, 1 if records are missing, 2 after an error, or 75 to try again."""
    try:
        nodes = _search_and_print(options)
    except BrokenPipeError:  # the reader, such as `head`, has enough
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 0
    except UnicodeEncodeError:
        print("ERROR: the search texts and the terminal must use UTF-8", file=sys.stderr)
        return 2
    except (GarrisonError, OSError) as error:
        return print_error(error, 2)
    return print_node_errors(nodes)


def _search_and_print(options: argparse.Namespace) -> Mapping[str, NodeOutcome]:
    """Run the search locally or through the API, print the result, and return the part of each node."""
    given_filters = ({"text": options.words} if options.words else {}) | parse_filter_options(options)
    filters, period = convert(given_filters, Filters), convert(given_filters, Period)
    alert_filter = build_filter(
        filters, period, None, datetime.now(UTC), "events" if options.events else "alerts"
    )
    if not 1 <= options.limit <= MAX_LINES:
        raise Refused(f"--limit: write a number from 1 to {MAX_LINES}, or use --export for all matches")
    if options.by is not None and not FIELDS.matches(options.by):
        raise Refused("--by: write up to four fields with commas between them, such as user.name,source.ip")
    if options.export and sys.stdout.isatty():
        raise Refused(
            f"--export writes logs as they are: send them to a program or a file, as in > found.{options.export}"
        )
    target = create_target_node_client(options)
    if isinstance(target, LocalTarget):
        result = asyncio.run(_search_through_control_socket(target.home, alert_filter, filters.node, options))
    else:
        result = _search_through_api(target, f"/x/v1/{alert_filter.kind}", given_filters, options)
    if options.json and not options.export:
        print_json(result)
    elif isinstance(result, CountTable):
        _print_value_count_table(result)
    elif isinstance(result, RecordPage):
        print_table(
            RECORD_COLUMNS,
            (format_record_cells(record, alert_filter.kind) for record in result.affected_items),
        )
        summary = f"{len(result.affected_items)} of {result.total_affected_items} {alert_filter.kind}"
        print(f"{summary} since {format_iso_time(alert_filter.since * 1000)}", file=sys.stderr)
    sys.stdout.flush()
    for hint in result.hints if isinstance(result, CountTable | RecordPage) else ():
        print(f"HINT: {printable(hint, None)}", file=sys.stderr)
    for node, outcome in result.nodes.items() if options.export else ():
        if outcome.known_until:
            print(
                f"HINT: {printable(node, None)}: its records are known only until {outcome.known_until}",
                file=sys.stderr,
            )
    return result.nodes


async def _search_through_control_socket(
    home: Path, alert_filter: AlertFilter, node: str, options: argparse.Namespace
) -> RecordPage | CountTable | _Exported:
    """Search all nodes through the local control socket, which also works without the REST API.

    The result has the API's format.
    """
    nodes, client = call_control_socket(home, ListSearchedNodes()), _ControlSocketSearchClient(home)
    search = ClusterSearch(
        client, nodes.live, nodes.missing, node, nodes.deletions, nodes.coverage, client.read_coverage
    )
    if options.export:
        async with aclosing(
            export_matches(search, alert_filter, options.export, allow_partial=options.partial)
        ) as chunks:
            async for chunk in chunks:
                sys.stdout.buffer.write(chunk)
        return _Exported(search.outcomes)
    if options.by:
        return await count_top_values(search, alert_filter, tuple(options.by.split(",")), options.limit)
    page, total = await search.fetch_page(alert_filter, 0, options.limit)
    records = [row.to_record() for row in page]
    hints = await search.build_search_result_hints(alert_filter, records=records)
    return RecordPage(
        records, total, nodes=search.outcomes, is_complete=not search.list_errors(), hints=hints
    )


def _search_through_api(
    api: RemoteTarget, path: str, filters: dict[str, Any], options: argparse.Namespace
) -> RecordPage | CountTable | _Exported:
    if options.export:
        query = filters | {"format": options.export, "partial": options.partial}
        sys.stdout.buffer.writelines(api.download(f"{path}/export", query))
        # A file does not name the missing nodes, but a search does.
        return (
            validate_and_convert(api.call_api("GET", path, filters | {"limit": 1}), _Exported)
            if options.partial
            else _Exported({})
        )
    query = filters | {"limit": options.limit}
    if options.by:
        return validate_and_convert(
            api.call_api("GET", f"{path}/count", query | {"by": options.by}), CountTable
        )
    return validate_and_convert(api.call_api("GET", path, query), RecordPage)


def _print_value_count_table(counts: CountTable) -> None:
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
