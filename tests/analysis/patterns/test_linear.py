"""The engine with linear time takes only the PCRE2 patterns that mean the same to it."""

from __future__ import annotations

import pytest

from garrison.analysis.patterns import PCRE2, compile_pattern
from tests.support.cost import cost_s


def test_the_linear_search_matches_non_utf8_bytes_and_newlines() -> None:
    pattern = compile_pattern(rb"(?s)=.[^a]\z", PCRE2)
    ends = (b"=\n\xe9", b"a=\xff\xff", b"=\xffa", b"")
    assert pattern.is_linear
    assert [pattern.test(b"x" * 2_000 + end) for end in ends] == [True, True, False, False]


def test_a_text_of_64_kib_is_searched_in_linear_time() -> None:
    pattern, text = compile_pattern(rb".+a.+b.+c", PCRE2), b"c" + b"ab" * 32_000
    assert not pattern.test(text) and pattern.test(text + b"c")
    assert cost_s(lambda: pattern.test(text), 0.5) < 0.5


@pytest.mark.parametrize(
    "source",
    [rb"a\vb", rb"\p{L}", rb"a{,3}", rb"[[:^alpha:]]", rb"(?x)a b", rb"(a)\1", rb"a++", rb"(?=a)", rb"\h", rb"a\Kb", rb"(*UTF)a"],
)  # fmt: skip
def test_syntax_that_differs_between_both_engines_is_refused(source: bytes) -> None:
    assert not compile_pattern(source, PCRE2).is_linear


@pytest.mark.parametrize(
    "source", [rb"(?i)\\cmd\.exe", rb"^\w+$", rb"a|b", rb"(a?)b{2,3}", rb"\<a", rb"[\]\w]+\b"]
)
def test_syntax_common_to_both_engines_is_accepted(source: bytes) -> None:
    assert compile_pattern(source, PCRE2).is_linear


@pytest.mark.parametrize(("source", "byte"), [(b"\xe9", b"\xe9"), (rb"\xe9", b"\xe9"), (rb"\0", b"\0")])
def test_a_byte_outside_of_ascii_matches_only_itself_in_a_long_text(source: bytes, byte: bytes) -> None:
    pattern = compile_pattern(b"(?i)" + source, PCRE2)
    ends = (byte, b"\xc9", "é".encode())
    assert [pattern.test(b"x" * 2_000 + end) for end in ends] == [True, False, False]
