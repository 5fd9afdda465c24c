"""The command-line options that select the target node.

An option overrides the environment, which overrides the current context.
"""

from __future__ import annotations

import argparse
import os
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from garrison.cli.target.client import LocalTarget
from garrison.cluster.control.client import find_home_directory
from garrison.cluster.control.context_store import ToolContext, load_contexts
from garrison.core.errors import Refused

if TYPE_CHECKING:
    from garrison.cli.target.https_client import RemoteTarget

API_PORT = 55000


def add_target_options(parser: argparse.ArgumentParser, prefix: str = "") -> None:
    """Add the options that select the target node: `--home`, `--cluster`, `--context` and `--ca-file`.

    `prefix` is prepended to the attribute names in the parsed arguments.
    """
    group = parser.add_argument_group("the node to ask (default: GARRISON_HOME, or the current context)")
    exclusive_group = group.add_mutually_exclusive_group()
    exclusive_group.add_argument(
        "--home", dest=f"{prefix}home", metavar="FOLDER", help="home folder of a node on this host"
    )
    exclusive_group.add_argument(
        "--cluster", dest=f"{prefix}cluster", metavar="URL", help=f"a node's API: https://HOST:{API_PORT}"
    )
    exclusive_group.add_argument(
        "--context", dest=f"{prefix}context", metavar="NAME", help="a name from garrison context list"
    )
    group.add_argument(
        "--ca-file", dest=f"{prefix}ca_file", metavar="FILE", help="the API's certificate, or its CA"
    )


def apply_global_target_options(options: argparse.Namespace) -> None:
    """Copy target options given before the subcommand name, such as `--home`, to the subcommand's options.

    Raise `Refused` if the node is named twice, or if the subcommand does not support such a target.
    """
    home, cluster, context = options.outer_home, options.outer_cluster, options.outer_context
    is_remote_capable = "context" in options
    if is_remote_capable:
        options.ca_file = options.ca_file or options.outer_ca_file
    if not (home or cluster or context):
        return
    if "home" not in options or isinstance(options.home, list):
        raise Refused(f"garrison {options.command} takes no node before its name")
    if options.home or (is_remote_capable and (options.cluster or options.context)):
        raise Refused("the node is named twice: give one of --home, --cluster and --context")
    if is_remote_capable:
        options.home, options.cluster, options.context = home, cluster, context
        return
    options.home = load_contexts().require_context(context).home if context else home
    if not options.home:
        raise Refused(f"garrison {options.command} works on the files of a node: run it there, with --home")


def normalize_cluster_url(text: str) -> str:
    """Normalize a URL, `HOST` or `HOST:PORT` to `https://HOST:PORT`. Raises `Refused` for any other text."""
    try:
        parts = urlsplit(text if "://" in text else f"https://{text}")
        port = parts.port or (443 if "://" in text else API_PORT)
        host = (parts.hostname or "").encode("idna").decode()
    except ValueError as error:
        raise Refused(f"'{text}' is not a URL; write https://HOST:{API_PORT}") from error
    if parts.scheme != "https":
        raise Refused("the URL of a cluster must begin with https://, because each call carries a token")
    if not host or "@" in parts.netloc or parts.path.strip("/") or parts.query:
        raise Refused(f"the URL of a cluster has a host and a port only; write https://HOST:{API_PORT}")
    return f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"


def resolve_connection_context(options: argparse.Namespace) -> tuple[str, ToolContext]:
    """Return the name and settings of the saved connection (context) that the command-line options or the environment
    select.

    The name is empty if the node has no saved context.
    """
    if options.home:
        return "", ToolContext(home=options.home)
    if options.context:
        return options.context, load_contexts().require_context(options.context)
    if text := options.cluster or os.environ.get("GARRISON_CLUSTER"):
        return _find_context_by_url(normalize_cluster_url(text))
    if not os.environ.get("GARRISON_HOME") and (stored := load_contexts()).current:
        return stored.current, stored.require_context(stored.current)
    return "", ToolContext()


def _find_context_by_url(url: str) -> tuple[str, ToolContext]:
    """Return the name and settings of the saved context for a cluster URL.

    If several contexts have this URL, the current context is used, so that a more privileged token is not picked by
    accident.
    """
    stored = load_contexts()
    matches = [named_context for named_context in stored.contexts.items() if named_context[1].cluster == url]
    return max(
        matches,
        key=lambda named_context: named_context[0] == stored.current,
        default=("", ToolContext(cluster=url)),
    )


def resolve_ca_file(options: argparse.Namespace, context: ToolContext) -> str:
    """Return the CA file from the options, the context or the environment.

    An empty string means that the system's trusted certificates are used.
    """
    return options.ca_file or context.ca_file or os.environ.get("GARRISON_CA_FILE", "")


def create_target_node_client(options: argparse.Namespace) -> LocalTarget | RemoteTarget:
    """Return a client for the local or remote node that the options select.

    Raises `Refused` for an unknown context, an invalid URL or a missing token.
    """
    name, context = resolve_connection_context(options)
    if not context.cluster:
        return LocalTarget(find_home_directory(context.home))
    from garrison.cli.target.https_client import RemoteTarget

    ca_file = resolve_ca_file(options, context)
    token, issuer = os.environ.get("GARRISON_TOKEN", "").strip(), os.environ.get("GARRISON_CLUSTER")
    # another cluster must not see it
    if token and (not issuer or normalize_cluster_url(issuer) == context.cluster):
        return RemoteTarget(context.cluster, ca_file, token)
    if not context.token:
        raise Refused(
            f"no token for this cluster: run garrison login --cluster {context.cluster}, "
            "or set GARRISON_CLUSTER and GARRISON_TOKEN for it"
        )
    return RemoteTarget(context.cluster, ca_file, context.token, name)
