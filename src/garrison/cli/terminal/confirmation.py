"""The confirmation prompt before a command that disrupts the cluster or deletes something."""

from __future__ import annotations

import argparse
import sys

from garrison.core.errors import Refused


def add_yes_option(parser: argparse.ArgumentParser) -> None:
    """Add the `--yes` option, which skips the confirmation prompt."""
    parser.add_argument("-y", "--yes", action="store_true", help="do not ask for confirmation")


def require_operator_confirmation(
    options: argparse.Namespace, prompt: str, *, is_required_without_terminal: bool = False
) -> None:
    """Ask the operator a yes/no question, and raise `Refused` unless the answer is yes.

    Without a terminal, the question is skipped, so that existing scripts keep working. If
    `is_required_without_terminal` is set, `Refused` is raised instead, unless `--yes` was given.
    """
    if options.yes:
        return
    if sys.stdin is None or not sys.stdin.isatty():
        if is_required_without_terminal:
            raise Refused(f"{prompt} Confirm with --yes, because there is no terminal to ask on")
        return
    print(f"{prompt} [y/N] ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise Refused("not confirmed: nothing was changed")
