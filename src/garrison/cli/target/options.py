"""The options that choose a node. The first of these wins: an option, the environment, the current context."""

from __future__ import annotations

import argparse
import os
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from garrison.cli.target.client import LocalTarget
from garrison.cluster.control.client import find_home
from garrison.cluster.control.context_store import ToolContext, load_contexts
from garrison.core.errors import Refused

if TYPE_CHECKING:
    from garrison.cli.target.https_client import RemoteTarget

API_PORT = 55000


def add_target_options(parser: argparse.ArgumentParser, prefix: str = "") -> None:
    """Add `--home`, `--cluster`, `--context` and `--ca-file`. Their values are stored under names with `prefix`."""
    group = parser.add_argument_group("the node to ask (default: GARRISON_HOME, or the current context)")
    one = group.add_mutually_exclusive_group()
    one.add_argument(
        "--home", dest=f"{prefix}home", metavar="FOLDER", help="home folder of a node on this host"
    )
    one.add_argument(
        "--cluster", dest=f"{prefix}cluster", metavar="URL", help=f"a node's API: https://HOST:{API_PORT}"
    )
    one.add_argument(
        "--context", dest=f"{prefix}context", metavar="NAME", help="a name from garrison context list"
    )
    group.add_argument(
        "--ca-file", dest=f"{prefix}ca_file", metavar="FILE", help="the API's certificate, or its CA"
    )


def take_outer_options(options: argparse.Namespace) -> None:
    """Pass the options before the command's name on to the command. `Refused` when it cannot honor them."""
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
    options.home = load_contexts().named(context).home if context else home
    if not options.home:
        raise Refused(f"garrison {options.command} works on the files of a node: run it there, with --home")


def normalize_cluster_url(text: str) -> str:
    """Return `https://HOST:PORT` for a URL, a host, or a host with its port. `Refused` for anything else."""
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


def resolve_context(options: argparse.Namespace) -> tuple[str, ToolContext]:
    """Return the name and the values of the chosen context. The name is empty for a node without a stored context."""
    if options.home:
        return "", ToolContext(home=options.home)
    if options.context:
        return options.context, load_contexts().named(options.context)
    if text := options.cluster or os.environ.get("GARRISON_CLUSTER"):
        return _find_context_by_url(normalize_cluster_url(text))
    if not os.environ.get("GARRISON_HOME") and (known := load_contexts()).current:
        return known.current, known.named(known.current)
    return "", ToolContext()


def _find_context_by_url(url: str) -> tuple[str, ToolContext]:
    """Return the context with this URL. The current one comes first, because another one may have more rights."""
    known = load_contexts()
    matches = [named_context for named_context in known.contexts.items() if named_context[1].cluster == url]
    return max(
        matches,
        key=lambda named_context: named_context[0] == known.current,
        default=("", ToolContext(cluster=url)),
    )


def chosen_ca_file(options: argparse.Namespace, context: ToolContext) -> str:
    """Return the file of trusted certificates; empty for those of the system."""
    return options.ca_file or context.ca_file or os.environ.get("GARRISON_CA_FILE", "")


def find_target(options: argparse.Namespace) -> LocalTarget | RemoteTarget:
    """Return the chosen node. `Refused` for an unknown context, a wrong URL, or a cluster without a token."""
    name, context = resolve_context(options)
    if not context.cluster:
        return LocalTarget(find_home(context.home))
    from garrison.cli.target.https_client import RemoteTarget

    ca_file = chosen_ca_file(options, context)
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
