"""Texts of hosts that do not use UTF-8."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from garrison.console.texts.foreign_text import GB18030, decode_for_display, redecode_text


def as_told(data: bytes) -> str:
    return data.decode("utf-8", "surrogateescape")


def test_only_strings_with_non_utf8_bytes_are_decoded_with_the_selected_encoding() -> None:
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
def test_gb18030_bytes_received_as_surrogate_escapes_are_decoded_to_the_original_text(text: str) -> None:
    assert redecode_text(as_told(text.encode(GB18030)), GB18030) == text


@given(st.text())
def test_decoding_any_string_as_gb18030_gives_text_encodable_as_utf8(text: str) -> None:
    found = redecode_text(text, GB18030)
    assert found.encode().decode() == found
