r"""Extracts the literal strings that every match of a PCRE2 pattern must contain, for prefiltering. Pure.

    required_literals(rb"^user (?:root|admin)\d+ login")   ->  {b" login"}
    required_literals(rb"(?:root|admin) in|out")           ->  {b" in", b"out"}
    required_literals(rb"\d+")                             ->  empty: nothing is known

The parser understands a subset of PCRE2, and assumes that other syntax matches anything. If such syntax could change
the meaning of the remaining pattern, the result is empty. All texts are in lower case, because letter case is ignored.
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
"""Maximum number of required literals extracted from one pattern."""
MAX_DEPTH = 40
"""Maximum nesting depth of regex groups that the parser follows."""


class _Unknown(Exception):
    """The pattern contains syntax that this parser does not know."""


def required_literals(source: bytes) -> frozenset[bytes]:
    """Return lower-case literal strings such that every match of the PCRE2 pattern contains at least one.

    An empty set means that no such strings are known.
    """
    reader = _LiteralReader(source)
    try:
        literals = reader.read_alternation(0)
    except _Unknown:
        return frozenset()
    if reader.position != len(source) or literals is None:
        return frozenset()
    return literals


def extract_exact_match_values(pattern: bytes) -> frozenset[bytes] | None:
    """Return all lower-case texts that a pattern like `^(?:4624|4625)$` may match; None for other patterns."""
    match = _WORD_LIST.fullmatch(pattern)
    if match is None:
        return None
    # `$` also matches in front of a final newline.
    return frozenset(
        word + end for word in (match[1] or match[2]).lower().split(b"|") for end in (b"", b"\n")
    )


class _LiteralReader:
    def __init__(self, source: bytes) -> None:
        self._source = source
        self.position = 0

    def read_alternation(self, depth: int) -> frozenset[bytes] | None:
        """Parse `a|b|...` and return the required literals of all branches; None if some branch requires no literal."""
        if depth > MAX_DEPTH:
            raise _Unknown
        literals: frozenset[bytes] | None = self._read_branch(depth)
        while self._source.startswith(b"|", self.position):
            self.position += 1
            other = self._read_branch(depth)
            literals = None if literals is None or other is None else literals | other
        return None if literals is None or len(literals) > MAX_LITERALS else literals

    def _read_branch(self, depth: int) -> frozenset[bytes] | None:
        best: frozenset[bytes] | None = None
        run = b""
        while self.position < len(self._source) and self._source[self.position] not in b"|)":
            atom = self._read_atom(depth)
            minimum = self._read_quantifier()
            if isinstance(atom, bytes) and minimum is None:
                run += atom
                continue
            if isinstance(atom, bytes):
                best = _pick_more_selective_literals(best, frozenset({run + atom if minimum else run}))
                run = b""
                continue
            best = _pick_more_selective_literals(best, frozenset({run}))
            run = b""
            if atom is not None and minimum != 0:
                best = _pick_more_selective_literals(best, atom)
        return _pick_more_selective_literals(best, frozenset({run}))

    def _read_atom(self, depth: int) -> bytes | frozenset[bytes] | None:
        """Parse the next regex atom.

        Return the byte of a literal character, or the required literals of a group. Return None for other atoms, such
        as character classes.
        """
        source, position = self._source, self.position
        byte = source[position : position + 1]
        if byte == b"\\":
            return self._read_escape()
        if byte == b"[":
            self._skip_required_token(_CLASS)
            return None
        if byte == b"(":
            return self._read_group(depth)
        if byte in (b".", b"^", b"$"):
            self.position += 1
            return None
        if byte in (b"*", b"+", b"?"):
            raise _Unknown
        self.position += 1
        return byte.lower()

    def _read_escape(self) -> bytes | None:
        after = self._source[self.position + 1 : self.position + 2]
        if after and not after.isalnum() and after < b"\x80":
            self.position += 2
            return after
        self._skip_required_token(_PLAIN_ESCAPE)
        return None

    def _skip_required_token(self, token_pattern: re.Pattern[bytes]) -> None:
        match = token_pattern.match(self._source, self.position)
        if match is None:
            raise _Unknown
        self.position = match.end()

    def _read_group(self, depth: int) -> frozenset[bytes] | None:
        for token_pattern in (_COMMENT, _FLAGS):
            if token_pattern.match(self._source, self.position):
                self._skip_required_token(token_pattern)
                return None
        is_look = _LOOK_HEAD.match(self._source, self.position) is not None
        self._skip_required_token(_LOOK_HEAD if is_look else _GROUP_HEAD)
        literals = self.read_alternation(depth + 1)
        if not self._source.startswith(b")", self.position):
            raise _Unknown
        self.position += 1
        return None if is_look else literals

    def _read_quantifier(self) -> int | None:
        """Parse the quantifier at the current position and return its minimum count; None if there is none."""
        match = _QUANTIFIER.match(self._source, self.position)
        if match is None:
            return None
        text = match[0]
        if text == b"{}" or text.startswith(b"{,"):
            raise _Unknown  # a count or a plain text, depending on the version of PCRE2
        self.position = match.end()
        if match[1] is not None:
            return int(match[1])
        return 1 if text.startswith(b"+") else 0


def _pick_more_selective_literals(
    best: frozenset[bytes] | None, candidate: frozenset[bytes]
) -> frozenset[bytes] | None:
    """Return the more selective of two literal sets: the one whose shortest literal is longer, or else the smaller
    set.
    """
    if b"" in candidate:
        return best
    if best is None:
        return candidate
    return max(best, candidate, key=lambda texts: (min(map(len, texts)), -len(texts)))
