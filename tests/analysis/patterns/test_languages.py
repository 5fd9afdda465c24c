"""The pattern languages against the plain walk of docs/protocol/decoding.md 3.3, and the cost of hostile texts."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from garrison.analysis.patterns import MatchPattern, Pattern, Pcre2Pattern, RegexPattern
from garrison.analysis.patterns import work_limit as effort_of_events
from garrison.analysis.patterns.linear import compile_pcre2_with_re2
from garrison.analysis.patterns.work_limit import MAX_S, WORK_LIMIT, WorkLimit
from garrison.core import osregex
from garrison.core.osregex import BadOsRegex, SearchGivenUp
from tests.support.cost import cost_s
from tests.support.plain import patterns as plain_patterns

CLASSES = st.sampled_from(
    [rb"\d", rb"\w", rb"\s", rb"\p", rb"\D", rb"\W", rb"\S", rb"\.", rb"\(", rb"\<", rb"\|"]
)
ITEMS = st.one_of(
    st.tuples(CLASSES, st.sampled_from([b"", b"+", b"*"])).map(b"".join),
    st.sampled_from([b"a", b"B", b":", b" ", b"1", b"-", b".", b"$", b"^", b"=", b"\xc3"]),
)
BODIES = st.lists(ITEMS, max_size=4).map(b"".join)
GROUPS = BODIES.map(lambda body: b"(" + body + b")")
BRANCHES = st.tuples(
    st.sampled_from([b"", b"", b"^"]),
    st.lists(st.one_of(BODIES, GROUPS), max_size=4).map(b"".join),
    st.sampled_from([b"", b"", b"$"]),
).map(b"".join)
PATTERNS = st.one_of(st.lists(BRANCHES, min_size=1, max_size=3).map(b"|".join), st.binary(max_size=8))
SUBJECTS = st.one_of(
    st.text(alphabet="ab1 :-", max_size=20).map(str.encode),
    st.text(alphabet="aB1 =.$^(|_@", max_size=20).map(str.encode),
    st.text(alphabet="aAb1 \n\v", max_size=20).map(str.encode),
    st.binary(max_size=20),
).map(lambda text: text.replace(b"\0", b""))


@contextmanager
def long_from(size: int) -> Iterator[None]:
    """Treat subjects of more than `size` bytes as long ones."""
    before = effort_of_events.LONG_BYTES, effort_of_events.OPEN_BYTES
    effort_of_events.LONG_BYTES = effort_of_events.OPEN_BYTES = size
    try:
        yield
    finally:
        effort_of_events.LONG_BYTES, effort_of_events.OPEN_BYTES = before


LONG_FROM = st.sampled_from([1_024, -1])


@settings(max_examples=800, deadline=None)
@given(PATTERNS, st.lists(SUBJECTS, min_size=4, max_size=4), LONG_FROM)
@example(b"()$", [b"("], 1024)
def test_osregex_equals_the_reference_algorithm_of_the_specification(
    source: bytes, subjects: list[bytes], size: int
) -> None:
    try:
        plain_patterns.compile_osregex(source)
    except plain_patterns.NoPattern:
        with pytest.raises(BadOsRegex):
            RegexPattern(source)
        return
    pattern = RegexPattern(source)
    for subject in subjects:
        plain = plain_patterns.osregex(source, subject, wants_captures=False)
        with long_from(size):
            assert pattern.test(subject) == (plain is not None)
            assert pattern.find_match_end(subject) == (plain[0] if plain else None)
            found = pattern.extract(subject)
        told = plain_patterns.osregex(source, subject, wants_captures=True)
        assert (found and (found.last, list(found.captures))) == told
        if plain is not None:
            assert_is_let_through(pattern, subject)


def assert_is_let_through(pattern: Pattern, subject: bytes) -> None:
    """Each shortcut's condition holds for every matching subject."""
    low = subject.lower()
    required, first = pattern.required_substrings(), pattern.first_bytes()
    assert not required or any(text in low for text in required)
    assert first is None or low[0] in first


@settings(max_examples=800, deadline=None)
@given(
    st.one_of(st.text(alphabet="abA|^$! ", max_size=10).map(str.encode), st.binary(max_size=6)),
    st.lists(
        st.one_of(st.text(alphabet="abA ^$!", max_size=8).map(str.encode), st.binary(max_size=6)), max_size=4
    ),
    LONG_FROM,
)
def test_osmatch_equals_a_simple_reference_implementation(
    source: bytes, subjects: list[bytes], size: int
) -> None:
    pattern = MatchPattern(source)
    for subject in subjects:
        fits = plain_patterns.osmatch(source, subject)
        with long_from(size):
            assert pattern.test(subject) == fits
        if fits:
            assert_is_let_through(pattern, subject)


SHARED = st.recursive(
    st.one_of(
        st.sampled_from(
            [
                b"a",
                b"b",
                b" ",
                b"1",
                rb"\.",
                rb"\d",
                rb"\w",
                rb"\s",
                rb"\S",
                rb"\W",
                b"[ab]",
                b"[^a1]",
                b"[a-z]",
                b".",
                rb"\b",
            ]
        ),
        st.sampled_from([b"ab", rb"\xe9", b"(?=a)", b"(?!b)", b"(?:)"]),
    ),
    lambda inner: st.one_of(
        st.lists(inner, min_size=1, max_size=3).map(b"".join),
        st.tuples(inner, inner).map(lambda two: b"(?:" + two[0] + b"|" + two[1] + b")"),
        inner.map(lambda body: b"(" + body + b")"),
        st.tuples(
            inner.map(lambda body: b"(?:" + body + b")"),
            st.sampled_from([b"?", b"*", b"+", b"{1,2}", b"*?", b"+?"]),
        ).map(b"".join),
    ),
    max_leaves=6,
)


@settings(max_examples=800, deadline=None)
@given(
    SHARED,
    st.sampled_from([b"", b"^", b"(?i)", b"(?s)"]),
    st.sampled_from([b"", b"$"]),
    st.lists(SUBJECTS, max_size=4),
    LONG_FROM,
)
def test_pcre2_agrees_with_python_re_on_their_common_syntax(
    body: bytes, head: bytes, tail: bytes, subjects: list[bytes], size: int
) -> None:
    """Compares PCRE2 with Python's `re` on their common syntax, with positions and captures."""
    source = head + body + tail
    pattern, plain = Pcre2Pattern(source), re.compile(source)
    is_told_alike = re.search(rb"[*+?}]", body) is None  # captures of repeated groups differ
    for subject in subjects:
        wanted = plain.search(subject)
        with long_from(size):
            assert pattern.test(subject) == (wanted is not None)
            assert pattern.find_match_end(subject) == (wanted and wanted.end() - 1)
            found = pattern.extract(subject)
        if found is not None and wanted is not None:
            assert_is_let_through(pattern, subject)
            if is_told_alike:
                groups = list(wanted.groups())
                while groups and groups[-1] is None:
                    groups.pop()
                assert found.captures == tuple(group or b"" for group in groups)


@pytest.mark.parametrize("source", [rb"\q", rb"(a", rb"a)", rb"(a|b)", rb"((a))"])
def test_compiling_an_invalid_osregex_pattern_raises_bad_os_regex(source: bytes) -> None:
    with pytest.raises(BadOsRegex):
        RegexPattern(source)


@pytest.fixture
def work_limit() -> Iterator[WorkLimit]:
    """Start the time limit of an event; the default is the bound of a test."""
    WORK_LIMIT.begin_event()
    yield WORK_LIMIT
    WORK_LIMIT.end_event()


def test_exponential_pcre2_backtracking_returns_no_match_and_is_counted_as_aborted(
    work_limit: WorkLimit,
) -> None:
    assert Pcre2Pattern(rb"^(a+)+$").test(b"a" * 60 + b"!") is False
    assert Pcre2Pattern(rb"^(\w+\s?)*$").extract(b"word " * 60 + b"!") is None
    assert work_limit.cuts == 2


LONG = 65_000
COSTLY: list[Pattern] = [
    *(RegexPattern(source) for source in (
        rb"\.+a\.+b\.+c",
        rb"a\.+a\.+a\.+x",
        rb"(\S+) (\S+) (\d+)",
        rb"a\w+ \d",
        rb"user=(\S+) from (\S+) port (\d+)$",
        rb"\w+\s\w+\d$",
        rb"a\d*a\w+ b|(\.+)a \.+!",
    )),
    *(Pcre2Pattern(source) for source in (
        rb"\w+ foo",
        rb"(\w+\s?)*foo$",
        rb"(?=a)\w+ foo",
        rb"(?<!b)a+b+c+foo",
        rb"(a+)+foo",
        rb".*foo.*bar.*baz",
        rb"(*UTF)\w+a\w+!",
        rb"(?=a)\w+a\w+o",
        rb"^\w+a\w+a\w+!?o$",
        rb"(a|aa)+\1b",
    )),
    MatchPattern(b"^x|" + b"|".join(b"a%d!" % number for number in range(400))),
]  # fmt: skip
LONG_SUBJECTS = [b"a" * LONG, b"ab" * (LONG // 2), b"a " * (LONG // 2), b"user=a from " * (LONG // 12), b"a" * LONG + b"foo", b"foo " * (LONG // 4) + b"bar", b"a1" * (LONG // 2)]  # fmt: skip


@pytest.mark.parametrize("pattern", COSTLY, ids=lambda pattern: pattern.source[:30].decode())
def test_patterns_finish_within_the_time_limit_on_long_hostile_input(pattern: Pattern) -> None:
    """Patterns that only PCRE2 understands may take quadratic time at one position, so the texts are shorter here."""
    is_linear = not isinstance(pattern, Pcre2Pattern) or compile_pcre2_with_re2(pattern.source)
    for subject in LONG_SUBJECTS:
        subject = subject if is_linear else subject[-16_000:]

        def both(subject: bytes = subject) -> None:
            WORK_LIMIT.begin_event()
            pattern.test(subject)
            pattern.extract(subject)
            WORK_LIMIT.end_event()

        assert cost_s(both, 8 * MAX_S) < 8 * MAX_S


def test_an_osregex_search_with_excessive_backtracking_is_aborted_and_counted(work_limit: WorkLimit) -> None:
    work_limit.end_event()  # only the bound on bytes may stop these walks, also on a slow machine
    pattern = RegexPattern(rb"a\w+ \d()\d")  # nothing stands in for parentheses side by side
    subject = b"a" * 2_000 + b" x"
    with pytest.raises(SearchGivenUp):
        osregex.match_alternative(pattern.alternatives[0], subject, captures=False)
    assert pattern.test(subject) is False
    assert work_limit.cuts == 1
    assert pattern.test(b"a" * 500 + b" x") is False
    assert work_limit.cuts == 1


@pytest.mark.parametrize("size", [100, 128, 500, 1_024])
@pytest.mark.parametrize("source", [rb"\.+a\.+b\.+c", rb"a\w+a\w+a\w+!", rb"a\w+ \d"])
def test_osregex_matching_of_short_backtracking_input_finishes_within_half_a_second(
    source: bytes, size: int
) -> None:
    for subject in (b"a" * size, b"ab" * (size // 2)):

        def both(subject: bytes = subject) -> None:
            RegexPattern(source).test(subject)
            RegexPattern(source).extract(subject)

        assert cost_s(both, 0.5) < 0.5


def test_regex_searches_in_long_texts_are_skipped_after_an_event_exceeds_its_time_limit(
    work_limit: WorkLimit,
) -> None:
    several: list[Pattern] = [Pcre2Pattern(rb"x.+y"), RegexPattern(rb"x(\d+)y")]
    subject = b"x" * 1_100 + b"1y"
    assert [pattern.extract(subject) is not None for pattern in several] == [True] * 2
    work_limit.max_s = 0.0
    try:
        work_limit.begin_event()
        assert work_limit.is_exceeded() is False  # wall time is over, processor time begins
        assert [pattern.extract(subject) for pattern in several] == [None] * 2
        assert work_limit.end_event() == 2
        assert [pattern.extract(subject) is not None for pattern in several] == [True] * 2
    finally:
        work_limit.max_s = MAX_S


@pytest.mark.parametrize(
    ("source", "text"),
    [
        (rb"^\S+ %%\d\S+\(\w", b" %%"),
        (rb"^\.+\t\w+\t\d", b"\t"),
        (rb"\S+\(", b""),
        (rb"a\S+\(b", b"a"),
    ],
)
def test_prefilter_literals_are_extracted_correctly_from_backtracking_osregex_patterns(
    source: bytes, text: bytes
) -> None:
    assert RegexPattern(source).required_substrings() == frozenset({text} - {b""})


def test_an_anchored_regex_search_in_a_long_text_is_aborted_once_the_time_limit_is_exceeded(
    work_limit: WorkLimit, monkeypatch: pytest.MonkeyPatch
) -> None:
    pattern, subject = RegexPattern(rb"^user (\w+)"), b"user " + b"a" * LONG
    assert pattern.extract(subject) is not None
    monkeypatch.setattr(work_limit, "max_s", -1.0)
    work_limit.begin_event()
    work_limit.is_exceeded()  # starts the processor time
    assert pattern.extract(subject) is None and work_limit.cuts == 1


def test_an_osregex_capture_group_is_empty_if_its_end_offset_precedes_its_start_offset() -> None:
    assert osregex.extract_captures(b"abc", [2, 1, 0, 1]) == (b"", b"a")
