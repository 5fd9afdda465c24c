"""Expressions of `<ignore>` and `<restrict>` match as in PCRE2, and their cost has a limit."""

from __future__ import annotations

import pcre2
import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.config.sections.log_pattern import MAX_SLOW, BadPattern, LogPattern, find_slow_line


@pytest.mark.parametrize(
    ("source", "line", "is_in"),
    [
        ("sshd", b"Dec 18 sshd[1]: x", True),
        ("^(?!.*debug)", b"an info line", True),
        ("^(?!.*debug)", b"a debug line", False),
        (r"(\w)\1", b"hello", True),
        (
            "^(?!.*(?:debug|trace|verbose)).*error",
            b'{"level":"info","message":"user"}, ' * 200 + b"error",
            None,
        ),
        ("^(?!.*(?:debug|trace|verbose))", b'{"level":"info","message":"user"}, ' * 200, True),
        (r"a\h+b", b"a \t b", True),
        ("é", "café".encode(), True),
        ("a++b", b"aaab", True),
    ],
)
def test_a_pattern_is_found_only_in_matching_lines(source: str, line: bytes, is_in: bool | None) -> None:
    assert LogPattern(source).is_in(line) is is_in


@pytest.mark.parametrize("source", ["(", "a)", "[a", "*a", "a\\", "((((a{100}){100}){100}){100})"])
def test_an_invalid_expression_is_refused_with_its_text(source: str) -> None:
    with pytest.raises(BadPattern) as error:
        LogPattern(source)
    assert source in str(error.value)


parts = st.sampled_from(["a", "b", ".", "[ab]", "(?:ab)", "a+", "(?:a|b)*", "^", r"\d?"])


@given(st.lists(parts, min_size=1, max_size=5).map("".join), st.text("ab1 ", max_size=12))
def test_the_match_result_equals_that_of_pcre2(source: str, line: str) -> None:
    expected = pcre2.compile(source.encode()).search(line.encode()) is not None
    assert LogPattern(source).is_in(line.encode()) is expected


@pytest.mark.parametrize("source", ["(a+)+$", "(a|aa)+$", "(.*a){20}c", "([a-z]+)*1"])
def test_nested_repetition_is_linear(source: str) -> None:
    """An engine that backtracks would not finish within the time of this suite."""
    pattern = LogPattern(source)
    for _ in range(MAX_SLOW + 1):
        assert not pattern.is_in(b"a" * 10_000 + b"!")
    assert not pattern.is_given_up


def test_slow_searches_end_and_are_counted() -> None:
    pattern = LogPattern("(?=a)(a+)+$")
    for _ in range(MAX_SLOW):
        assert pattern.is_in(b"a" * 10_000 + b"!") is None
    assert pattern.is_given_up


@pytest.mark.parametrize(
    "source",
    ["(a+)+$", "(a|aa)+$", "([a-z]+)*1", r"(\w+\s*)+$", "(?:foo|foofoo)+x", r"^(\d+)*:", "(.*a){20}c"],
)
def test_a_pattern_too_slow_for_stock_agents_gets_an_example_line(source: str) -> None:
    assert find_slow_line(source)
    assert find_slow_line(rf"^\(user\)={source}")


@pytest.mark.parametrize(
    "source",
    [
        "sshd",
        r"^\w{3} [ \d]\d \S+ (?:sshd|sudo)\[\d+\]: ",
        r"(?:\d{1,3}\.){3}\d{1,3}",
        r"^(?!.*(?:debug|trace)).*error",
        r".*user=.*from=.*port=.*",
        r"([^,]+,)*end",
        r"(?:GET|POST) /health(?:check)?(?:\?\S*)? HTTP",
        r'"level":\s*"(?:info|debug)"',
    ],
)
def test_usual_patterns_are_not_reported_as_slow(source: str) -> None:
    assert find_slow_line(source) == ""


def test_a_partly_searched_line_without_a_match_is_undecided() -> None:
    pattern = LogPattern("(?<!not )wanted")
    assert pattern.is_in(b"a " * 3000 + b"wanted") is None
    assert pattern.is_in(b"wanted " + b"a " * 3000) is True and pattern.is_in(b"other") is False
