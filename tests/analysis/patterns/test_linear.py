"""RE2 finds the same leftmost matches as the engines for short texts, and refuses unsupported expressions."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.analysis.patterns.linear import (
    _build_search_via_re2_internals,
    _build_search_via_re2_public_api,
    _compile_re2,
    compile_finder,
    compile_pcre2_with_re2,
)
from tests.support.cost import cost_s


def test_the_re2_search_matches_non_utf8_bytes_and_newlines() -> None:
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
    assert compile_pcre2_with_re2(source) is None


@pytest.mark.parametrize(
    "source", [rb"(?i)\\cmd\.exe", rb"^\w+$", rb"a|b", rb"(a?)b{2,3}", rb"\<a", rb"[\]\w]+\b"]
)
def test_syntax_common_to_re2_and_pcre2_is_accepted(source: bytes) -> None:
    assert compile_pcre2_with_re2(source) is not None


@given(st.sampled_from([rb"a[^b]+b", rb"\Ax", rb"y\Z", rb"[^a]*", rb"b.c"]), st.text("abcxy\n", max_size=8))
def test_low_level_re2_calls_give_the_same_result_as_the_re2_python_api(source: bytes, text: str) -> None:
    compiled = _compile_re2(source.replace(rb"\Z", rb"\z"), is_dot_all=True, captures=False)
    direct = _build_search_via_re2_internals(compiled)
    assert direct is not None
    assert direct(text.encode()) == _build_search_via_re2_public_api(compiled)(text.encode())
    assert _build_search_via_re2_internals(object()) is None
