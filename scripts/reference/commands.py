"""The reference of the commands, from their parsers."""

from __future__ import annotations

import argparse
import textwrap
from collections.abc import Iterator

from scripts.reference.markdown import escaped, page, table

from garrison.cli.main import make_parser
from garrison.cli.subcommand import list_subcommands, walk_parsers
from garrison.cli.terminal.man_pages import ENVIRONMENT, iter_option_help


def render() -> str:
    """Return a section for each command, and one for the environment."""
    return page(_paragraphs())


def _paragraphs() -> Iterator[str]:
    summaries: dict[argparse.ArgumentParser, str] = {}
    for parser in walk_parsers(make_parser()):
        summaries |= list_subcommands(parser)
        about = parser.description or f"{summaries[parser][:1].upper()}{summaries[parser][1:]}."
        usage = " ".join(parser.format_usage().removeprefix("usage:").split())
        yield f"{'##' if parser.prog.count(' ') < 2 else '###'} {parser.prog}"
        yield escaped(about)
        yield f"```text\n{textwrap.fill(usage, 84, subsequent_indent='    ', break_on_hyphens=False)}\n```"
        yield table(
            ("command", "description"),
            (
                (f"[{child.prog}](#{child.prog.replace(' ', '-')})", escaped(summary))
                for child, summary in list_subcommands(parser).items()
            ),
        )
        yield table(
            ("argument", "description"),
            ((f"`{name}`", escaped(text)) for name, text in iter_option_help(parser) if name != "-h, --help"),
        )
        yield escaped(parser.epilog or "")
    yield "## Environment"
    yield table(
        ("variable", "description"), ((f"`{name}`", escaped(text)) for name, text in ENVIRONMENT.items())
    )
