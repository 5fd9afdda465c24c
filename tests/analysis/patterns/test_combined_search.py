"""The combined search excludes no matching pattern, and is given up if it does not help."""

from __future__ import annotations

import random

import pytest

from garrison.analysis.patterns import OSMATCH, OSREGEX, PCRE2, compile_pattern
from garrison.analysis.patterns.combined_search import MIN_TRIALS, CombinedSearch
from garrison.analysis.patterns.linear import compile_finder
from tests.analysis.patterns.test_prefilter import corpus, mangled
from tests.support.reference import full_program


def test_the_combined_prefilter_never_excludes_a_log_that_matches_a_pattern() -> None:
    program = full_program()
    patterns = [root.prematch for root in program.decoders.unnamed if root.prematch is not None]
    loose = [(pattern, found) for pattern in patterns if (found := pattern.superset_regex()) is not None]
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
def test_the_combined_prefilter_keeps_logs_on_which_re2_and_the_original_regex_disagree(log: bytes) -> None:
    combined_search = CombinedSearch([compile_pattern(rb"^a\sb$", PCRE2), compile_pattern(rb"b \d", OSREGEX)])
    assert not combined_search.rules_out_all(log)
    assert combined_search.rules_out_all(b"something else")


def test_the_combined_prefilter_excludes_no_log_if_one_pattern_is_unsupported() -> None:
    for unknown in (compile_pattern(rb"(a)\1", PCRE2), compile_pattern(b"a", OSMATCH)):
        assert unknown.superset_regex() is None
        assert not CombinedSearch([unknown, compile_pattern(rb"b \d", OSREGEX)]).rules_out_all(
            b"something else"
        )


def test_the_combined_prefilter_disables_itself_if_it_rarely_excludes_a_log() -> None:
    combined_search = CombinedSearch([compile_pattern(rb"b \d", OSREGEX)])
    assert combined_search.rules_out_all(b"other")
    for _ in range(MIN_TRIALS):
        assert not combined_search.rules_out_all(b"b 1")
    assert not combined_search.rules_out_all(b"other"), "nobody looks any more"
