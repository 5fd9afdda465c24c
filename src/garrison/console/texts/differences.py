"""Differences between two texts, and the merge of two changes. Pure.

differences("a\nb\n", "a\nc\n").lines     same a, removed b, added c
merged(base, mine, theirs)                one text; lines that both changed are marked and appear twice
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher
from itertools import groupby

AROUND = 3
MAX_COMPARED = 2000
"""Lines between the equal beginning and the equal end. Longer parts count as replaced."""
MAX_SHOWN = 1500
"""Lines that a page shows of a change."""

MINE, PARTED, THEIRS = "<<<<<<<", "=======", ">>>>>>>"


@dataclass(frozen=True, slots=True)
class DifferenceLine:
    """One line of a difference. `kind` is same, added, removed, or gap for equal lines that are left out.

    `number` counts from 1: in the older text for a removed line, else in the newer one. The text of a gap is empty.
    """

    kind: str
    text: str
    number: int


@dataclass(frozen=True, slots=True)
class TextDifference:
    """Changed lines with their context. `left_out` is the number of hidden lines at the end."""

    lines: tuple[DifferenceLine, ...]
    added: int
    removed: int
    left_out: int = 0


@dataclass(frozen=True, slots=True)
class MergedText:
    """The merged text, and the lines (from 1) at which conflicts begin."""

    text: str
    conflicts: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class _LineEdit:
    """The lines from `begin` to before `end` of the older text become `lines`."""

    begin: int
    end: int
    lines: Sequence[str]


def diff_texts(before: str, after: str) -> TextDifference:
    """Return the changes from `before` to `after`. Equal texts give no lines."""
    if before == after:
        return TextDifference((), 0, 0)
    old, new = _split_lines(before), _split_lines(after)
    edits = _find_edits(old, new)
    diff_lines = list(_format_edits(old, new, edits))
    return TextDifference(
        lines=tuple(diff_lines[:MAX_SHOWN]),
        added=sum(len(edit.lines) for edit in edits),
        removed=sum(edit.end - edit.begin for edit in edits),
        left_out=max(0, len(diff_lines) - MAX_SHOWN),
    )


def merge_texts(base: str, mine: str, theirs: str) -> MergedText:
    """Return `base` with both changes. Conflicting changes appear one below the other."""
    old = base.split("\n")
    both = [(edit, 0) for edit in _find_edits(old, mine.split("\n"))]
    both += [(edit, 1) for edit in _find_edits(old, theirs.split("\n"))]
    merged_lines: list[str] = []
    conflicts: list[int] = []
    at = 0
    for begin, end, sides in _group_adjacent_edits(
        sorted(both, key=lambda each: (each[0].begin, each[0].end))
    ):
        merged_lines += old[at:begin]
        at = end
        my, their = (_apply_edits(old, begin, end, edits) for edits in sides)
        if my == their or not sides[1]:
            merged_lines += my
        elif not sides[0]:
            merged_lines += their
        else:
            conflicts.append(len(merged_lines) + 1)
            merged_lines += [MINE, *my, PARTED, *their, THEIRS]
    return MergedText("\n".join(merged_lines + old[at:]), tuple(conflicts))


def _split_lines(text: str) -> list[str]:
    """Return the lines of a text. A line end at its end adds no empty line."""
    return text.removesuffix("\n").split("\n") if text else []


def _find_edits(old: Sequence[str], new: Sequence[str]) -> list[_LineEdit]:
    begin = 0
    while begin < min(len(old), len(new)) and old[begin] == new[begin]:
        begin += 1
    rest = 0
    while rest < min(len(old), len(new)) - begin and old[-1 - rest] == new[-1 - rest]:
        rest += 1
    before, after = old[begin : len(old) - rest], new[begin : len(new) - rest]
    if not before and not after:
        return []
    if max(len(before), len(after)) > MAX_COMPARED:
        return [_LineEdit(begin, begin + len(before), after)]
    return [
        _LineEdit(begin + first, begin + last, after[new_first:new_last])
        for kind, first, last, new_first, new_last in SequenceMatcher(None, before, after).get_opcodes()
        if kind != "equal"
    ]


def _format_edits(
    old: Sequence[str], new: Sequence[str], edits: Sequence[_LineEdit]
) -> Iterator[DifferenceLine]:
    """Yield each edit with its context, and a gap for hidden equal lines."""
    at, shift = 0, 0
    for place, edit in enumerate(edits):
        first = max(at, edit.begin - AROUND)
        if first > at:
            yield DifferenceLine("gap", "", at + shift + 1)
        yield from (DifferenceLine("same", old[line], line + shift + 1) for line in range(first, edit.begin))
        yield from (DifferenceLine("removed", old[line], line + 1) for line in range(edit.begin, edit.end))
        begin = edit.begin + shift + 1
        yield from (DifferenceLine("added", text, begin + offset) for offset, text in enumerate(edit.lines))
        shift += len(edit.lines) - (edit.end - edit.begin)
        following = edits[place + 1].begin if place + 1 < len(edits) else len(old)
        at = min(edit.end + AROUND, following)
        yield from (DifferenceLine("same", old[line], line + shift + 1) for line in range(edit.end, at))
    if at < len(old):
        yield DifferenceLine("gap", "", at + shift + 1)


def _group_adjacent_edits(
    edits: Sequence[tuple[_LineEdit, int]],
) -> Iterator[tuple[int, int, tuple[list[_LineEdit], list[_LineEdit]]]]:
    """Yield parts of the old text with the edits of both sides. Adjacent edits are in one part."""
    numbers, end, number = [], -1, 0
    for edit, _ in edits:
        number += edit.begin > end
        end = max(end, edit.end)
        numbers.append(number)
    for _, group in groupby(zip(numbers, edits, strict=True), key=lambda entry: entry[0]):
        part = [entry for _, entry in group]
        sides = ([edit for edit, side in part if side == 0], [edit for edit, side in part if side == 1])
        yield part[0][0].begin, max(edit.end for edit, _ in part), sides


def _apply_edits(old: Sequence[str], begin: int, end: int, edits: Sequence[_LineEdit]) -> list[str]:
    new_lines: list[str] = []
    for edit in edits:
        new_lines += [*old[begin : edit.begin], *edit.lines]
        begin = edit.end
    return [*new_lines, *old[begin:end]]
