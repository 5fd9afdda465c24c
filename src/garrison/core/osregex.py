r"""OS_Regex, the expression language of decoders, rules and assessment policies. Pure.

    ^user=(\w+) from (\d+.\d+.\d+.\d+)|^user (\S+)$

The language has no backtracking. `walk` goes forward over the subject and leaves a repeated class as soon as the next
item matches. At most four saved points allow it to resume a repetition. The module `osregex_translation` finds regular
expressions that give the same answers faster.

The subject is converted to lower case first. This is safe because literals ignore case, and all classes treat both
cases alike. Source: docs/protocol/decoding.md 3.2, 3.3.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

MAX_REREAD_BYTES: Final = 400_000
"""Bytes that one OS_Regex search may read again."""

MAX_BYTES = 20_480
MAX_RESUME_POINTS: Final = 4
"""OS_Regex fixes both limits. Other values would accept other patterns and match other logs."""

LITERAL: Final = 0
PAREN: Final = 1
ONE: Final = 2
PLUS: Final = 3
STAR: Final = 4

ALL = frozenset(range(256))
_DIGIT = frozenset(b"0123456789")
_WORD = frozenset(b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_@")
_BLANK = frozenset(b" ")
_PUNCTUATION = frozenset(b"!\"#$%&'()*+,-.:;<=>?[]{|}")
CLASSES = {
    ord("d"): _DIGIT,
    ord("w"): _WORD,
    ord("s"): _BLANK,
    ord("p"): _PUNCTUATION,
    ord("D"): ALL - _DIGIT,
    ord("W"): ALL - _WORD,
    ord("S"): ALL - _BLANK,
    ord("."): ALL,
}
_SINGLE = {ord("t"): 9, **{byte: byte for byte in b"\\()$|<"}}


class SearchGivenUp(Exception):
    """A search was given up."""


class BadOsRegex(ValueError):
    """The text is not a valid OS_Regex; the message has the reason."""


@dataclass(frozen=True, slots=True)
class OsRegexItem:
    """One item of an alternative: LITERAL, PAREN, or a class that matches ONE, PLUS or STAR times.

    `members` holds the matching bytes in lower case. `index` is the number of a PAREN.
    """

    kind: int
    members: frozenset[int]
    index: int = 0


@dataclass(frozen=True, slots=True)
class OsRegexAlternative:
    """The items between two bars, with the anchors."""

    items: tuple[OsRegexItem, ...]
    at_start: bool
    at_end: bool
    groups: int = field(init=False)
    """The number of captures."""

    def __post_init__(self) -> None:
        object.__setattr__(self, "groups", sum(item.kind == PAREN for item in self.items) // 2)


class OsRegexMatch:
    """A match. `last` is the index of its last byte, as the language counts it (-1 for none)."""

    __slots__ = ("captures", "last")

    def __init__(self, last: int, captures: tuple[bytes, ...] = ()) -> None:
        self.last = last
        self.captures = captures

    def __eq__(self, other: object) -> bool:
        return isinstance(other, OsRegexMatch) and (self.last, self.captures) == (other.last, other.captures)

    def __hash__(self) -> int:
        return hash((self.last, self.captures))

    def __repr__(self) -> str:
        return f"Found({self.last}, {self.captures})"


def parse(source: bytes) -> tuple[OsRegexAlternative, ...]:
    """Return the alternatives of `source`. Raises `BadOsRegex`."""
    if len(source) > MAX_BYTES:
        raise BadOsRegex(f"longer than {MAX_BYTES} bytes")
    return tuple(_parse_alternative(text) for text in _split_alternatives(source))


def _split_alternatives(source: bytes) -> list[bytes]:
    """Return the texts between unescaped bars, after checks of escapes and parentheses."""
    texts: list[bytes] = []
    start = at = 0
    is_open = False
    while at < len(source):
        byte = source[at]
        if byte == ord("\\"):
            at += 1
            if at == len(source) or (source[at] not in CLASSES and source[at] not in _SINGLE):
                shown = source[at - 1 : at + 1].decode("latin-1")
                raise BadOsRegex(f"{shown!r} is not an escape of OS_Regex")
        elif byte == ord("("):
            if is_open:
                raise BadOsRegex("'(' inside parentheses")
            is_open = True
        elif byte == ord(")"):
            if not is_open:
                raise BadOsRegex("')' without '('")
            is_open = False
        elif byte == ord("|"):
            if is_open:
                raise BadOsRegex("'|' inside parentheses")
            texts.append(source[start:at])
            start = at + 1
        at += 1
    if is_open:
        raise BadOsRegex("'(' without ')'")
    return [*texts, source[start:]]


def _parse_alternative(text: bytes) -> OsRegexAlternative:
    at_start = text.startswith(b"^")
    at = 1 if at_start else 0
    items: list[OsRegexItem] = []
    at_end = False
    parens = 0
    while at < len(text):
        byte = text[at]
        if byte == ord("\\"):
            members = CLASSES.get(text[at + 1]) or frozenset({_SINGLE.get(text[at + 1], 0)})
            at += 2
            kind = {ord("+"): PLUS, ord("*"): STAR}.get(text[at] if at < len(text) else 0, ONE)
            at += kind != ONE
            items.append(OsRegexItem(kind, _lowercase_bytes(members)))
            continue
        if byte in b"()":
            items.append(OsRegexItem(PAREN, frozenset(b"("), parens))
            parens += 1
        elif byte == ord("$") and at == len(text) - 1:
            at_end = True
        else:
            items.append(OsRegexItem(LITERAL, frozenset(bytes([byte]).lower())))
        at += 1
    return OsRegexAlternative(tuple(items), at_start, at_end)


def _lowercase_bytes(members: frozenset[int]) -> frozenset[int]:
    return frozenset(bytes(members).lower()) if any(65 <= m <= 90 for m in members) else members


def match_alternative(
    alternative: OsRegexAlternative, low: bytes, *, captures: bool
) -> tuple[int, list[int]] | None:
    """Return (last, marks) if `alternative` matches `low`, a subject in lower case.

    `marks` holds the position of each passed parenthesis, -1 for the others. `captures` tells whether the caller needs
    them; this changes the result at the very end of the subject. Raises `SearchGivenUp` if the walk has to go back too
    often.
    """
    again = 0
    items = alternative.items
    count = len(items)
    at_end = alternative.at_end
    marks = [-1] * count
    length = len(low)
    resume: list[tuple[int, int]] = []
    p = s = 0
    last: int | None = 0
    seen = False
    restart = -1
    while s < length:
        byte = low[s]
        item = items[p] if p < count else None
        if item is None:
            if not at_end:
                return None if last is None else (last, marks)
        elif item.kind == PAREN:
            marks[item.index] = s
            p += 1
            if p == count:
                if not at_end:
                    return None if last is None else (last, marks)
                item = None
            else:
                item = items[p]
        if item is None:
            pass
        elif item.kind >= ONE:
            kind = item.kind
            if byte in item.members:
                if kind == ONE:
                    p += 1
                    if restart < 0:
                        restart = s
                    last = s
                    s += 1
                    continue
                if kind == STAR:
                    seen = True
                if seen:
                    q = p + 1
                    paren = -1
                    if q < count and items[q].kind == PAREN:
                        paren = items[q].index
                        q += 1
                    advance = -1
                    if q == count:
                        advance = 1
                    elif byte in items[q].members:
                        if items[q].kind >= ONE:
                            advance = 2 if items[q].kind == ONE else 0
                        else:
                            seen = False
                            advance = 1
                    if advance >= 0:
                        if paren >= 0:
                            marks[paren] = s + 1 if seen and advance == 1 else s
                        if q == count:
                            s += 1
                            continue
                        if len(resume) < MAX_RESUME_POINTS:
                            resume.append((p, s))
                        p = q if advance == 0 else q + 1
                else:
                    if p + 1 < count and items[p + 1].kind == PAREN:
                        marks[items[p + 1].index] = s + 1 if s == length - 1 else s
                    seen = True
                last = s
                s += 1
                continue
            if (
                seen
                and last is not None
                and (p == count - 1 or (kind == ONE and p == count - 2 and items[p + 1].kind < ONE))
            ):
                last = s
                if not at_end:
                    return last, marks
            elif kind == PLUS and seen:
                p += 1
                seen = False
                continue
            elif kind == STAR:
                p += 1
                last = s - 1
                seen = False
                continue
            seen = False
        elif byte in item.members:
            p += 1
            if restart < 0:
                restart = s
            last = s
            s += 1
            continue
        if resume:
            at = s
            p, s = resume.pop()
            s += 1
            again += at - s
            if again > MAX_REREAD_BYTES:
                raise SearchGivenUp
            continue
        if alternative.at_start:
            return None
        if restart >= 0:
            again += s - restart
            if again > MAX_REREAD_BYTES:
                raise SearchGivenUp
            s = restart
            restart = -1
        p = 0
        last = None
        s += 1
    if captures:
        while p < count and items[p].kind == STAR:
            p += 1
        if p < count and items[p].kind == PAREN:
            marks[items[p].index] = s
    if last is None or not _matches_at_end(items, p, seen):
        return None
    return last, marks


def _matches_at_end(items: tuple[OsRegexItem, ...], p: int, seen: bool) -> bool:
    """Return True if the subject matches although it ended while the walk was at item `p`."""
    count = len(items)
    p = _skip_paren(items, p)
    if p == count:
        return True
    if seen and _item_kind(items, p) >= ONE:
        if _item_kind(items, p) == ONE:
            p += 1
        else:
            p = _skip_paren(items, p + 1)
            if p == count:
                return True
            if _item_kind(items, p) == PLUS:
                return False
            if _item_kind(items, p) == STAR:
                p = _skip_paren(items, p + 1)
                if p == count:
                    return True
            elif _item_kind(items, p) == ONE:
                p += 1
    return _item_kind(items, p) == STAR and _skip_paren(items, p + 1) == count


def _item_kind(items: tuple[OsRegexItem, ...], index: int) -> int:
    """Return the kind of an item; -1 after the last one."""
    return items[index].kind if index < len(items) else -1


def _skip_paren(items: tuple[OsRegexItem, ...], index: int) -> int:
    return index + 1 if _item_kind(items, index) == PAREN else index


def extract_captures(subject: bytes, marks: list[int]) -> tuple[bytes, ...]:
    """Return the captured texts. Marks form pairs up to the first missing one; a reversed pair is empty."""
    captures: list[bytes] = []
    for first in range(0, len(marks) - 1, 2):
        if marks[first] < 0 or marks[first + 1] < 0:
            break
        captures.append(subject[marks[first] : max(marks[first], marks[first + 1])])
    return tuple(captures)


def alternative_has_groups(alternatives: tuple[OsRegexAlternative, ...]) -> bool:
    """Return True if the pattern contains a parenthesis."""
    return any(alternative.groups for alternative in alternatives)
