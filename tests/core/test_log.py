"""Text of a peer is escaped before logs, tables and text files show it."""

from __future__ import annotations

import pytest

from garrison.core.log import FOREIGN_BYTES, printable


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("web-1 \u4f60 C:\\temp", "web-1 \u4f60 C:\\temp"),
        ("a\nb\r\tc\0", r"a\x0ab\x0d\x09c\x00"),
        ("\x1b[31mred\x7f", r"\x1b[31mred\x7f"),
        ("\u009b31m\u0085", r"\x9b31m\x85"),
        ("\u202egnp.exe\u2066\u200f", r"\u202egnp.exe\u2066\u200f"),
        ("a\u2028b\U000e0001", r"a\u2028b\U000e0001"),
        (b"\xff\x9b1m", r"\xff\x9b1m"),
    ],
)
def test_unprintable_characters_are_escaped(text: str | bytes, shown: str) -> None:
    assert printable(text) == printable(text, None) == shown


def test_printable_truncates_long_text_and_does_not_escape_explicitly_allowed_characters() -> None:
    assert printable("a" * 300) == "a" * 200 + "..."
    assert printable("\n" * 300, 6) == r"\x0a\x"[:6] + "..."
    assert printable("\n" * 300, None) == r"\x0a" * 300
    assert printable("a\n\tb\x1b", None, allowed_chars="\n\t") == "a\n\tb\\x1b"
    assert printable("\udcff", None, allowed_chars=FOREIGN_BYTES) == "\udcff"
