"""Direct calls to the PCRE2 library give the same results as its Python layer."""

from __future__ import annotations

import pcre2
import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.analysis.patterns.pcre2_matcher import Matcher

SOURCES = (rb"(a)|(b)(c)?", rb"(?i)x+(y*)", rb"", rb"()()", rb"^(?:a(z)?)+$", rb"\xff(.)", rb"(?=b)")


@given(st.sampled_from(SOURCES), st.text("abcxyzXY", max_size=6).map(str.encode) | st.binary(max_size=5))
def test_low_level_pcre2_calls_return_the_same_matches_as_the_pcre2_python_api(
    source: bytes, subject: bytes
) -> None:
    matcher, layer = Matcher(source), pcre2.compile(source)
    found, plain = matcher.search(subject), layer.search(subject)
    assert matcher.matches(subject) == (plain is not None)
    assert (found is None) == (plain is None)
    if found is not None:
        assert (found.end, tuple(found.groups)) == (plain.end(), plain.groups())


def test_the_matcher_uses_the_low_level_pcre2_interface_by_default() -> None:
    """A failure here means that the library's inner module changed: searches then use the slower Python layer."""
    assert Matcher(b"a")._code is not None


def test_the_matcher_uses_the_pcre2_python_api_if_the_low_level_interface_is_unavailable() -> None:
    matcher = Matcher(rb"(a)(b)?")
    matcher._code = None
    found = matcher.search(b"xa")
    assert found is not None
    assert (found.end, found.groups, matcher.matches(b"a"), matcher.matches(b"b")) == (
        2,
        [b"a", None],
        True,
        False,
    )
    assert matcher.search(b"b") is None


def test_the_matcher_raises_pcre2_errors_for_an_invalid_pattern_or_an_exceeded_match_limit() -> None:
    with pytest.raises(pcre2.PatternError):
        Matcher(b"(")
    with pytest.raises(pcre2.LibraryError):
        Matcher(rb"^(a+)+$").matches(b"a" * 60 + b"!")
