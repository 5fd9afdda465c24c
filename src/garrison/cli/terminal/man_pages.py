"""`garrison man`: writes one page in the man(7) format for each command, from its help texts."""

from __future__ import annotations

import argparse
import os
import textwrap
import time
from collections.abc import Iterator
from pathlib import Path

from garrison.cli.subcommand import list_subcommands, walk_parsers
from garrison.core import version

ENVIRONMENT = {
    "GARRISON_HOME": "the default of --home",
    "GARRISON_CLUSTER": "the default of --cluster",
    "GARRISON_CA_FILE": "the default of --ca-file",
    "GARRISON_TOKEN": "a token of the API, in place of the one that garrison login stored",
    "GARRISON_CONTEXTS": "the file of contexts (default: ~/.config/garrison/contexts.json)",
    "NO_COLOR": "switches colors off",
}


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the options of `garrison man`."""
    parser.add_argument("folder", type=Path, metavar="FOLDER", help="such as /usr/local/share/man/man1")


def run(options: argparse.Namespace) -> int:
    """Write one man page for each command.

    The pages are dated SOURCE_DATE_EPOCH if it is set, for reproducible builds.
    """
    epoch = os.environ.get("SOURCE_DATE_EPOCH", "")
    date = time.strftime("%Y-%m-%d", time.gmtime(int(epoch) if epoch.isdecimal() else None))
    options.folder.mkdir(parents=True, exist_ok=True)
    summaries = {options.root_parser: "run and manage a cluster of security-monitoring managers"}
    for parser in walk_parsers(options.root_parser):
        summaries |= list_subcommands(parser)
        lines = _render_man_page(parser, summaries[parser], date)
        (options.folder / f"{_to_man_page_name(parser.prog)}.1").write_text("\n".join(lines) + "\n", "utf-8")
    print(f"{len(summaries)} pages are in {options.folder}")
    return 0


def _render_man_page(parser: argparse.ArgumentParser, summary: str, date: str) -> Iterator[str]:
    name, parent = _to_man_page_name(parser.prog), parser.prog.rpartition(" ")[0]
    yield f'.TH {name.upper()} 1 {date} "Garrison {version.GARRISON}" "Garrison Manual"'
    yield from (".nh", ".ad l", ".SH NAME", _render_paragraph(f"{name} - {summary}"))
    yield from (
        ".SH SYNOPSIS",
        f".B {_render_paragraph(parser.prog)}",
        _render_paragraph(parser.format_usage().partition(parser.prog)[2]),
    )
    yield from (
        ".SH DESCRIPTION",
        _render_paragraph(parser.description or f"{summary[:1].upper()}{summary[1:]}."),
    )
    if parser.epilog:
        yield from (".PP", _render_paragraph(parser.epilog))
    if children := list_subcommands(parser):
        yield ".SH COMMANDS"
        for child, description in children.items():
            yield from (
                ".TP",
                f".BR {_render_paragraph(_to_man_page_name(child.prog))} (1)",
                _render_paragraph(description),
            )
    yield ".SH OPTIONS"
    for option, description in iter_option_help(parser):
        yield from _render_definition(option, description)
    if parent:
        yield from (".SH SEE ALSO", f".BR {_render_paragraph(_to_man_page_name(parent))} (1)")
    else:
        yield ".SH ENVIRONMENT"
        for variable, description in ENVIRONMENT.items():
            yield from _render_definition(variable, description)


def iter_option_help(parser: argparse.ArgumentParser) -> Iterator[tuple[str, str]]:
    """Yield the syntax and description of each argument of a command, as `--help` shows them."""
    formatter = parser._get_formatter()
    for action in parser._actions:
        if action.help and action.help != argparse.SUPPRESS:
            yield formatter._format_action_invocation(action), formatter._expand_help(action)


def _to_man_page_name(command: str) -> str:
    return command.replace(" ", "-")


def _render_definition(term: str, description: str) -> tuple[str, ...]:
    return ".TP", rf"\fB{_escape_roff(term)}\fR", _render_paragraph(description)


def _escape_roff(text: str) -> str:
    return text.translate({ord("\\"): r"\e", ord("-"): r"\-", ord("'"): r"\(aq", ord("~"): r"\(ti"})


def _render_paragraph(text: str) -> str:
    """Wrap and escape text for a man page, so that roff interprets no line as a formatting command."""
    lines = textwrap.wrap(
        _escape_roff(" ".join(text.split())), 76, break_long_words=False, break_on_hyphens=False
    )
    return "\n".join(rf"\&{line}" if line.startswith(".") else line for line in lines)
