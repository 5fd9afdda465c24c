"""The combined search excludes no matching pattern, and is given up if it does not help."""

from __future__ import annotations

import random

import pytest

from garrison.analysis.patterns.combined_search import MIN_TRIALS, CombinedSearch
from garrison.analysis.patterns.languages import OSMATCH, OSREGEX, PCRE2, compile_pattern
from garrison.analysis.patterns.linear import compile_finder
from tests.analysis.patterns.test_prefilter import corpus, mangled
from tests.support.reference import full_program


def test_a_matching_log_is_never_excluded() -> None:
    program = full_program()
    patterns = [root.prematch for root in program.decoders.unnamed if root.prematch is not None]
    loose = [(pattern, found) for pattern in patterns if (found := pattern.loose()) is not None]
    assert len(loose) > 100
    dice = random.Random(9)
    logs = [*dice.sample(corpus(), 150), *mangled(corpus(), dice, 150)]
    fitting = 0
    for pattern, source in loose:
        find = compile_finder(source)
        assert find is not None, pattern.source
        for log in logs:
            if pattern.test(log):
                fitting += 1
                assert find(log) >= 0, (pattern.source, log)
    assert fitting > 100


@pytest.mark.parametrize("log", [b"a\vb", b"ab\n", b"AB 1"])
def test_a_log_that_the_regex_libraries_read_differently_is_not_excluded(log: bytes) -> None:
    combined_search = CombinedSearch([compile_pattern(rb"^a\sb$", PCRE2), compile_pattern(rb"b \d", OSREGEX)])
    assert not combined_search.excludes(log)
    assert combined_search.excludes(b"something else")


def test_an_unsupported_pattern_excludes_no_log() -> None:
    for unknown in (compile_pattern(rb"(a)\1", PCRE2), compile_pattern(b"a", OSMATCH)):
        assert unknown.loose() is None
        assert not CombinedSearch([unknown, compile_pattern(rb"b \d", OSREGEX)]).excludes(b"something else")


def test_the_combined_search_is_disabled_when_patterns_often_match() -> None:
    combined_search = CombinedSearch([compile_pattern(rb"b \d", OSREGEX)])
    assert combined_search.excludes(b"other")
    for _ in range(MIN_TRIALS):
        assert not combined_search.excludes(b"b 1")
    assert not combined_search.excludes(b"other"), "nobody looks any more"
