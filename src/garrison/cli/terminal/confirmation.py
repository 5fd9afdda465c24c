"""The question before a command that disturbs the cluster or deletes something."""

from __future__ import annotations

import argparse
import sys

from garrison.core.errors import Refused


def add_yes_option(parser: argparse.ArgumentParser) -> None:
    """Add `--yes`."""
    parser.add_argument("-y", "--yes", action="store_true", help="do not ask for confirmation")


def confirm(options: argparse.Namespace, request: str, *, is_required: bool = False) -> None:
    """Raise `Refused` unless the operator agrees.

    Without a terminal the command goes on, so that existing scripts keep working. With `is_required`, it needs `--yes`.
    """
    if options.yes:
        return
    if sys.stdin is None or not sys.stdin.isatty():
        if is_required:
            raise Refused(f"{request} Confirm with --yes, because there is no terminal to ask on")
        return
    print(f"{request} [y/N] ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in ("y", "yes"):
        raise Refused("not confirmed: nothing was changed")
