"""`garrison import-home DIR`: imports agents, groups, rules and files of an existing manager of version 4.x."""

from __future__ import annotations

import argparse
from pathlib import Path

from garrison.analysis.compile import compile_program
from garrison.analysis.ruleset_reader import load_ruleset
from garrison.cli.backup.former_config import FormerConfig, format_sections
from garrison.cli.backup.former_manager import FormerManager, read_former_manager
from garrison.cli.backup.leftovers import find_files_not_imported
from garrison.cli.backup.restore import print_report
from garrison.cli.backup.take_over import import_files_and_agents
from garrison.cli.terminal.output import print_error
from garrison.cluster.control.client import NotRunning, add_home_option, find_home
from garrison.config.home import Home
from garrison.config.parse import parse_manager
from garrison.config.reader import load_manager, load_text
from garrison.core.errors import ConfigError, Refused, RuleError, StoreError
from garrison.core.log import printable

MAX_SHOWN = 20
"""Faulty rules that the summary names."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison import-home`."""
    parser.add_argument(
        "folder", metavar="DIR", help="the manager's home folder, such as /var/ossec; it is not changed"
    )
    parser.add_argument(
        "--dry-run", action="store_true", help="show what would be imported, and change nothing"
    )
    parser.add_argument(
        "--without-ruleset",
        action="store_true",
        help="do not import the stock rules and decoders of DIR/ruleset",
    )
    add_home_option(parser)


def run(options: argparse.Namespace) -> int:
    """Import; return 0 when all was imported, 1 when something was not. Repeating it changes nothing more."""
    source, home = Path(options.folder), find_home(options.home)
    try:
        former = read_former_manager(source, with_ruleset=not options.without_ruleset)
        print_closed_ports(Home(home), former.config)
        done = import_files_and_agents(home, former.takeover, former.files, is_tried=options.dry_run)
    except (StoreError, NotRunning, Refused, ConfigError, OSError) as error:
        print_error(error)
        return 1
    done.left += former.left
    status = print_report(done, is_tried=options.dry_run)
    print_not_imported(source, former, options.without_ruleset, has_ports=False)
    if sections := format_sections(former.config.common_sections(has_stock_rules=former.has_stock_rules)):
        print(
            "The rules also need these sections of its ossec.conf. Write them to a file and push it to all nodes with "
            f"garrison cluster config push FILE:\n\n{sections}\n"
        )
    return status


def print_not_imported(
    source: Path, former: FormerManager, is_without_ruleset: bool, *, has_ports: bool = True
) -> None:
    """Print the data that was not imported, and the alerts that will be missing because of it."""
    for why, paths in find_files_not_imported(source, former.taken).items():
        print(f"not imported: {printable(', '.join(paths), None)}: {why}")
    for section, names in former.config.options_not_imported(has_ports=has_ports).items():
        print(f"not imported: <{section}> of etc/ossec.conf: {', '.join(names)}")
    if not former.has_stock_rules:
        why = "--without-ruleset" if is_without_ruleset else f"{source}/ruleset has none"
        print(
            f"MISSING ALERTS: the stock rules were not imported ({why}). The starter ruleset is used instead, and your "
            "rules below a stock rule (<if_sid>) never fire."
        )
    print_configuration_faults(source)


def print_closed_ports(home: Home, former: FormerConfig) -> None:
    """Print the ports of the former manager on which the node does not listen. Raises `ConfigError`."""
    remotes = load_manager(home).config.remotes
    listening = {f"{remote.port}/{protocol}" for remote in remotes for protocol in remote.protocols}
    for port in sorted(former.event_ports() - listening):
        print(
            f"MISSING EVENTS: the former manager listened on {port}: add this port to <remote> in {home.conf}"
        )


def print_configuration_faults(source: Path) -> None:
    """Print the settings of the manager's configuration that have no effect, or another one, in Garrison."""
    path = source / "etc/ossec.conf"
    if not path.is_file():
        return
    try:
        faults = parse_manager(load_text(path), str(path), {}).warnings
    except ConfigError as error:
        faults = tuple(error.faults)
    if faults:
        print(f"These settings of {path} have no effect, or another one, in Garrison:")
    for fault in faults:
        print(f"  {fault}")


def print_rule_count(home: Home) -> None:
    """Print the number of rules of a stopped node, and the rules that are disabled."""
    config = load_manager(home).config
    source = load_ruleset(config.ruleset, config.alerts, home.root)
    try:
        program = compile_program(source, filters=False)
    except RuleError as error:
        broken = [str(fault) for fault in error.faults if not fault.is_warning]
        print(
            f"MISSING ALERTS: the ruleset has {len(broken)} errors; faulty files are disabled until they are corrected:"
        )
        print("\n".join(f"  {line}" for line in broken[:MAX_SHOWN]))
        if len(broken) > MAX_SHOWN:
            print(f"  and {len(broken) - MAX_SHOWN} more: garrison check-rules lists all of them")
        return
    print(f"{program.rule_count} rules are in use.")
    left = [str(warning) for warning in program.warnings if "left out" in warning.found]
    if left:
        print(f"MISSING ALERTS: {len(left)} rules are disabled:")
        print("\n".join(f"  {line}" for line in left[:MAX_SHOWN]))
    if len(left) > MAX_SHOWN:
        print(
            f"  and {len(left) - MAX_SHOWN} more: garrison-control start writes all of them to logs/ossec.log"
        )
