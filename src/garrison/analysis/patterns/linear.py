"""Compiles regular expressions with RE2, which searches in linear time. Pure.

    find = compile_finder(rb"user=[^ ]+ from")
    find(subject)      ->  start of the leftmost match, -1 without a match

Backtracking engines are faster on short texts, but their time grows with the square or cube of the length. RE2 is used
for long texts. Without the library `compile_finder` returns None, and callers use the slower engine.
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
"""RE2's memory limit for one compiled expression; small, because a ruleset has thousands."""

MAX_UTF8_MEMORY_BYTES = 2 << 20
"""RE2's memory limit for one UTF-8 expression of a Sigma rule; larger, because there are only a few hundred."""

Finder = Callable[[bytes], int]
Search = Callable[[bytes], Any]
"""A regex search function that returns None or a match with `start()`, `end()` and `groups()`."""

_COMMON_SYNTAX = re.compile(
    rb"(?:[^\\\x80-\xff]|\\[dDwWsSbBAztnrf]|\\x[0-7][0-9a-f]|\\[^\w\x80-\xff])*+", re.DOTALL
)
_DIVERGENT_SYNTAX = re.compile(rb"\{,|\[:\^|\(\?[a-zA-Z]*[xJn]")
"""Matches syntax that passes `_COMMON_SYNTAX`, but that PCRE2 and RE2 interpret differently."""


def compile_finder(regex: bytes) -> Finder | None:
    r"""Compile a bytes regex with RE2.

    Return a function that gives the offset of the first match, or -1 without a match. Return None if RE2 cannot compile
    the regex. `\Z` means the end of the text.
    """
    compiled = _compile_re2(regex.replace(rb"\Z", rb"\z"), is_dot_all=True, captures=False)
    if compiled is None:
        return None
    return _build_search_via_re2_internals(compiled) or _build_search_via_re2_public_api(compiled)


def compile_utf8_finder(regex: bytes) -> Finder | None:
    """Compile an RE2 regex for UTF-8 text.

    Return a function that gives the offset of the first match, or -1 without a match. Return None if RE2 rejects the
    regex.
    """
    compiled = _compile_re2(regex, is_dot_all=False, captures=False, is_utf8=True)
    return (
        None
        if compiled is None
        else _build_search_via_re2_internals(compiled) or _build_search_via_re2_public_api(compiled)
    )


def _build_search_via_re2_public_api(compiled_regex: Any) -> Finder:
    search = compiled_regex.search

    def find_match_start(subject: bytes) -> int:
        match = search(subject)
        return -1 if match is None else int(match.start())

    return find_match_start


def _build_search_via_re2_internals(compiled_regex: Any) -> Finder | None:
    """Return a search function that calls RE2's native code directly.

    RE2's Python wrapper takes longer than most searches.

    The search function gives the match offset, or -1 without a match. Return None if the wrapper's internals differ
    from those of version 1.1.
    """
    try:
        match, anywhere = compiled_regex._regexp.Match, re2._Anchor.UNANCHORED
    except AttributeError:
        return None

    def find_match_start(subject: bytes) -> int:
        return int(match(anywhere, subject, 0, len(subject))[0][0])

    return find_match_start


def compile_pcre2_with_re2(source: bytes) -> Search | None:
    """Compile a PCRE2 expression with RE2 and return its search function; None if the two libraries would interpret it
    differently.

    The results differ for subjects with a vertical tab or a final newline; callers must exclude these.
    """
    if not _means_same_in_pcre2_and_re2(source):
        return None
    compiled = _compile_re2(source, is_dot_all=False, captures=True)
    return None if compiled is None else cast(Search, compiled.search)


def pcre2_to_re2_superset(source: bytes) -> bytes | None:
    """Convert a PCRE2 regex to an RE2 regex that matches the same texts, and possibly more.

    Return None if the two libraries interpret its syntax differently.

    The result also matches any text with a vertical tab or a final newline, because the libraries treat these
    characters differently.
    """
    return rb"(?:%b)|\v|\n\z" % source if _means_same_in_pcre2_and_re2(source) else None


def _means_same_in_pcre2_and_re2(regex: bytes) -> bool:
    return _COMMON_SYNTAX.fullmatch(regex) is not None and _DIVERGENT_SYNTAX.search(regex) is None


def _compile_re2(source: bytes, *, is_dot_all: bool, captures: bool, is_utf8: bool = False) -> Any:
    """Compile `source` with RE2. Return None if RE2 is not installed or rejects the expression."""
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
