"""`garrison cluster drift`: shows the settings and files that differ between nodes, and changes not yet in use."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator

from garrison.cli.target.options import add_target_options, find_target
from garrison.cluster.control.client import print_json
from garrison.cluster.drift.compare import Drift, SettingDifference
from garrison.cluster.rpc.configuration import ShowDrift
from garrison.core.errors import GarrisonError
from garrison.core.log import printable


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison cluster drift`."""
    parser.add_argument("--json", action="store_true", help="print JSON")
    parser.add_argument("--all", action="store_true", help="also show settings that may differ")
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Return 0 without forbidden differences, 1 with some, 2 when no node answers here."""
    try:
        drift = find_target(options).ask(ShowDrift())
    except GarrisonError as error:
        print(f"ERROR: {error}", file=sys.stderr)
        return 2
    if options.json:
        print_json(drift)
    else:
        print("\n".join(format_drift(drift, shows_all=options.all)))
    return 0 if drift.clean else 1


def format_drift(drift: Drift, *, shows_all: bool) -> Iterator[str]:
    """Yield the lines of the report; problems that need an operator come first."""
    both = [*drift.settings, *drift.files]
    must = [difference for difference in drift.settings if not difference.may]
    may = [difference for difference in both if difference.may]
    files = [difference for difference in drift.files if not difference.may]
    if drift.clean:
        yield f"{len(drift.nodes)} nodes agree in everything that must be equal."
    for node, why in sorted(drift.silent.items()):
        yield f"{node}: no data: {printable(why)}"
    if must:
        yield "Settings that must be equal but differ:"
        yield from _format_differences(must)
    for node, sections in sorted(drift.unapplied.items()):
        yield f"Saved on {node} but not yet in use:"
        yield from (f"  {printable(section, 400)}" for section in sections)
    for node, why in sorted(drift.pushed.items()):
        yield f"The pushed configuration on {node}: {printable(why, 1000)}"
    if files:
        yield "Shared files that differ, by digest; (cluster) is the correct one:"
        yield from _format_differences(files)
    if may and shows_all:
        yield "Allowed differences:"
        yield from _format_differences(may)
    elif may:
        yield f"{len(may)} settings differ, which is allowed (--all shows them)."


def _format_differences(differences: list[SettingDifference]) -> Iterator[str]:
    for difference in differences:
        yield f"  {printable(difference.path)}" + (f"    ({difference.may})" if difference.may else "")
        width = max(len(node) for node in difference.values)
        for node, value in difference.values.items():
            shown = (
                "not there"
                if value is None
                else f"{printable(value[0]) or '(empty)'}    {printable(value[1])}".rstrip()
            )
            yield f"    {node.ljust(width)}  {shown}"
        if difference.do:
            yield f"    what to do: {difference.do}"
