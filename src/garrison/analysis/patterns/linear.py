"""Searches in linear time, by RE2. Pure.

    find = finder(rb"user=[^ ]+ from")
    find(subject)      ->  start of the leftmost match, -1 without a match

Backtracking engines are faster on short texts, but their time grows with the square or cube of the length. RE2 is used
for long texts. Without the library `finder` returns None, and callers use the slower engine.
Source: docs/decisions/008-pattern-engines.md.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, cast

try:
    import re2
except ImportError:  # a platform without the wheel
    re2 = None

MAX_MEMORY_BYTES = 256 << 10
"""Memory for each of thousands of expressions."""

MAX_UTF8_MEMORY_BYTES = 2 << 20
"""The same for the few hundred expressions of Sigma rules."""

Finder = Callable[[bytes], int]
Search = Callable[[bytes], Any]
"""Returns None or a match with `start()`, `end()` and `groups()`."""

_COMMON_SYNTAX = re.compile(
    rb"(?:[^\\\x80-\xff]|\\[dDwWsSbBAztnrf]|\\x[0-7][0-9a-f]|\\[^\w\x80-\xff])*+", re.DOTALL
)
_EXCEPTIONS = re.compile(rb"\{,|\[:\^|\(\?[a-zA-Z]*[xJn]")
"""Syntax that PCRE2 and RE2 interpret alike, and exceptions that only look like it."""


def compile_finder(source: bytes) -> Finder | None:
    r"""Return the search function for an expression over bytes; None if RE2 cannot compile it. `\Z` is the end of the
    text.
    """
    compiled = _compile_re2(source.replace(rb"\Z", rb"\z"), is_dot_all=True, captures=False)
    if compiled is None:
        return None
    return _direct_finder(compiled) or _plain_finder(compiled)


def compile_utf8_finder(source: bytes) -> Finder | None:
    """Return the search function for an expression in RE2's own syntax over valid UTF-8; None if RE2 refuses it."""
    compiled = _compile_re2(source, is_dot_all=False, captures=False, is_utf8=True)
    return None if compiled is None else _direct_finder(compiled) or _plain_finder(compiled)


def _plain_finder(compiled: Any) -> Finder:
    search = compiled.search

    def find(subject: bytes) -> int:
        match = search(subject)
        return -1 if match is None else int(match.start())

    return find


def _direct_finder(compiled: Any) -> Finder | None:
    """Return a search that bypasses RE2's Python layer, because that layer costs more than most searches.

    The function returns (-1, -1) without a match. None if the layer differs from version 1.1.
    """
    try:
        match, anywhere = compiled._regexp.Match, re2._Anchor.UNANCHORED
    except AttributeError:
        return None

    def find(subject: bytes) -> int:
        return int(match(anywhere, subject, 0, len(subject))[0][0])

    return find


def search_like_pcre2(source: bytes) -> Search | None:
    """Return a search with the results of PCRE2; None if the two libraries read the expression differently.

    The results differ for subjects with a vertical tab or a final newline; callers must exclude these.
    """
    if not _has_common_syntax(source):
        return None
    compiled = _compile_re2(source, is_dot_all=False, captures=True)
    return None if compiled is None else cast(Search, compiled.search)


def loose_like_pcre2(source: bytes) -> bytes | None:
    """Return an expression for `finder` that matches wherever PCRE2 does; None if the two libraries read it
    differently.

    It also matches a vertical tab and a final newline, because the libraries treat these differently.
    """
    return rb"(?:%b)|\v|\n\z" % source if _has_common_syntax(source) else None


def _has_common_syntax(source: bytes) -> bool:
    return _COMMON_SYNTAX.fullmatch(source) is not None and _EXCEPTIONS.search(source) is None


def _compile_re2(source: bytes, *, is_dot_all: bool, captures: bool, is_utf8: bool = False) -> Any:
    """Return RE2's pattern; None if there is none."""
    if re2 is None:
        return None
    options = re2.Options()
    options.encoding = re2.Options.Encoding.UTF8 if is_utf8 else re2.Options.Encoding.LATIN1
    options.dot_nl = is_dot_all
    options.max_mem = MAX_UTF8_MEMORY_BYTES if is_utf8 else MAX_MEMORY_BYTES
    options.log_errors = False
    options.never_capture = not captures
    try:
        return re2.compile(source, options)
    except re2.error:
        return None
