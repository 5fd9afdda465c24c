r"""Parses and matches OS_Regex, Wazuh's regular expression dialect for decoders, rules and SCA policies. Pure.

    ^user=(\w+) from (\d+.\d+.\d+.\d+)|^user (\S+)$

The language has no backtracking. `match_alternative` goes forward over the subject and leaves a repeated class as soon
as the next item matches. At most four saved points allow it to resume a repetition. The agent matches with
this module, and a manager with the core.

The subject is converted to lower case first. This is safe because literals ignore case, and all classes treat both
cases alike. Source: docs/protocol/decoding.md 3.2, 3.3.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Final

MAX_REREAD_BYTES: Final = 400_000
"""Maximum number of bytes that one OS_Regex search may scan again before it is aborted."""

MAX_RUN_BYTES: Final = 32
"""Literal bytes that the interpreter compares in one step."""

MAX_PATTERN_BYTES = 20_480
MAX_RESUME_POINTS: Final = 4
"""Maximum number of saved backtracking points.

Wazuh's OS_Regex fixes this limit and MAX_PATTERN_BYTES; other values would accept other patterns and match other logs.
"""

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
    """A regex search was aborted because it exceeded its work limit."""


class BadOsRegex(ValueError):
    """The text is not a valid OS_Regex; the message has the reason."""


@dataclass(frozen=True, slots=True)
class OsRegexItem:
    """One element of a parsed OS_Regex pattern: a literal byte, a parenthesis, or a character class.

    For a class, `kind` gives the repetition: ONE, PLUS or STAR.

    `members` holds the matching bytes in lower case. `index` is the number of a PAREN.
    """

    kind: int
    members: frozenset[int]
    index: int = 0
    literal: bytes = b""
    """The byte if the item matches only this one, and once."""


@dataclass(frozen=True, slots=True)
class OsRegexAlternative:
    """One `|`-separated branch of an OS_Regex: its items and its `^` and `$` anchors."""

    items: tuple[OsRegexItem, ...]
    at_start: bool
    at_end: bool
    groups: int = field(init=False)
    """The number of capture groups in this alternative."""
    _literal_runs: tuple[bytes, ...] | None = field(default=None, init=False, compare=False, repr=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "groups", [item.kind for item in self.items].count(PAREN) // 2)

    def list_literal_runs(self) -> tuple[bytes, ...]:
        """Return for each item the literal text that begins with it, up to MAX_RUN_BYTES."""
        if self._literal_runs is not None:
            return self._literal_runs
        runs = [b""]
        for item in reversed(self.items):
            runs.append(item.literal and (item.literal + runs[-1])[:MAX_RUN_BYTES])
        in_order = tuple(runs[:0:-1])
        object.__setattr__(self, "_literal_runs", in_order)
        return in_order


def parse(source: bytes) -> tuple[OsRegexAlternative, ...]:
    """Parse an OS_Regex pattern into its `|`-separated alternatives. Raises `BadOsRegex` if it is invalid."""
    if len(source) > MAX_PATTERN_BYTES:
        raise BadOsRegex(f"longer than {MAX_PATTERN_BYTES} bytes")
    tokens: list[bytes] = _TOKEN.findall(source)
    alternatives: list[OsRegexAlternative] = []
    items: list[OsRegexItem] = []
    start = parens = 0
    for token in tokens:
        item = _ITEMS.get(token)
        if item is not None:
            items.append(item)
        elif token == b"|":
            if parens % 2:
                raise BadOsRegex("'|' inside parentheses")
            alternatives.append(_build_alternative(tokens[start : start + len(items)], items))
            start, items, parens = start + len(items) + 1, [], 0
        elif token == (b")" if parens % 2 else b"("):
            items.append(
                _PARENS[parens] if parens < len(_PARENS) else OsRegexItem(PAREN, _PAREN_BYTES, parens)
            )
            parens += 1
        elif token in (b"(", b")"):
            raise BadOsRegex("'(' inside parentheses" if parens % 2 else "')' without '('")
        else:
            raise BadOsRegex(f"{token[:2].decode('latin-1')!r} is not an escape of OS_Regex")
    if parens % 2:
        raise BadOsRegex("'(' without ')'")
    return (*alternatives, _build_alternative(tokens[start:], items))


def _build_item(kind: int, members: frozenset[int]) -> OsRegexItem:
    lowered = bytes(members).lower()
    return OsRegexItem(kind, frozenset(lowered), 0, lowered if kind <= ONE and len(lowered) == 1 else b"")


def _list_items_by_token() -> dict[bytes, OsRegexItem]:
    """Return the item of each literal byte and of each escape. All patterns share them, which saves time and memory."""
    items = {bytes([byte]): _build_item(LITERAL, frozenset({byte})) for byte in ALL}
    for token in (b"\\", b"(", b")", b"|"):
        del items[token]
    escapes = CLASSES | {letter: frozenset({byte}) for letter, byte in _SINGLE.items()}
    for letter, members in escapes.items():
        for suffix, kind in ((b"", ONE), (b"+", PLUS), (b"*", STAR)):
            items[b"\\%c%b" % (letter, suffix)] = _build_item(kind, members)
    return items


_ITEMS: Final = _list_items_by_token()
_TOKEN: Final = re.compile(rb"\\.[+*]?|.", re.DOTALL)
_PAREN_BYTES: Final = frozenset(b"(")
_PARENS: Final = [OsRegexItem(PAREN, _PAREN_BYTES, index) for index in range(32)]


def _build_alternative(tokens: list[bytes], items: list[OsRegexItem]) -> OsRegexAlternative:
    at_start, at_end = tokens[:1] == [b"^"], tokens[-1:] == [b"$"]
    return OsRegexAlternative(tuple(items[int(at_start) : len(items) - int(at_end)]), at_start, at_end)


def match_alternative(
    alternative: OsRegexAlternative, lowercase_subject: bytes, *, captures: bool
) -> tuple[int, list[int]] | None:
    """Match one `|`-separated branch of an OS_Regex pattern against lowercase text.

    Return the index of the last matched byte and a list of group positions, or None if the branch does not match.

    The list has the text offset of each parenthesis, or -1 if the match did not reach it. Set `captures` if you need
    the groups, because it changes the result at the very end of the text. Raises `SearchGivenUp` if the matcher
    backtracks too often.
    """
    reread_bytes = 0
    items, texts = alternative.items, alternative.list_literal_runs()
    count = len(items)
    at_end = alternative.at_end
    marks = [-1] * count
    length = len(lowercase_subject)
    resume: list[tuple[int, int]] = []
    p = s = 0
    last: int | None = 0
    seen = False
    restart = -1
    while s < length:
        byte = lowercase_subject[s]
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
                        s = _find_run_end(item.members, items[q].members, lowercase_subject, s) - 1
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
            if restart < 0:
                restart = s
            text = texts[p]  # empty for a second parenthesis, which matches the byte `(`
            step = len(text) if text and lowercase_subject.startswith(text, s) else 1
            p += step
            s += step
            last = s - 1
            continue
        if resume:
            failed_position = s
            p, s = resume.pop()
            s += 1
            reread_bytes += failed_position - s
            if reread_bytes > MAX_REREAD_BYTES:
                raise SearchGivenUp
            continue
        if alternative.at_start:
            return None
        if restart >= 0:
            reread_bytes += s - restart
            if reread_bytes > MAX_REREAD_BYTES:
                raise SearchGivenUp
            s = restart
            restart = -1
        p = 0
        last = None
        s += 1
        if count and items[0].kind == LITERAL:
            s = _find_run_end(ALL, items[0].members, lowercase_subject, s)
    if captures:
        while p < count and items[p].kind == STAR:
            p += 1
        if p < count and items[p].kind == PAREN:
            marks[items[p].index] = s
    if last is None or not _can_pattern_finish_at_end_of_text(items, p, seen):
        return None
    return last, marks


def _find_run_end(members: frozenset[int], following: frozenset[int], subject: bytes, start: int) -> int:
    """Return the offset of the first byte from `start` on that is not in `members`, or is in `following`.

    The interpreter would pass over the bytes before it one by one, without any change of its state.
    """
    run = _compile_run(members, following).match(subject, start)
    assert run is not None
    return run.end()


@lru_cache(maxsize=4_096)
def _compile_run(members: frozenset[int], following: frozenset[int]) -> re.Pattern[bytes]:
    return re.compile(b"[%b]*" % re.escape(bytes(sorted(members - following))))


def _can_pattern_finish_at_end_of_text(
    items: tuple[OsRegexItem, ...], item_index: int, has_repeated: bool
) -> bool:
    """Return True if the rest of an OS_Regex pattern, from `item_index` on, can match at the end of the text.

    `has_repeated` says whether the current repeated class has already matched a byte.
    """
    count = len(items)
    item_index = _skip_paren(items, item_index)
    if item_index == count:
        return True
    if has_repeated and _item_kind(items, item_index) >= ONE:
        if _item_kind(items, item_index) == ONE:
            item_index += 1
        else:
            item_index = _skip_paren(items, item_index + 1)
            if item_index == count:
                return True
            if _item_kind(items, item_index) == PLUS:
                return False
            if _item_kind(items, item_index) == STAR:
                item_index = _skip_paren(items, item_index + 1)
                if item_index == count:
                    return True
            elif _item_kind(items, item_index) == ONE:
                item_index += 1
    return _item_kind(items, item_index) == STAR and _skip_paren(items, item_index + 1) == count


def _item_kind(items: tuple[OsRegexItem, ...], index: int) -> int:
    """Return the kind of the pattern item at `index`, or -1 past the last item."""
    return items[index].kind if index < len(items) else -1


def _skip_paren(items: tuple[OsRegexItem, ...], index: int) -> int:
    return index + 1 if _item_kind(items, index) == PAREN else index


def extract_captures(subject: bytes, group_positions: list[int]) -> tuple[bytes, ...]:
    """Return the substrings of `subject` that an OS_Regex match captured.

    `group_positions` holds the start and end offset of each group.

    Extraction stops at the first group that lacks an offset. A group that ends before it starts gives an empty capture.
    """
    captures: list[bytes] = []
    for first in range(0, len(group_positions) - 1, 2):
        if group_positions[first] < 0 or group_positions[first + 1] < 0:
            break
        captures.append(
            subject[group_positions[first] : max(group_positions[first], group_positions[first + 1])]
        )
    return tuple(captures)
