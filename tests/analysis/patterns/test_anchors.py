"""A long subject is searched from its start alone only if every branch of the pattern begins there."""

from __future__ import annotations

import pytest

from garrison.analysis.patterns.pcre2_pattern import is_anchored


@pytest.mark.parametrize("source", [rb"^a", rb"^(?:a|(b|c))+", rb"(?i)^a|\Ab", rb"^[]|]\|"])
def test_a_pattern_with_all_branches_anchored_is_anchored(source: bytes) -> None:
    assert is_anchored(source)


@pytest.mark.parametrize(
    "source",
    [
        rb"a",
        rb"^a|b",
        rb"^\(a|b\)",
        rb"^[(]|[)]",
        rb"^a(?im)|^b",
        rb"^\Q(\E|\Q)\E",
        rb"^[[:alpha:](]|[[:alpha:])]",
    ],
)
def test_a_pattern_with_an_unanchored_branch_is_not_anchored(source: bytes) -> None:
    assert not is_anchored(source)
