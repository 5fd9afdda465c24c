"""RE2 finds the same leftmost matches as the engines for short texts, and refuses unsupported expressions."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.analysis.patterns.linear import (
    _compile_re2,
    _direct_finder,
    _plain_finder,
    compile_finder,
    search_like_pcre2,
)
from tests.support.cost import cost_s


def test_the_search_matches_any_byte_value() -> None:
    find = compile_finder(rb"\xff.[^a]\Z")
    assert find is not None
    assert [find(text) for text in (b"\xff\n\xe9", b"a\xff\xff\n", b"\xff\xffa", b"")] == [0, 1, -1, -1]


def test_a_text_of_64_kib_is_searched_in_linear_time() -> None:
    find = compile_finder(rb".+a.+b.+c")
    assert find is not None
    assert find(b"ab" * 32_000) == -1
    assert cost_s(lambda: find(b"ab" * 32_000), 0.5) < 0.5


@pytest.mark.parametrize(
    "source",
    [rb"a\vb", rb"\p{L}", rb"a{,3}", rb"[[:^alpha:]]", rb"(?x)a b", b"\xe9", rb"\xe9", rb"(a)\1", rb"a++", rb"(?=a)", rb"\h", rb"a\Kb", rb"\0", rb"(*UTF)a"],
)  # fmt: skip
def test_syntax_that_differs_between_re2_and_pcre2_is_refused(source: bytes) -> None:
    assert search_like_pcre2(source) is None


@pytest.mark.parametrize(
    "source", [rb"(?i)\\cmd\.exe", rb"^\w+$", rb"a|b", rb"(a?)b{2,3}", rb"\<a", rb"[\]\w]+\b"]
)
def test_syntax_common_to_re2_and_pcre2_is_accepted(source: bytes) -> None:
    assert search_like_pcre2(source) is not None


@given(st.sampled_from([rb"a[^b]+b", rb"\Ax", rb"y\Z", rb"[^a]*", rb"b.c"]), st.text("abcxy\n", max_size=8))
def test_the_direct_library_call_agrees_with_its_wrapper(source: bytes, text: str) -> None:
    compiled = _compile_re2(source.replace(rb"\Z", rb"\z"), is_dot_all=True, captures=False)
    direct = _direct_finder(compiled)
    assert direct is not None
    assert direct(text.encode()) == _plain_finder(compiled)(text.encode())
    assert _direct_finder(object()) is None
