"""`garrison alerts`: lists the alerts of all nodes, shows one in full, or follows new ones."""

from __future__ import annotations

import argparse
import json
import math
import re
import time
from collections import deque
from collections.abc import Iterator

from garrison.api.alerts.filter import FILTERS
from garrison.cli.history import search_client
from garrison.cli.history.results import (
    RecordPage,
    add_filter_options,
    format_record_cells,
    parse_filter_options,
    print_warnings,
)
from garrison.cli.target.client import CommandTarget, QueryValues
from garrison.cli.target.options import add_target_options, find_target
from garrison.cli.terminal.output import MAX_CELL_CHARS, add_json_option
from garrison.cluster.control.client import print_json
from garrison.core.errors import Refused
from garrison.core.log import printable
from garrison.core.rpc import Document, convert
from garrison.core.times import time_text
from garrison.history.rehearsal.period import DAY_S
from garrison.history.search.messages import MAX_LINES

POLL_INTERVAL_S = 2.0
OVERLAP_S = 30
"""Each search reaches this far into the one before."""
REMEMBERED_PAGES = 2 * math.ceil(OVERLAP_S / POLL_INTERVAL_S)


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the commands of `garrison alerts`."""
    actions = parser.add_subparsers(dest="action", required=True, metavar="COMMAND")
    search_client.add_arguments(
        actions.add_parser("list", help="list or count alerts, as garrison search does")
    )
    show = actions.add_parser("show", help="print one alert with all its members, as JSON")
    show.add_argument("id", metavar="ID", help="the alert's id, such as 1797498787.1204")
    add_target_options(show)
    follow = actions.add_parser("follow", help="print new alerts, one on each line, until Ctrl-C")
    add_filter_options(follow, FILTERS)
    add_json_option(follow)
    add_target_options(follow)


def run(options: argparse.Namespace) -> int:
    """Return 0, or 1 when alerts are missing."""
    if options.action == "list":
        return search_client.run(options)
    target = find_target(options)
    if options.action == "show":
        return _show_alert(target, options.id)
    for alerts in poll_new_alerts(target, parse_filter_options(options)):
        for alert in alerts:
            cells = (printable(cell, MAX_CELL_CHARS) or "-" for cell in format_record_cells(alert, "alerts"))
            print(json.dumps(alert) if options.json else "  ".join(cells), flush=True)
        time.sleep(POLL_INTERVAL_S)
    return 0


def _fetch_alert_page(target: CommandTarget, query: QueryValues) -> RecordPage:
    return convert(target.call("GET", "/x/v1/alerts", query), RecordPage)


def _show_alert(target: CommandTarget, identity: str) -> int:
    if not re.fullmatch(r"[0-9]{1,12}\.[0-9]{1,20}", identity):
        raise Refused(f"'{identity}' is not the id of an alert; garrison alerts list --json shows the ids")
    at_s = int(identity.partition(".")[0])  # an id begins with the time of its alert
    since, until = (time_text((at_s + offset_s) * 1000) for offset_s in (-DAY_S, DAY_S))
    page = _fetch_alert_page(target, {"q": f"id={identity}", "since": since, "until": until})
    status = print_warnings(page.faults())
    matches = [alert for alert in page.affected_items if alert.get("id") == identity]
    if not matches:
        raise Refused(f"no alert has the id {identity}")
    for alert in matches:  # two nodes may give the same id
        print_json(alert)
    return status


def poll_new_alerts(target: CommandTarget, filters: QueryValues) -> Iterator[list[Document]]:
    """Search at each step, and yield the alerts that are new, oldest first. Gaps are printed as warnings.

    The periods are relative, so the clock of this host does not matter.
    """
    seen: set[str] = set()
    recent: deque[set[str]] = deque(maxlen=REMEMBERED_PAGES)
    faults: list[str] = []
    asked_at = time.monotonic()
    while True:
        former, asked_at = asked_at, time.monotonic()
        since_s = math.floor(asked_at - former) + OVERLAP_S
        page = _fetch_alert_page(target, {**filters, "since": f"{since_s}s", "limit": MAX_LINES})
        alerts_by_key = {
            f"{alert.get('node')} {alert.get('id')}": alert for alert in reversed(page.affected_items)
        }
        print_warnings(fault for fault in page.faults() if fault not in faults)
        if page.total_affected_items > len(page.affected_items) and seen.isdisjoint(alerts_by_key):
            print_warnings(["alerts were skipped, because they come too fast: add a filter such as --level"])
        yield [alert for key, alert in alerts_by_key.items() if key not in seen]
        recent.append(set(alerts_by_key))
        seen, faults = set().union(*recent), page.faults()
