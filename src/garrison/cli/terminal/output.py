"""Tables and errors, as all commands print them."""

from __future__ import annotations

import argparse
import io
import os
import shutil
import signal
import sys
from collections.abc import Callable, Iterable, Sequence

from garrison.core.errors import GarrisonError, format_error
from garrison.core.log import printable

MAX_CELL_CHARS = 160
"""A table cuts a longer cell."""

GAP = 2
"""Spaces between two columns."""


def add_json_option(parser: argparse.ArgumentParser) -> None:
    """Add `--json`."""
    parser.add_argument("--json", action="store_true", help="print JSON")


def format_table(
    header: Sequence[str], rows: Iterable[Sequence[object]], max_chars: int | None = None
) -> str:
    """Return aligned columns. Cells lose their terminal codes; an empty cell or None becomes `-`.

    On a terminal that is too narrow, long cells take several lines. A pipe always gets one line for each row.
    """
    lines = [[name.upper() for name in header]]
    lines += [
        [printable("" if cell is None else str(cell), max_chars) or "-" for cell in row] for row in rows
    ]
    widths = [max(map(_measure_display_width, column)) for column in zip(*lines, strict=True)]
    if sys.stdout.isatty() and sum(widths) + GAP * (len(widths) - 1) > (
        columns := shutil.get_terminal_size().columns
    ):
        return _format_wrapped_table(lines, columns)
    padded = (
        "".join(
            cell + " " * (width - _measure_display_width(cell) + GAP)
            for cell, width in zip(line, widths, strict=True)
        )
        for line in lines
    )
    return "\n".join(line.rstrip() for line in padded)


def print_table(header: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    """Print a `table` whose cells are cut at MAX_CELL_CHARS."""
    print(format_table(header, rows, MAX_CELL_CHARS), flush=True)


def _measure_display_width(text: str) -> int:
    """The cells that a terminal needs. `rich` is imported late, because most tables do without it."""
    if text.isascii():
        return len(text)
    from rich.cells import cell_len

    return cell_len(text)


def _format_wrapped_table(lines: list[list[str]], columns: int) -> str:
    from rich.console import Console
    from rich.table import Table
    from rich.text import Text

    grid = Table.grid(padding=(0, GAP))
    for _ in lines[0]:
        grid.add_column(overflow="fold")
    for line in lines:
        grid.add_row(*map(Text, line))  # a `Text` has no markup
    output = io.StringIO()
    Console(file=output, width=columns, color_system=None).print(grid)
    return "\n".join(line.rstrip() for line in output.getvalue().splitlines())


def print_error(error: Exception) -> None:
    """Print the error to standard error. A closed pipe is raised again, because `run_tool` ends silently then."""
    if isinstance(error, BrokenPipeError):
        raise error
    print("ERROR:", printable(format_error(error), None, keeps="\n\t"), file=sys.stderr)


def run_tool(tool: Callable[[], int]) -> int:
    """Return the tool's exit status: 1 after an error that it left to us, 130 after Ctrl-C, 141 for a closed pipe."""
    try:
        try:
            try:
                return tool()
            finally:
                if sys.stdout is not None:
                    sys.stdout.flush()
        except (GarrisonError, OSError) as error:
            print_error(error)
            return 1
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())  # Python flushes once more at its end
        return 128 + signal.SIGPIPE
    except KeyboardInterrupt:
        print(file=sys.stderr)
        return 128 + signal.SIGINT
