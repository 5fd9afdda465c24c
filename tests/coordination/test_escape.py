"""Tokens of the engine's subjects: every text has one, and it is one only."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.coordination.escape import escape, unescape
from garrison.core.errors import PeerError

texts = st.text(st.characters(exclude_categories=()), min_size=1, max_size=40)


@pytest.mark.parametrize(
    ("text", "token"),
    [
        ("web-01", "web-01"),
        ("a.b c", "a=2Eb=20c"),
        ("=", "=3D"),
        ("é", "=C3=A9"),
        ("*>", "=2A=3E"),
        ("_", "_"),
    ],
)
def test_sample_strings_escape_to_the_expected_nats_subject_tokens_and_back(text: str, token: str) -> None:
    assert escape(text) == token
    assert unescape(token) == text


@given(texts)
def test_any_string_round_trips_through_escape_and_unescape(text: str) -> None:
    assert unescape(escape(text)) == text


@given(st.text("=0123456789ABCDEFabcxyz-_.", min_size=1, max_size=12))
def test_unescape_accepts_only_canonically_escaped_tokens(token: str) -> None:
    try:
        text = unescape(token)
    except PeerError:
        return
    assert escape(text) == token


@pytest.mark.parametrize("token", ["", ".", "a b", "=4", "=4x", "=2e", "=41", "=FF", "=C3", "a=2Eb="])
def test_unescaping_a_malformed_nats_subject_token_raises_peer_error(token: str) -> None:
    with pytest.raises(PeerError):
        unescape(token)
