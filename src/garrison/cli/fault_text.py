"""Formats a diagnostic with its source line and a caret under the position, as compilers do.

etc/rules/local_rules.xml:12: error: rule 100001: unknown element <mach>; did you mean <match>?
    <mach>failed</mach> <description>x</description>
    ^
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from garrison.analysis.source import Source, SourceFile
from garrison.core.errors import Diagnostic
from garrison.core.log import printable

MAX_SOURCE_LINE_CHARS = 100
"""Maximum number of characters shown of a source line."""
MAX_CHARS_BEFORE_CARET = 40
"""Number of characters shown before the caret when the position is far to the right in a long line."""
INDENT = "    "


def split_ruleset_into_lines(source: Source) -> Mapping[str, list[bytes]]:
    """Return the lines of every rule, decoder and list file, keyed by the path that diagnostics use."""
    files: Iterable[SourceFile] = (*source.decoders, *source.rules)
    texts = {file.path: file.text for file in files} | dict(source.lists)
    return {path: text.split(b"\n") for path, text in texts.items()}


def format_with_source_line(diagnostic: Diagnostic, lines_by_path: Mapping[str, list[bytes]]) -> str:
    """Format a diagnostic, followed by its source line and a caret under the position if the line is known."""
    lines = lines_by_path.get(diagnostic.path, [])
    if not 1 <= diagnostic.line <= len(lines):
        return str(diagnostic)
    line = lines[diagnostic.line - 1].rstrip(b"\r").replace(b"\t", b" ")
    column = diagnostic.column or len(line) - len(line.lstrip()) + 1
    start = (
        len(line) - len(line.lstrip())
        if column <= MAX_SOURCE_LINE_CHARS
        else column - 1 - MAX_CHARS_BEFORE_CARET
    )
    before, after = line[start : column - 1], line[column - 1 : start + MAX_SOURCE_LINE_CHARS]
    shown = printable(before, MAX_SOURCE_LINE_CHARS)
    rest = printable(after, MAX_SOURCE_LINE_CHARS)
    return f"{diagnostic}\n{INDENT}{shown}{rest}\n{INDENT}{' ' * len(shown)}^"
