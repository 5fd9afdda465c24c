"""Translates OS_Regex patterns to regular expressions that are faster than the walk. Pure.

All expressions read subjects in lower case. Each alternative has up to two of them:

* `loose` matches at least where the walk does. Without a match of `loose` there is no match.
* `loose` is *exact* if each repeated class is disjoint from the items that may follow it. The walk then has no choice:
  a failed attempt has nothing to resume, and no later attempt can match first.
* `strict` is one attempt of the walk without a resume: a repetition takes bytes until one also matches the next item.
  Possessive quantifiers give the same result. If `strict` matches at the first position of the alternative's fixed
  beginning, the walk finds the same match, because all earlier attempts fail in that beginning.

All other cases go to the walk. `tests/analysis/patterns/test_languages.py` compares all three with the walk.
"""

from __future__ import annotations

import itertools
import re
from dataclasses import dataclass
from functools import cache

from garrison.core.osregex import (
    ALL,
    ONE,
    PAREN,
    PLUS,
    STAR,
    OsRegexAlternative,
    OsRegexItem,
)

_FLAGS = re.DOTALL

RARE_BYTES = frozenset(bytes([byte]) for byte in b"%|<>~^@#$&*!{}`\t")
"""Single bytes that are rare enough to be useful for the prefilter."""


@dataclass(frozen=True, slots=True)
class TailClass:
    """A repeated class at the end of a pattern. The language counts the end of such a match in its own way."""

    is_plus: bool
    is_captured: bool

    def last(self, start: int, end: int, length: int) -> int:
        """Return the walk's `last` for a repetition over [start, end) in a subject of `length` bytes."""
        if self.is_plus:
            return start if self.is_captured or end == length else end
        if self.is_captured:
            return start - 1 if end == length else end - 1
        return end if start < end < length else start - 1


class TranslatedRegex:
    """The expressions of one alternative; None for a missing one. Callers keep the compiled results.

    `begin` finds the first position for `strict`; None if that is the start of the subject.
    """

    def __init__(
        self,
        loose: bytes | None,
        is_exact: bool,
        strict: bytes | None,
        begin: bytes | None,
        tail: TailClass | None,
    ) -> None:
        self.loose_source = loose
        self.is_exact = is_exact
        self._strict_source = strict
        self._begin_source = begin
        self.tail = tail

    def loose(self) -> re.Pattern[bytes] | None:
        """Compile the expression that matches at least where the walk does."""
        return _compile_optional(self.loose_source)

    def strict(self) -> re.Pattern[bytes] | None:
        """Compile the expression for one attempt of the walk."""
        return _compile_optional(self._strict_source)

    def begin(self) -> re.Pattern[bytes] | None:
        """Compile the expression for the first position of an attempt."""
        return _compile_optional(self._begin_source)


def _compile_optional(source: bytes | None) -> re.Pattern[bytes] | None:
    return None if source is None else re.compile(source, _FLAGS)


def translate(alternative: OsRegexAlternative) -> TranslatedRegex:
    """Return the expressions for `alternative`."""
    solid = [item for item in alternative.items if item.kind != PAREN]
    if not solid or _has_neighboring_parens(alternative):
        return TranslatedRegex(None, False, None, None, None)
    return TranslatedRegex(
        loose=loose_expression(alternative),
        is_exact=_is_exact(alternative, solid),
        strict=_strict_expression(alternative),
        begin=_begin_expression(alternative, solid),
        tail=_classify_tail(alternative),
    )


def _has_neighboring_parens(alternative: OsRegexAlternative) -> bool:
    items = alternative.items
    return any(a.kind == PAREN == b.kind for a, b in itertools.pairwise(items))


@cache
def _format_byte_class(members: frozenset[int]) -> bytes:
    """Return a bracket expression, or a shorter equal form."""
    if members == ALL or len(members) == 256:
        return b"."
    if len(members) == 1:
        only = bytes(members)
        return only if only.isalnum() and only < b"\x80" else b"\\x%02x" % only[0]
    ranges: list[bytes] = []
    low = -1
    ordered = sorted(members)
    for at, byte in enumerate(ordered):
        if low < 0:
            low = byte
        if at + 1 == len(ordered) or ordered[at + 1] != byte + 1:
            ranges.append(b"\\x%02x-\\x%02x" % (low, byte) if low != byte else b"\\x%02x" % low)
            low = -1
    return b"[" + b"".join(ranges) + b"]"


def _translate_item(item: OsRegexItem, suffix: bytes = b"") -> bytes:
    return _format_byte_class(item.members) + {PLUS: b"+", STAR: b"*"}.get(item.kind, b"") + suffix


def _next_matching_item(items: tuple[OsRegexItem, ...], at: int) -> int:
    """Return the index of the item after a repetition at `at`, without a parenthesis; the item count if there is none."""
    after = at + 1
    if after < len(items) and items[after].kind == PAREN:
        after += 1
    return after


def _is_stale_prone(alternative: OsRegexAlternative) -> bool:
    """Return True if a repetition can end by giving its byte to a ONE item: "seen" then stays set."""
    items = alternative.items
    for at, item in enumerate(items):
        after = _next_matching_item(items, at)
        if item.kind >= PLUS and after < len(items) and items[after].kind == ONE:
            if item.members & items[after].members:
                return True
    return False


def loose_expression(alternative: OsRegexAlternative, *, keeps_start: bool = True) -> bytes | None:
    """Return an expression that matches at least where the walk does; None if none is known.

    `keeps_start` False drops the anchor at the start. The expression then also matches longer texts that end with the
    subject.
    """
    if _has_neighboring_parens(alternative):
        return None
    solid = [item for item in alternative.items if item.kind != PAREN]
    if not solid:
        return None
    at_end = alternative.at_end
    is_prone = _is_stale_prone(alternative)
    if is_prone:
        solid = [OsRegexItem(STAR, item.members) if item.kind == PLUS else item for item in solid]
        if (
            alternative.items[-1].kind < ONE
            and len(alternative.items) > 1
            and alternative.items[-2].kind == ONE
        ):
            solid = solid[: -1 if alternative.items[-1].kind == PAREN else -2]
            at_end = False
        elif alternative.items[-1].kind == ONE:
            solid = solid[:-1]
            at_end = False
    else:
        solid = [
            OsRegexItem(STAR, item.members) if _may_be_skipped_at_end(solid, at) else item
            for at, item in enumerate(solid)
        ]
    pieces = [_translate_item(item) for item in solid]
    if _may_lack_its_single(solid) or (is_prone and len(solid) > 1 and solid[-1].kind == STAR):
        pieces[-2] = b"(?:" + pieces[-2] + rb"|\Z)"
    start = rb"\A" if alternative.at_start and keeps_start else b""
    return start + b"".join(pieces) + (rb"\Z" if at_end else b"")


def _may_be_skipped_at_end(solid: list[OsRegexItem], at: int) -> bool:
    """Return True for a PLUS after a STAR near the end: the walk with captures accepts subjects that end before it."""
    return at > 0 and solid[at].kind == PLUS and solid[at - 1].kind == STAR and at >= len(solid) - 3


def _may_lack_its_single(solid: list[OsRegexItem]) -> bool:
    r"""Return True for patterns such as `\d+\s\S*`: the walk accepts subjects that end before the single class."""
    return len(solid) > 2 and solid[-1].kind == STAR and solid[-2].kind == ONE and solid[-3].kind >= PLUS


def _is_exact(alternative: OsRegexAlternative, solid: list[OsRegexItem]) -> bool:
    for at, item in enumerate(solid):
        if item.kind >= PLUS and item.members & _following_bytes(solid, at):
            return False
        if _may_be_skipped_at_end(solid, at):
            return False
    if solid[-1].kind == STAR:
        if len(solid) == 1 or solid[-2].kind == STAR:
            return False
        if _may_lack_its_single(solid):
            return False
    if alternative.at_start or solid[0].kind <= ONE:
        return True
    return len(solid) == 1 or solid[1].kind <= ONE


def _following_bytes(solid: list[OsRegexItem], at: int) -> frozenset[int]:
    following: frozenset[int] = frozenset()
    for item in solid[at + 1 :]:
        following |= item.members
        if item.kind != STAR:
            break
    return following


def _classify_tail(alternative: OsRegexAlternative) -> TailClass | None:
    items = alternative.items
    if items[-1].kind >= PLUS:
        return TailClass(items[-1].kind == PLUS, False)
    if items[-1].kind == PAREN and len(items) > 1 and items[-2].kind >= PLUS:
        return TailClass(items[-2].kind == PLUS, True)
    return None


def _strict_expression(alternative: OsRegexAlternative) -> bytes | None:
    """Return one attempt of the walk without a resume. The repetition at the end is an extra last group."""
    items = alternative.items
    solid = [item for item in items if item.kind != PAREN]
    if solid[-1].kind == STAR and (len(solid) == 1 or solid[-2].kind == STAR):
        return None
    pieces: list[bytes] = []
    is_stale = False
    shared: frozenset[int] = frozenset()
    for at, item in enumerate(items):
        if item.kind == PAREN:
            pieces.append(b"(" if item.index % 2 == 0 else b")")
            continue
        if item.kind <= ONE:
            pieces.append(_format_byte_class(item.members))
            continue
        if is_stale:
            return None
        after = _next_matching_item(items, at)
        is_tail = after == len(items)
        if is_tail and item.kind == STAR and shared:
            return None
        following = frozenset() if is_tail else items[after].members
        run = _repetition_expression(item, following, shared)
        pieces.append(b"(" + run + b")" if is_tail else run)
        shared = item.members & following if not is_tail and items[after].kind >= PLUS else frozenset()
        is_stale = bool(not is_tail and items[after].kind == ONE and item.members & following)
    start = rb"\A" if alternative.at_start else b""
    return start + b"".join(pieces) + (rb"\Z" if alternative.at_end else b"")


def _repetition_expression(item: OsRegexItem, following: frozenset[int], shared: frozenset[int]) -> bytes:
    """Return the expression of a repetition. `shared` bytes may have entered it from the repetition before."""
    members = _format_byte_class(item.members)
    stays = item.members - following
    rest = _format_byte_class(stays) + b"*+" if stays else b""
    if item.kind == PLUS:
        return members + rest if following & item.members else members + b"++"
    entered = _format_byte_class(shared) + b"?+" if shared else b""
    return entered + rest


def _begin_expression(alternative: OsRegexAlternative, solid: list[OsRegexItem]) -> bytes | None:
    """Return the fixed beginning of every attempt; None if only the start of the subject is tried."""
    if alternative.at_start or solid[0].kind == STAR:
        return None
    if solid[0].kind == PLUS:
        return _format_byte_class(solid[0].members)
    pieces: list[bytes] = []
    for item in solid:
        if item.kind > ONE:
            break
        pieces.append(_format_byte_class(item.members))
    return b"".join(pieces)


def leading_literal(alternative: OsRegexAlternative) -> bytes:
    """Return the lower-case text at the start of every match; empty if there is none."""
    text = b""
    for item in alternative.items:
        if item.kind == PAREN:
            continue
        if item.kind > ONE or len(item.members) != 1:
            break
        text += bytes(item.members)
    return b"" if _has_neighboring_parens(alternative) else text


def first_members(alternative: OsRegexAlternative) -> frozenset[int] | None:
    """Return the possible first bytes of a match in lower case; None if they are not known."""
    first = next((item for item in alternative.items if item.kind != PAREN), None)
    if (
        not alternative.at_start
        or first is None
        or first.kind == STAR
        or _has_neighboring_parens(alternative)
    ):
        return None
    return first.members


def _rarity(text: bytes) -> tuple[int, bool]:
    return len(text), text in RARE_BYTES


def longest_literal(alternative: OsRegexAlternative) -> bytes:
    """Return the longest lower-case text that every match contains; empty if none is known."""
    best = leading_literal(alternative)
    if _has_neighboring_parens(alternative):
        return best
    current = b""
    solid = [item for item in alternative.items if item.kind != PAREN]
    sure = solid
    if _is_stale_prone(alternative):
        # "seen" may stay set after a repetition: the walk then skips the last item and repetitions before it
        sure = solid[:-3]
    elif _may_lack_its_single(solid):
        sure = solid[:-2]
    for item in sure:
        if item.kind <= ONE and len(item.members) == 1:
            current += bytes(item.members)
            best = max(best, current, key=_rarity)
        else:
            current = b""
    return best
