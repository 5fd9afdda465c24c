"""Replaces a set of Sigma rules on the master, and brings back the former one. The master shares the files."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

from garrison.analysis.sigma.model import ConvertedRule
from garrison.cli.sigma.set_files import SigmaSetFiles, read_rules
from garrison.cluster.control.client import NotRunning, call_control_socket, find_home
from garrison.cluster.rpc.nodes import ShowRole
from garrison.config.home import Home
from garrison.config.reader import load_manager
from garrison.core.errors import RuleError, StoreError
from garrison.core.log import printable

MAX_LISTED = 20
"""Listed rules of each kind of change."""


def locate_set_files(home: Path, name: str) -> SigmaSetFiles:
    """Return the files of a node's set. Raises `ConfigError`, or `StoreError` if the node would not load them."""
    folder = Home(home).rules
    if all(home / rule_dir.path != folder for rule_dir in load_manager(home).config.ruleset.rule_dirs):
        raise StoreError(
            str(folder), "the node does not load this folder: add it to <ruleset> as a <rule_dir>"
        )
    return SigmaSetFiles(folder, name)


def require_master(home: Path, *, is_quiet: bool = False) -> None:
    """Raise `StoreError` on a running node that is not the master, because it would put the former files back."""
    try:
        role = call_control_socket(home, ShowRole())
    except NotRunning:
        if not is_quiet:
            print(
                "The node does not run. The change takes effect if it starts as the master.", file=sys.stderr
            )
        return
    if role.type != "master":
        raise StoreError(str(home), f"{role.node} is not the master: see `garrison cluster status`")


def format_set_changes(old: Mapping[str, ConvertedRule], new: Mapping[str, ConvertedRule]) -> Iterator[str]:
    """Yield the differences between two sets, the highest levels first, and then their numbers."""
    changes = {
        "added": [rule for uuid, rule in new.items() if uuid not in old],
        "changed": [rule for uuid, rule in new.items() if old.get(uuid, rule) != rule],
        "removed": [rule for uuid, rule in old.items() if uuid not in new],
    }
    for word, rules in changes.items():
        for rule in sorted(rules, key=lambda rule: (-rule.level, rule.id))[:MAX_LISTED]:
            yield f"{word:8} {rule.id}  level {rule.level:2}  {printable(rule.title)}"
        if len(rules) > MAX_LISTED:
            yield f"{word:8} and {len(rules) - MAX_LISTED:,} more"
    yield (
        ", ".join(f"{len(rules):,} {word}" for word, rules in changes.items()) + f"; {len(new):,} in the set"
    )


def undo_set_change(options: argparse.Namespace) -> int:
    """Exchange the set with its former version, so that a second call repeats the change; return 0."""
    home = find_home(options.home)
    files = locate_set_files(home, options.name)
    with files.locked():
        if not files.previous.exists():
            raise StoreError(str(files.path), "the set has no former version")
        former, faults = read_rules(files.previous)
        if faults:
            raise RuleError(faults)
        require_master(home)
        print(*format_set_changes(read_rules(files.path)[0], former), sep="\n")
        files.replace(files.previous.read_bytes())
    print(f"The set {options.name} is as it was before its last change.")
    return 0
