"""Helpers to replace a set of Sigma rules on the master, or to restore its previous version.

The master distributes the files to the other nodes.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path

from garrison.analysis.sigma.model import ConvertedRule
from garrison.cli.sigma.set_files import SigmaSetFiles, read_rule_set
from garrison.cluster.control.client import NotRunning, call_control_socket, find_home_directory
from garrison.cluster.rpc.nodes import ShowRole
from garrison.config.home import Home
from garrison.config.reader import load_manager_config
from garrison.core.errors import RuleError, StoreError
from garrison.core.log import printable

MAX_LISTED = 20
"""Maximum number of rules to print for each kind of change (added, changed, removed)."""


def locate_sigma_set_files(home: Path, set_name: str) -> SigmaSetFiles:
    """Return the files of the named Sigma rule set in a node's rules folder.

    Raises `ConfigError`, or `StoreError` if the node does not load that folder.
    """
    folder = Home(home).rules
    if all(home / rule_dir.path != folder for rule_dir in load_manager_config(home).config.ruleset.rule_dirs):
        raise StoreError(
            str(folder), "the node does not load this folder: add it to <ruleset> as a <rule_dir>"
        )
    return SigmaSetFiles(folder, set_name)


def require_master_node(home: Path, *, is_quiet: bool = False) -> None:
    """Raise `StoreError` if the local node is running but is not the master.

    File synchronization would revert a rule change made on such a node.
    """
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


def format_sigma_set_changes(
    old_rules: Mapping[str, ConvertedRule], new_rules: Mapping[str, ConvertedRule]
) -> Iterator[str]:
    """Yield one line for each added, changed or removed Sigma rule, highest level first, and then a line with the
    totals.
    """
    changes = {
        "added": [rule for uuid, rule in new_rules.items() if uuid not in old_rules],
        "changed": [rule for uuid, rule in new_rules.items() if old_rules.get(uuid, rule) != rule],
        "removed": [rule for uuid, rule in old_rules.items() if uuid not in new_rules],
    }
    for change, rules in changes.items():
        for rule in sorted(rules, key=lambda rule: (-rule.level, rule.id))[:MAX_LISTED]:
            yield f"{change:8} {rule.id}  level {rule.level:2}  {printable(rule.title)}"
        if len(rules) > MAX_LISTED:
            yield f"{change:8} and {len(rules) - MAX_LISTED:,} more"
    yield (
        ", ".join(f"{len(rules):,} {change}" for change, rules in changes.items())
        + f"; {len(new_rules):,} in the set"
    )


def undo_last_sigma_set_change(options: argparse.Namespace) -> int:
    """Swap a Sigma rule set with its previous version, and return exit status 0.

    A second call restores the undone change.
    """
    home = find_home_directory(options.home)
    files = locate_sigma_set_files(home, options.name)
    with files.lock_folder():
        if not files.previous.exists():
            raise StoreError(str(files.path), "the set has no former version")
        previous_rules, diagnostics = read_rule_set(files.previous)
        if diagnostics:
            raise RuleError(diagnostics)
        require_master_node(home)
        print(*format_sigma_set_changes(read_rule_set(files.path)[0], previous_rules), sep="\n")
        files.replace_content(files.previous.read_bytes())
    print(f"The set {options.name} is as it was before its last change.")
    return 0
