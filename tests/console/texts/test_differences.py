"""Differences and merges: a table of samples, then properties for any texts."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.console.texts.differences import MAX_COMPARED_LINES, MAX_SHOWN_LINES, diff_texts, merge_texts

TEXTS = st.lists(st.sampled_from(["a", "b", "c", ""]), max_size=12).map("\n".join)


def shown(before: str, after: str) -> str:
    signs = {"same": " ", "added": "+", "removed": "-", "gap": "~"}
    return "".join(f"{signs[line.kind]}{line.text}|" for line in diff_texts(before, after).lines)


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ("a\n", "a\n", ""),
        ("a\nb\n", "a\nc\n", " a|-b|+c|"),
        ("", "a\n", "+a|"),
        ("a\n", "", "-a|"),
        ("1\n2\n3\n4\n5\n6\n", "1\n2\n3\n4\n5\nx\n", "~| 3| 4| 5|-6|+x|"),
        ("x\n1\n2\n3\n4\n", "y\n1\n2\n3\n4\n", "-x|+y| 1| 2| 3|~|"),
        ("x\n1\n2\nx\n", "y\n1\n2\ny\n", "-x|+y| 1| 2|-x|+y|"),
    ],
)
def test_changed_lines_are_shown_with_context(before: str, after: str, expected: str) -> None:
    assert shown(before, after) == expected


def test_diff_lines_have_the_line_numbers_of_their_source_text() -> None:
    found = diff_texts("a\nb\nc\n", "new\na\nc\n")
    assert [(line.kind, line.number) for line in found.lines] == [
        ("added", 1),
        ("same", 2),
        ("removed", 2),
        ("same", 3),
    ]


def test_diff_of_oversized_texts_shows_the_changed_range_as_fully_replaced() -> None:
    before = "".join(f"old {number}\nboth\n" for number in range(MAX_COMPARED_LINES))
    found = diff_texts(before, before.replace("old", "new"))
    assert found.added == found.removed == 2 * MAX_COMPARED_LINES - 1
    assert len(found.lines) == MAX_SHOWN_LINES
    assert found.left_out > 0


@given(TEXTS, TEXTS)
def test_a_diff_has_correct_added_and_removed_counts_and_line_numbers_for_arbitrary_texts(
    before: str, after: str
) -> None:
    found = diff_texts(before, after)
    kinds = [line.kind for line in found.lines]
    assert (kinds.count("added"), kinds.count("removed")) == (found.added, found.removed)
    new = after.removesuffix("\n").split("\n")
    assert all(new[line.number - 1] == line.text for line in found.lines if line.kind in ("added", "same"))


@pytest.mark.parametrize(
    ("mine", "theirs", "expected"),
    [
        ("A\nb\nc\nd\ne", "a\nb\nc\nd\nE", "A\nb\nc\nd\nE"),
        ("a\nb\nd\ne", "a\nb\nc\nd\ne\nf", "a\nb\nd\ne\nf"),
        ("a\nB\nc\nd\ne", "a\nB\nc\nd\ne", "a\nB\nc\nd\ne"),
        ("a\nM\nc\nd\ne", "a\nT\nc\nd\ne", "a\n<<<<<<<\nM\n=======\nT\n>>>>>>>\nc\nd\ne"),
    ],
)
def test_two_edits_are_merged_with_conflicts_marked(mine: str, theirs: str, expected: str) -> None:
    found = merge_texts("a\nb\nc\nd\ne", mine, theirs)
    assert found.text == expected
    assert found.conflicts == ((2,) if "<<<" in expected else ())


@given(TEXTS, TEXTS)
def test_a_one_sided_change_merges_without_conflicts(base: str, changed: str) -> None:
    for found in (
        merge_texts(base, changed, base),
        merge_texts(base, base, changed),
        merge_texts(base, changed, changed),
    ):
        assert (found.text, found.conflicts) == (changed, ())


@given(TEXTS, TEXTS, TEXTS)
def test_a_merge_keeps_the_added_lines_of_both_sides(base: str, mine: str, theirs: str) -> None:
    found = merge_texts(base, f"mine\n{mine}", f"{theirs}\ntheirs")
    assert {"mine", "theirs"} <= set(found.text.split("\n"))
