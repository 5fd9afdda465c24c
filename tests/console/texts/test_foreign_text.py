"""Texts of hosts that do not use UTF-8."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from garrison.console.texts.foreign_text import GB18030, decode_for_display, text_read_as


def as_told(data: bytes) -> str:
    return data.decode("utf-8", "surrogateescape")


def test_only_texts_with_non_utf8_bytes_are_decoded_again() -> None:
    told = {
        "log": as_told("登录失败 user=7".encode(GB18030)),
        "name": "中",
        "of": [1, None, as_told(b"\xff")],
    }
    assert decode_for_display(told, GB18030) == {
        "log": "登录失败 user=7",
        "name": "中",
        "of": [1, None, "\ufffd"],
    }


@given(st.text(st.characters(exclude_categories=["Cs"])))
def test_any_text_round_trips_through_gb18030(text: str) -> None:
    assert text_read_as(as_told(text.encode(GB18030)), GB18030) == text


@given(st.text())
def test_any_value_gives_a_text_that_can_be_sent(text: str) -> None:
    found = text_read_as(text, GB18030)
    assert found.encode().decode() == found
