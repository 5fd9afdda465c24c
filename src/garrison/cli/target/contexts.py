"""`garrison context`: manages contexts (saved, named connections to a node), and chooses the current one."""

from __future__ import annotations

import argparse
import os
import sys
from pathlib import Path

from garrison.cli.target.options import normalize_cluster_url
from garrison.cli.terminal.output import add_json_option, print_table
from garrison.cluster.control.client import print_json
from garrison.cluster.control.context_store import ContextFile, ToolContext, load_contexts, save_contexts
from garrison.core.errors import Refused


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the commands of `garrison context`."""
    actions = parser.add_subparsers(dest="action", required=True, metavar="COMMAND")
    add_json_option(actions.add_parser("list", help="list the contexts; * marks the current one"))
    add = actions.add_parser("add", help="add a context; the first one becomes the current one")
    location_group = add.add_mutually_exclusive_group(required=True)
    location_group.add_argument("--home", metavar="FOLDER", help="home folder of a node on this host")
    location_group.add_argument("--cluster", metavar="URL", help="a node's API: https://HOST:55000")
    add.add_argument("--ca-file", metavar="FILE", help="the API's certificate, or its CA")
    use = actions.add_parser("use", help="choose the current context")
    remove = actions.add_parser("remove", help="remove a context and its token")
    for subparser in (add, use, remove):
        subparser.add_argument("name", metavar="NAME", help="the name of the context")


def run(options: argparse.Namespace) -> int:
    """List, add, select or remove saved node connections (contexts), and return 0."""
    stored = load_contexts()
    if options.action == "list":
        _print_contexts(stored, as_json=options.json)
        return 0
    name = options.name
    if options.action == "add":
        if not name or name in stored.contexts:
            raise Refused(
                f"the name '{name}' is empty or taken: choose another, or remove that context first"
            )
        stored.current = stored.current if stored.contexts else name
        stored.contexts[name] = _build_context_from_options(options)
    else:
        stored.require_context(name)
        if options.action == "use":
            stored.current = name
        else:
            del stored.contexts[name]
            stored.current = "" if stored.current == name else stored.current
    save_contexts(stored)
    print(f"The current context is {stored.current}." if stored.current else "No context is current.")
    for variable in ("GARRISON_CLUSTER", "GARRISON_HOME"):
        if stored.current and os.environ.get(variable):
            print(f"WARNING: {variable} is set, and overrides the current context", file=sys.stderr)
    return 0


def _build_context_from_options(options: argparse.Namespace) -> ToolContext:
    if options.cluster is not None:
        ca_file = str(Path(options.ca_file).resolve(strict=True)) if options.ca_file else ""
        return ToolContext(cluster=normalize_cluster_url(options.cluster), ca_file=ca_file)
    home = Path(options.home).resolve()
    if not (home / "etc/ossec.conf").is_file():
        raise Refused(f"{home} is not a home folder, because it has no etc/ossec.conf")
    return ToolContext(home=str(home))


def _print_contexts(context_file: ContextFile, *, as_json: bool) -> None:
    rows = [
        {
            "name": name,
            "current": name == context_file.current,
            "node": context.cluster or context.home,
            "user": context.user,
        }
        for name, context in context_file.contexts.items()
    ]
    if as_json:
        print_json(rows)
    else:
        cells = (["*" if row["current"] else " ", row["name"], row["node"], row["user"]] for row in rows)
        print_table(["", "name", "node", "user"], cells)
