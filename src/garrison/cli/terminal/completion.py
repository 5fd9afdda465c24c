"""`garrison completion`: prints a script that completes commands, options and paths without starting Python."""

from __future__ import annotations

import argparse
from pathlib import Path

from garrison.cli.subcommand import walk_parsers

FOLDER_WORDS = {"home", "dir", "folder"}
FILE_WORDS = {"file", "files", "path", "paths"}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison completion`."""
    parser.add_argument("shell", choices=("bash", "zsh", "fish"), help="the shell that reads the script")
    parser.epilog = (
        "Save the script as ~/.local/share/bash-completion/completions/garrison for bash, as _garrison in a folder of "
        "$fpath for zsh, or as ~/.config/fish/completions/garrison.fish for fish."
    )


def run(options: argparse.Namespace) -> int:
    """Print the shell completion script for bash, zsh or fish."""
    import shtab

    for parser in walk_parsers(options.root_parser):
        for action in parser._actions:
            word = str(action.metavar or action.dest).lower()
            if action.nargs != 0 and (word in FOLDER_WORDS | FILE_WORDS or action.type is Path):
                action.complete = shtab.DIRECTORY if word in FOLDER_WORDS else shtab.FILE  # type: ignore[attr-defined]
    print(shtab.complete(options.root_parser, options.shell))
    return 0
