"""`garrison sigma`: converts Sigma rules, replaces a named set of Sigma rules, or undoes the last replacement."""

from __future__ import annotations

import argparse
import re
import sys
from pathlib import Path

from garrison.analysis.sigma.model import LAST_ID
from garrison.cli.rehearsal.job_client import parse_time_period
from garrison.cli.sigma.cluster_set import undo_last_sigma_set_change
from garrison.cli.terminal.output import print_error
from garrison.core.errors import GarrisonError
from garrison.sigma.rule_ids import FIRST_ID


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison sigma`."""
    kinds = parser.add_subparsers(dest="kind", required=True, metavar="COMMAND")

    def add_command(name: str, text: str, default_set: str) -> argparse.ArgumentParser:
        command = kinds.add_parser(name, help=text, description=f"{text[:1].upper()}{text[1:]}.")
        command.add_argument(
            "--name", type=_parse_set_name, default=default_set, help="the set (default: %(default)s)"
        )
        return command

    convert = add_command("convert", "convert Sigma rules and add them to a set in a folder", "local")
    _add_conversion_options(convert)
    convert.add_argument(
        "--out",
        type=Path,
        metavar="DIR",
        default=Path(),
        help="folder of the set, such as HOME/etc/rules (default: this folder)",
    )
    convert.add_argument("--quiet", action="store_true", help="print only refused rules")
    update = add_command("update", "replace a set of the cluster as a whole, after a rehearsal", "public")
    _add_conversion_options(update)
    update.add_argument(
        "--since",
        type=_parse_time_argument,
        default="7d",
        help="rehearse the events since then (default: %(default)s)",
    )
    guard = update.add_mutually_exclusive_group()
    guard.add_argument(
        "--max-alerts-per-day",
        type=_parse_non_negative_int,
        metavar="N",
        help="change no file if a rule gains alerts and raises more than N on one day",
    )
    guard.add_argument("--no-rehearsal", action="store_true", help="replace the set without a rehearsal")
    undo = add_command("undo", "bring back a set as it was before its last change", "public")
    for command in (update, undo):
        command.add_argument("--home", help="home folder of the master (default: GARRISON_HOME)")


def _add_conversion_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "files", type=Path, nargs="+", metavar="PATH", help="files or folders with Sigma rules"
    )
    parser.add_argument(
        "--first-id",
        type=_parse_rule_id,
        metavar="N",
        default=FIRST_ID,
        help="lowest new rule id (default: %(default)s)",
    )
    parser.add_argument(
        "--decoder",
        type=_parse_set_name,
        metavar="NAME",
        help="test the events of this decoder, whatever the log source",
    )
    parser.add_argument(
        "--fields", type=Path, metavar="FILE", help="JSON object that maps Sigma's field names to others"
    )
    parser.add_argument("--check", action="store_true", help="change no file")
    parser.add_argument("--strict", action="store_true", help="change no file if a rule is refused")


def _parse_set_name(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}", text):
        raise argparse.ArgumentTypeError("expected up to 64 letters, digits and _.-, such as my-rules")
    return text


def _parse_time_argument(text: str) -> str:
    try:
        parse_time_period(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    return text


def _parse_non_negative_int(text: str) -> int:
    if not text.isdecimal():
        raise argparse.ArgumentTypeError("expected a number from 0 on")
    return int(text)


def _parse_rule_id(text: str) -> int:
    if not text.isdecimal() or not 1 <= int(text) <= LAST_ID:
        raise argparse.ArgumentTypeError(f"expected a number from 1 to {LAST_ID}")
    return int(text)


def run(options: argparse.Namespace) -> int:
    """Run `garrison sigma convert`, `update` or `undo`, and return its exit status; 2 after an error."""
    try:
        if options.kind == "undo":
            return undo_last_sigma_set_change(options)
        from garrison.cli.sigma import convert  # pySigma is an extra

        return (
            convert.add_rules_to_set(options)
            if options.kind == "convert"
            else convert.replace_rule_set(options)
        )
    except ModuleNotFoundError as error:
        print(
            f"ERROR: The conversion needs the library pySigma: docs/install.md says how to add it ({error})",
            file=sys.stderr,
        )
        return 2
    except (GarrisonError, OSError) as error:
        print_error(error)
        return 2
