"""The filters of a search as options, and its results in the form of the API, with their tables."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable
from contextlib import suppress
from datetime import datetime
from typing import Any

from msgspec import Struct

from garrison.api.http.parameters import Parameter
from garrison.core.errors import GarrisonError, Refused
from garrison.core.log import printable
from garrison.core.rpc import Document
from garrison.core.times import time_text
from garrison.history.search.cluster_client import NodeOutcome
from garrison.history.search.values import texts_of

RECORD_COLUMNS = ("time", "node", "agent", "level", "rule", "source", "text")


def add_filter_options(parser: argparse.ArgumentParser, parameters: Iterable[Parameter]) -> None:
    """Add one option for each parameter of the API."""
    for api_parameter in parameters:
        parser.add_argument(
            *(
                ("-q", "--query")
                if api_parameter.name == "q"
                else (f"--{api_parameter.name.replace('_', '-')}",)
            ),
            dest="filters",
            action="append",
            type=lambda text, parameter=api_parameter: (parameter, text),  # type: ignore[misc]
            metavar=api_parameter.name.upper(),
            help=api_parameter.about
            + (f" (default: {api_parameter.default})" if api_parameter.default else ""),
        )


def parse_filter_options(options: argparse.Namespace) -> dict[str, Any]:
    """Return the given filters by their names in the API; `Refused` names a wrong one."""
    values = {}
    for parameter, text in options.filters or ():
        try:
            values[parameter.name] = parameter.value(text)
        except GarrisonError as error:
            raise Refused(f"{error} ({parameter.about})") from error
    return values


class ClusterResult(Struct, frozen=True):
    """A result of several nodes."""

    nodes: dict[str, NodeOutcome]

    def faults(self) -> list[str]:
        """Return one sentence for each node of which records are missing."""
        return [
            f"{node}: {node_result.fault}" for node, node_result in self.nodes.items() if node_result.fault
        ]


class RecordPage(ClusterResult, frozen=True):
    """The newest records, each with the member `node`."""

    affected_items: list[Document]
    total_affected_items: int
    hints: tuple[str, ...] = ()


class CountRow(Struct, frozen=True):
    """One combination of values, with the ISO times of its first and last record."""

    values: tuple[str, ...]
    count: int
    first: str
    last: str


class CountTable(ClusterResult, frozen=True):
    """The most frequent values of the fields `by`."""

    by: tuple[str, ...]
    groups: list[CountRow]
    has_more: bool
    is_exact: bool
    hints: tuple[str, ...] = ()


def format_record_cells(record: Document, kind: str) -> list[str]:
    """Return the cells of RECORD_COLUMNS for one of the `alerts` or `events`."""
    text = "rule.description" if kind == "alerts" else "full_log"
    fields = ("timestamp", "node", "agent.name", "rule.level", "rule.id", "source.ip", text)
    at, *cells = (",".join(texts_of(record, name)) for name in fields)
    with suppress(ValueError, OverflowError):
        at = time_text(datetime.fromisoformat(at).timestamp() * 1000)
    return [at, *cells]


def print_warnings(faults: Iterable[str]) -> int:
    """Print a warning for each fault; return the exit status, 1 if there is one."""
    lines = [f"WARNING: {printable(fault, None)}\n" for fault in faults]
    sys.stderr.writelines(lines)
    return 1 if lines else 0
