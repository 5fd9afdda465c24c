"""Tables and errors, as all commands print them."""

from __future__ import annotations

import argparse
import os
import signal
import sys
from collections.abc import Callable, Iterable, Sequence

from garrison.core.errors import GarrisonError, error_text
from garrison.core.log import printable

MAX_CELL_CHARS = 160
"""A table cuts a longer cell."""


def add_json_option(parser: argparse.ArgumentParser) -> None:
    """Add `--json`."""
    parser.add_argument("--json", action="store_true", help="print JSON")


def print_table(header: Sequence[str], rows: Iterable[Sequence[object]]) -> None:
    """Print aligned columns. Cells lose their terminal codes; an empty cell or None becomes `-`."""
    lines = [[name.upper() for name in header]]
    lines += [
        [printable("" if cell is None else str(cell), MAX_CELL_CHARS) or "-" for cell in row] for row in rows
    ]
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    print(*("  ".join(map(str.ljust, line, widths)).rstrip() for line in lines), sep="\n", flush=True)


def print_error(error: Exception) -> None:
    """Print the error to standard error. A closed pipe is raised again, because `run_tool` ends silently then."""
    if isinstance(error, BrokenPipeError):
        raise error
    print("ERROR:", printable(error_text(error), None, keeps="\n\t"), file=sys.stderr)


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
