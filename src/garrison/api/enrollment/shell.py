"""Quoting for values in commands that operators copy, so that the shell takes each as one word. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence

_QUOTES = re.compile("['\u2018\u2019\u201a\u201b]")
"""Characters that end a text in single quotes in PowerShell, including typographic quotes."""


def quote_posix(value: str) -> str:
    """Quote the value as one word for a POSIX shell."""
    return "'" + value.replace("'", "'\"'\"'") + "'"


def quote_powershell(value: str) -> str:
    """Quote the value as one string for PowerShell."""
    return "'" + _QUOTES.sub(lambda quote: quote[0] * 2, value) + "'"


def format_powershell_call(program_path: str, argument_line: str) -> str:
    """Return a PowerShell command that runs a program with exactly this command line and waits for it.

    The arguments are passed as one string, because PowerShell 5 drops double quotes from separate arguments.
    """
    return (
        f"Start-Process -Wait -FilePath {quote_powershell(program_path)} -ArgumentList "
        f"{quote_powershell(argument_line)}"
    )


def format_msi_properties(pairs: Sequence[tuple[str, str]]) -> str:
    """Format (name, value) pairs as quoted properties for the `msiexec` command line."""
    return " ".join(f'{name}="{value.replace(chr(34), chr(34) * 2)}"' for name, value in pairs)
