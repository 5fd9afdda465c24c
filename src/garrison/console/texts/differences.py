"""Differences between two texts, and the merge of two changes. Pure.

diff_texts("a\nb\n", "a\nc\n").lines     same a, removed b, added c
merge_texts(base, mine, theirs)                one text; lines that both changed are marked and appear twice
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher
from itertools import groupby

CONTEXT_LINES = 3
MAX_COMPARED_LINES = 2000
"""The maximum number of lines that are diffed between the common prefix and suffix.

A longer section counts as entirely replaced.
"""
MAX_SHOWN_LINES = 1500
"""The maximum number of diff lines that a page shows."""

MINE, PARTED, THEIRS = "<<<<<<<", "=======", ">>>>>>>"


@dataclass(frozen=True, slots=True)
class DifferenceLine:
    """One line of a diff. `kind` is `same`, `added`, `removed` or `gap`. A gap stands for omitted unchanged lines.

    `number` is the 1-based line number. It refers to the old text for a removed line, and to the new text otherwise.
    The text of a gap is empty.
    """

    kind: str
    text: str
    number: int


@dataclass(frozen=True, slots=True)
class TextDifference:
    """A line diff: the changed lines with their context.

    `left_out` counts the diff lines that were cut off at the end.
    """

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
    """An edit that replaces the lines `[begin:end]` of the old text with `lines`."""

    begin: int
    end: int
    lines: Sequence[str]


def diff_texts(before: str, after: str) -> TextDifference:
    """Return the line diff from `before` to `after`. Equal texts give an empty diff."""
    if before == after:
        return TextDifference((), 0, 0)
    old, new = _split_lines(before), _split_lines(after)
    edits = _find_line_edits(old, new)
    diff_lines = list(_iter_diff_lines(old, new, edits))
    return TextDifference(
        lines=tuple(diff_lines[:MAX_SHOWN_LINES]),
        added=sum(len(edit.lines) for edit in edits),
        removed=sum(edit.end - edit.begin for edit in edits),
        left_out=max(0, len(diff_lines) - MAX_SHOWN_LINES),
    )


def merge_texts(base: str, mine: str, theirs: str) -> MergedText:
    """Do a three-way merge of `mine` and `theirs` against `base`. Conflicting lines appear between conflict markers."""
    old = base.split("\n")
    tagged_edits = [(edit, 0) for edit in _find_line_edits(old, mine.split("\n"))]
    tagged_edits += [(edit, 1) for edit in _find_line_edits(old, theirs.split("\n"))]
    merged_lines: list[str] = []
    conflicts: list[int] = []
    position = 0
    for begin, end, sides in _group_adjacent_edits(
        sorted(tagged_edits, key=lambda entry: (entry[0].begin, entry[0].end))
    ):
        merged_lines += old[position:begin]
        position = end
        my, their = (_apply_edits_to_line_range(old, begin, end, edits) for edits in sides)
        if my == their or not sides[1]:
            merged_lines += my
        elif not sides[0]:
            merged_lines += their
        else:
            conflicts.append(len(merged_lines) + 1)
            merged_lines += [MINE, *my, PARTED, *their, THEIRS]
    return MergedText("\n".join(merged_lines + old[position:]), tuple(conflicts))


def _split_lines(text: str) -> list[str]:
    """Split a text into lines. A trailing newline adds no empty line."""
    return text.removesuffix("\n").split("\n") if text else []


def _find_line_edits(old_lines: Sequence[str], new_lines: Sequence[str]) -> list[_LineEdit]:
    begin = 0
    while begin < min(len(old_lines), len(new_lines)) and old_lines[begin] == new_lines[begin]:
        begin += 1
    rest = 0
    while rest < min(len(old_lines), len(new_lines)) - begin and old_lines[-1 - rest] == new_lines[-1 - rest]:
        rest += 1
    before, after = old_lines[begin : len(old_lines) - rest], new_lines[begin : len(new_lines) - rest]
    if not before and not after:
        return []
    if max(len(before), len(after)) > MAX_COMPARED_LINES:
        return [_LineEdit(begin, begin + len(before), after)]
    return [
        _LineEdit(begin + first, begin + last, after[new_first:new_last])
        for kind, first, last, new_first, new_last in SequenceMatcher(None, before, after).get_opcodes()
        if kind != "equal"
    ]


def _iter_diff_lines(
    old_lines: Sequence[str], new_lines: Sequence[str], edits: Sequence[_LineEdit]
) -> Iterator[DifferenceLine]:
    """Yield the diff lines of each edit with context, and a `gap` line for omitted unchanged lines."""
    position, shift = 0, 0
    for index, edit in enumerate(edits):
        first = max(position, edit.begin - CONTEXT_LINES)
        if first > position:
            yield DifferenceLine("gap", "", position + shift + 1)
        yield from (
            DifferenceLine("same", old_lines[line], line + shift + 1) for line in range(first, edit.begin)
        )
        yield from (
            DifferenceLine("removed", old_lines[line], line + 1) for line in range(edit.begin, edit.end)
        )
        begin = edit.begin + shift + 1
        yield from (DifferenceLine("added", text, begin + offset) for offset, text in enumerate(edit.lines))
        shift += len(edit.lines) - (edit.end - edit.begin)
        following = edits[index + 1].begin if index + 1 < len(edits) else len(old_lines)
        position = min(edit.end + CONTEXT_LINES, following)
        yield from (
            DifferenceLine("same", old_lines[line], line + shift + 1) for line in range(edit.end, position)
        )
    if position < len(old_lines):
        yield DifferenceLine("gap", "", position + shift + 1)


def _group_adjacent_edits(
    edits: Sequence[tuple[_LineEdit, int]],
) -> Iterator[tuple[int, int, tuple[list[_LineEdit], list[_LineEdit]]]]:
    """Group overlapping or adjacent edits for a three-way merge.

    Yield each group's line range in the old text, and the edits of each side.
    """
    numbers, end, number = [], -1, 0
    for edit, _ in edits:
        number += edit.begin > end
        end = max(end, edit.end)
        numbers.append(number)
    for _, group in groupby(zip(numbers, edits, strict=True), key=lambda entry: entry[0]):
        part = [entry for _, entry in group]
        sides = ([edit for edit, side in part if side == 0], [edit for edit, side in part if side == 1])
        yield part[0][0].begin, max(edit.end for edit, _ in part), sides


def _apply_edits_to_line_range(
    old_lines: Sequence[str], begin: int, end: int, edits: Sequence[_LineEdit]
) -> list[str]:
    new_lines: list[str] = []
    for edit in edits:
        new_lines += [*old_lines[begin : edit.begin], *edit.lines]
        begin = edit.end
    return [*new_lines, *old_lines[begin:end]]
