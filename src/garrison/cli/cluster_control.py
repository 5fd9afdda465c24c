"""`cluster_control`: shows the nodes, agents and health of the cluster, in the stock format.

Source: docs/protocol/manager-tools.md 2.1. Unlike in the stock tool, nothing hangs, several words after a filter are
alternatives, and every error returns a status other than 0.
"""

from __future__ import annotations

import argparse
import gc
import sys
from collections.abc import Sequence
from pathlib import Path

from garrison.cli.cluster import tables as cluster_tables
from garrison.cli.terminal.output import run_cli_with_error_handling
from garrison.cluster.control.client import NotRunning, call_control_socket, find_home_directory
from garrison.cluster.rpc.agents import ListAgents
from garrison.cluster.rpc.nodes import ListNodes, ShowHealth, ShowRole
from garrison.core.errors import GarrisonError, Refused

AGENT_STATUSES = ("active", "pending", "never_connected", "disconnected")


def make_parser() -> argparse.ArgumentParser:
    """Return the argument parser of `cluster_control`. Its four actions are mutually exclusive."""
    parser = argparse.ArgumentParser(
        prog="cluster_control.py", description="Asks the cluster about its nodes, agents and health."
    )
    actions = parser.add_mutually_exclusive_group()
    actions.add_argument("-l", "--list-nodes", action="store_true", help="list the nodes of the cluster")
    actions.add_argument("-a", "--list-agents", action="store_true", help="list the agents of the cluster")
    actions.add_argument(
        "-i",
        "--health",
        nargs="?",
        const="brief",
        metavar="more",
        help="health of the cluster; `more`: all of it",
    )
    actions.add_argument("-u", "--usage", action="store_true", help="show the usage text")
    parser.add_argument(
        "-fn", "--filter-node", nargs="*", default=[], metavar="NODE", help="only these nodes"
    )
    parser.add_argument(
        "-fs",
        "--filter-agent-status",
        nargs="*",
        default=[],
        metavar="STATUS",
        help=f"only agents with one of these statuses: {', '.join(AGENT_STATUSES)}",
    )
    parser.add_argument("-d", "--debug", action="store_true", help="show where an error comes from")
    parser.add_argument("--home", help="the node's home folder (default: GARRISON_HOME)")
    return parser


def main(arguments: Sequence[str] | None = None) -> int:
    """Run `cluster_control`. Return exit status 0 on success, 1 on any error, and 2 for unknown options."""
    parser = make_parser()
    options = parser.parse_args(arguments)
    try:
        text = _run_action_and_format_output(parser, options, find_home_directory(options.home))
    except NotRunning as error:
        if options.debug:
            print(f"DEBUG: {error}", file=sys.stderr)
        return _print_error("Cluster is not running.")
    except Refused as error:
        return _print_error(f"Error {error.code} - {error.message}" if error.code else error.message)
    except GarrisonError as error:
        return _print_error(str(error))
    if text is None:
        return 1
    print(text)
    return 0


def _run_action_and_format_output(
    parser: argparse.ArgumentParser, options: argparse.Namespace, home: Path
) -> str | None:
    if options.usage:
        return cluster_tables.USAGE
    if options.filter_agent_status and not options.list_agents:
        print(f"ERROR: Wrong arguments.\n{cluster_tables.USAGE}", file=sys.stderr)
        return None
    if not (options.list_nodes or options.list_agents or options.health):
        return parser.format_help().rstrip("\n")
    if not call_control_socket(home, ShowRole()).cluster_enabled:
        raise NotRunning("the cluster is disabled in this node's configuration")
    return _fetch_and_format_cluster_report(options, home)


def _fetch_and_format_cluster_report(options: argparse.Namespace, home: Path) -> str:
    nodes: list[str] = options.filter_node
    if options.list_nodes:
        return cluster_tables.format_node_table(call_control_socket(home, ListNodes(nodes)))
    if options.list_agents:
        wrong = [status for status in options.filter_agent_status if status not in AGENT_STATUSES]
        if wrong:
            raise Refused(f"'{wrong[0]}' is not a status. Statuses are: {', '.join(AGENT_STATUSES)}", 1729)
        return cluster_tables.format_agent_table(
            call_control_socket(home, ListAgents(nodes, options.filter_agent_status))
        )
    health = call_control_socket(home, ShowHealth(nodes))
    if str(options.health).lower() == "more":
        return cluster_tables.format_full_health(health)
    return cluster_tables.format_brief_health(health)


def _print_error(text: str) -> int:
    print(f"ERROR: {text}", file=sys.stderr)
    return 1


if __name__ == "__main__":
    gc.disable()  # the process ends soon; with 100,000 agents, garbage collection takes longer than the table
    sys.exit(run_cli_with_error_handling(main))
