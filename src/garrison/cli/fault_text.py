"""Prints a fault with the line of its file and a mark below the position, as compilers do.

etc/rules/local_rules.xml:12: error: rule 100001: unknown element <mach>; did you mean <match>?
    <mach>failed</mach> <description>x</description>
    ^
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from garrison.analysis.source import Source, SourceFile
from garrison.core.errors import Diagnostic
from garrison.core.log import printable

MAX_SHOWN = 100
"""Characters of the source line."""
MAX_BEFORE = 40
"""Characters before a mark far to the right."""
INDENT = "    "


def source_lines(source: Source) -> Mapping[str, list[bytes]]:
    """Return the lines of every file of a ruleset, by the path that faults contain."""
    files: Iterable[SourceFile] = (*source.decoders, *source.rules)
    return {file.path: file.text.split(b"\n") for file in files}


def with_source_line(fault: Diagnostic, texts: Mapping[str, list[bytes]]) -> str:
    """Return the fault, followed by its source line and a mark if these are known."""
    lines = texts.get(fault.path, [])
    if not 1 <= fault.line <= len(lines):
        return str(fault)
    line = lines[fault.line - 1].rstrip(b"\r").replace(b"\t", b" ")
    column = fault.column or len(line) - len(line.lstrip()) + 1
    start = len(line) - len(line.lstrip()) if column <= MAX_SHOWN else column - 1 - MAX_BEFORE
    before, after = line[start : column - 1], line[column - 1 : start + MAX_SHOWN]
    shown = printable(before, MAX_SHOWN)
    rest = printable(after, MAX_SHOWN)
    return f"{fault}\n{INDENT}{shown}{rest}\n{INDENT}{' ' * len(shown)}^"
