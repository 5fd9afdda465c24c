"""`garrison backup FILE`: saves agents, groups and all shared files in FILE, and the host states in FILE.hosts."""

from __future__ import annotations

import argparse
import json
import sys
from pathlib import Path
from typing import Any

from garrison.cli.backup.archive_store import GROUPS, HISTORY, KEYS, write_archive
from garrison.cli.backup.hosts_store import save_hosts
from garrison.cluster.control.client import NotRunning, add_home_option, ask, find_home
from garrison.cluster.questions.configuration import ListConfigVersions
from garrison.cluster.questions.failover import ListTerms
from garrison.cluster.questions.recovery import ExportRegistry, RegistryExport
from garrison.cluster.questions.status import ListChanges
from garrison.config.home import Home
from garrison.ground.errors import Refused, StoreError
from garrison.ground.questions import Question, plain
from garrison.shared.local_store import LocalStore

_HISTORY: dict[str, Question[Any]] = {
    "pushed": ListConfigVersions(),
    "changes": ListChanges(),
    "terms": ListTerms(),
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison backup`."""
    parser.add_argument(
        "file",
        metavar="FILE",
        help="the file to write; keep it secret, because it contains every agent's key",
    )
    parser.add_argument("--force", action="store_true", help="overwrite an existing FILE")
    add_home_option(parser)


def run(options: argparse.Namespace) -> int:
    """Return 0 when the complete file is on disk."""
    path, root = Path(options.file), find_home(options.home)
    if path.exists() and not options.force:
        print(f"ERROR: {path} exists already: give --force to overwrite it", file=sys.stderr)
        return 1
    try:
        registry = ask(root, ExportRegistry(), timeout_s=120.0)
        parts = {**_parts(root, registry), **_history(root)}
        write_archive(path, registry.cluster, registry.node, parts)
        hosts = save_hosts(root, path)
    except (StoreError, Refused, NotRunning) as error:
        print(f"ERROR: {error}", file=sys.stderr)
        return 1
    agents = sum(" !" not in line for line in registry.client_keys.splitlines())
    files = sum(name.startswith("etc/") for name in parts) - 1
    print(f"{path}: {agents} agents, {files} shared files of cluster '{registry.cluster}'")
    if hosts:
        print(f"{hosts}: the states of all hosts, with their history")
    return 0


def _history(root: Path) -> dict[str, bytes]:
    """Return the history; empty after an error, because agents and files matter more."""
    try:
        history = {name: ask(root, question) for name, question in _HISTORY.items()}
    except (Refused, NotRunning) as error:
        print(f"WARNING: the backup has no history: {error}", file=sys.stderr)
        return {}
    return {HISTORY: json.dumps(plain(history), indent=1).encode()}


def _parts(root: Path, registry: RegistryExport) -> dict[str, bytes]:
    """Return the agents from the engine, and the shared files from this node's disk."""
    home, disk = Home(root), LocalStore(root)
    parts = {
        KEYS: registry.client_keys.encode(),
        GROUPS: json.dumps(registry.groups, indent=1).encode(),
    }
    parts |= {path: disk.read(path) for path in sorted(disk.tree())}
    for name, source in (
        ("ossec.conf", home.conf),
        ("local_internal_options.conf", home.local_internal_options),
        ("pushed.conf", home.pushed_conf),
    ):
        if source.is_file():
            parts[f"node/{name}"] = source.read_bytes()
    return parts
