"""`garrison login`: obtains a REST API token and saves it in a CLI context. The password is never stored."""

from __future__ import annotations

import argparse
import getpass
import sys
from pathlib import Path

from garrison.cli.target.https_client import RemoteTarget
from garrison.cli.target.options import add_target_options, resolve_ca_file, resolve_connection_context
from garrison.cluster.control.context_store import ToolContext, load_contexts, save_contexts
from garrison.core.errors import Refused


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison login`."""
    parser.epilog = (
        "The command asks for the password. Without a terminal, it reads one line of standard input."
    )
    parser.add_argument("--user", metavar="NAME", help="a user of the API (default: the last one, or wazuh)")
    add_target_options(parser)


def run(options: argparse.Namespace) -> int:
    """Log in to a remote cluster and save the token in its context.

    If the cluster has no context, create one named after its address.
    """
    name, context = resolve_connection_context(options)
    if not context.cluster:
        raise Refused("name a cluster with --cluster or --context; a node on this host needs no log-in")
    user, ca_file = options.user or context.user or "wazuh", resolve_ca_file(options, context)
    target = RemoteTarget(context.cluster, ca_file)
    token = target.log_in(user, _prompt_for_password(f"Password of {user} at {target}: "))
    name, stored = name or context.cluster.removeprefix("https://"), load_contexts()
    stored.current = stored.current if stored.contexts else name
    ca_file = ca_file and str(Path(ca_file).absolute())
    stored.contexts[name] = ToolContext(cluster=context.cluster, ca_file=ca_file, user=user, token=token)
    save_contexts(stored)
    print(
        f"Logged in as {user}. The {'current ' if stored.current == name else ''}context {name} has the token."
    )
    return 0


def _prompt_for_password(prompt: str) -> str:
    try:
        return getpass.getpass(prompt) if sys.stdin.isatty() else input().removesuffix("\r")
    except (EOFError, UnicodeDecodeError) as error:
        raise Refused("no password was given, or it is not UTF-8") from error
