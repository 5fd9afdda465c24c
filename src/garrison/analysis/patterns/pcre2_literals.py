r"""Finds texts that every match of a PCRE2 pattern contains. Pure.

    required_literals(rb"^user (?:root|admin)\d+ login")   ->  {b" login"}
    required_literals(rb"(?:root|admin) in|out")           ->  {b" in", b"out"}
    required_literals(rb"\d+")                             ->  empty: nothing is known

The parser knows a part of the language. It treats unknown parts as "anything". If an unknown part could change the
rest, the result is empty. All texts are in lower case, because letter case is ignored.
"""

from __future__ import annotations

import re

_QUANTIFIER = re.compile(rb"(?:[*?+]|\{(\d*)(?:,\d*)?\})[?+]?")
_CLASS = re.compile(rb"\[\^?\]?(?:\[:\^?\w+:\]|\[|\\.|[^\]\\\[])*\]", re.DOTALL)
_GROUP_HEAD = re.compile(rb"\((?:\?(?::|>|\||P?<[A-Za-z_]\w*>|'[A-Za-z_]\w*'|[imsnJ-]*:))?(?![?*])")
_LOOK_HEAD = re.compile(rb"\(\?(?:=|!|<=|<!)")
_FLAGS = re.compile(rb"\(\?[imsnJ-]*\)")
_COMMENT = re.compile(rb"\(\?#[^)]*\)")
_PLAIN_ESCAPE = re.compile(rb"\\[dDwWsSbBAzZGKhHvVNRXtnrfae]")
_WORD_LIST = re.compile(rb"(?:\(\?i\))?(?:\^|\\A)(?:([\w /:-]+)|\((?:\?:)?([\w /:|-]+)\))(?:\$|\\z)")

MAX_LITERALS = 32
"""Texts of one pattern."""
MAX_DEPTH = 40
"""Nested groups."""


class _Unknown(Exception):
    """The pattern contains syntax that this parser does not know."""


def required_literals(source: bytes) -> frozenset[bytes]:
    """Return lower-case texts of which every match contains at least one; empty if none is known."""
    reader = _LiteralReader(source)
    try:
        literals = reader.alternation(0)
    except _Unknown:
        return frozenset()
    if reader.at != len(source) or literals is None:
        return frozenset()
    return literals


def listed_words(source: bytes) -> frozenset[bytes] | None:
    """Return all lower-case texts that a pattern like `^(?:4624|4625)$` may match; None for other patterns."""
    match = _WORD_LIST.fullmatch(source)
    if match is None:
        return None
    # `$` also matches in front of a final newline.
    return frozenset(
        word + end for word in (match[1] or match[2]).lower().split(b"|") for end in (b"", b"\n")
    )


class _LiteralReader:
    def __init__(self, source: bytes) -> None:
        self._source = source
        self.at = 0

    def alternation(self, depth: int) -> frozenset[bytes] | None:
        """Return one text for each branch; None if a branch has none."""
        if depth > MAX_DEPTH:
            raise _Unknown
        literals: frozenset[bytes] | None = self._read_branch(depth)
        while self._source.startswith(b"|", self.at):
            self.at += 1
            other = self._read_branch(depth)
            literals = None if literals is None or other is None else literals | other
        return None if literals is None or len(literals) > MAX_LITERALS else literals

    def _read_branch(self, depth: int) -> frozenset[bytes] | None:
        best: frozenset[bytes] | None = None
        run = b""
        while self.at < len(self._source) and self._source[self.at] not in b"|)":
            piece = self._read_atom(depth)
            minimum = self._read_quantifier()
            if isinstance(piece, bytes) and minimum is None:
                run += piece
                continue
            if isinstance(piece, bytes):
                best = _pick_more_selective(best, frozenset({run + piece if minimum else run}))
                run = b""
                continue
            best = _pick_more_selective(best, frozenset({run}))
            run = b""
            if piece is not None and minimum != 0:
                best = _pick_more_selective(best, piece)
        return _pick_more_selective(best, frozenset({run}))

    def _read_atom(self, depth: int) -> bytes | frozenset[bytes] | None:
        """Return a literal byte, the texts of a group, or None for anything else."""
        source, at = self._source, self.at
        byte = source[at : at + 1]
        if byte == b"\\":
            return self._read_escape()
        if byte == b"[":
            self._skip(_CLASS)
            return None
        if byte == b"(":
            return self._read_group(depth)
        if byte in (b".", b"^", b"$"):
            self.at += 1
            return None
        if byte in (b"*", b"+", b"?"):
            raise _Unknown
        self.at += 1
        return byte.lower()

    def _read_escape(self) -> bytes | None:
        after = self._source[self.at + 1 : self.at + 2]
        if after and not after.isalnum() and after < b"\x80":
            self.at += 2
            return after
        self._skip(_PLAIN_ESCAPE)
        return None

    def _skip(self, what: re.Pattern[bytes]) -> None:
        match = what.match(self._source, self.at)
        if match is None:
            raise _Unknown
        self.at = match.end()

    def _read_group(self, depth: int) -> frozenset[bytes] | None:
        for what in (_COMMENT, _FLAGS):
            if what.match(self._source, self.at):
                self._skip(what)
                return None
        is_look = _LOOK_HEAD.match(self._source, self.at) is not None
        self._skip(_LOOK_HEAD if is_look else _GROUP_HEAD)
        literals = self.alternation(depth + 1)
        if not self._source.startswith(b")", self.at):
            raise _Unknown
        self.at += 1
        return None if is_look else literals

    def _read_quantifier(self) -> int | None:
        """Return the minimum count of a quantifier at this position, None without a quantifier."""
        match = _QUANTIFIER.match(self._source, self.at)
        if match is None:
            return None
        text = match[0]
        if text == b"{}" or text.startswith(b"{,"):
            raise _Unknown  # a count or a plain text, depending on the version of PCRE2
        self.at = match.end()
        if match[1] is not None:
            return int(match[1])
        return 1 if text.startswith(b"+") else 0


def _pick_more_selective(one: frozenset[bytes] | None, other: frozenset[bytes]) -> frozenset[bytes] | None:
    """Return the more selective set: its shortest text is longer, or it has fewer texts."""
    if b"" in other:
        return one
    if one is None:
        return other
    return max(one, other, key=lambda texts: (min(map(len, texts)), -len(texts)))
