"""A long subject is searched from its start alone only if every branch of the pattern begins there."""

from __future__ import annotations

import pytest

from garrison.analysis.patterns import PCRE2, compile_pattern


@pytest.mark.parametrize("source", [rb"^a", rb"^(?:a|(b|c))+", rb"(?i)^a|\Ab", rb"^[]|]\|"])
def test_is_anchored_returns_true_if_every_regex_alternative_is_anchored_at_the_start(source: bytes) -> None:
    assert compile_pattern(source, PCRE2).is_anchored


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
def test_is_anchored_returns_false_if_any_regex_alternative_is_unanchored(source: bytes) -> None:
    assert not compile_pattern(source, PCRE2).is_anchored
