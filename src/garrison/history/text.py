"""Converts texts for Parquet and DuckDB, which accept only UTF-8, and lists the words of a text. Pure.

A log can contain any bytes, and its record keeps them. Invalid bytes 80 to FF become the private characters U+10FF80 to
U+10FFFF, and are converted back afterwards. If a log contains such a character itself, its four bytes are converted
in the same way.
"""

from __future__ import annotations

import re
import string
from contextlib import suppress
from io import BytesIO

_REPLACEMENT_BASE = 0x10FF00
_FOREIGN = re.compile("[\udc80-\udcff\U0010ff80-\U0010ffff]+")
_REPLACEMENTS = re.compile("[\U0010ff80-\U0010ffff]+")
_ADDRESS_END = re.compile(rb"\.[0-9]+\.[0-9]+\.[0-9]+")
_DIGITS = string.digits.encode()
_LETTERS = bytes(byte | 0x20 if chr(byte) in string.ascii_letters else 0x20 for byte in range(256))


def to_engine_text(lines: bytes) -> bytes:
    """Return the lines as valid UTF-8."""
    with suppress(UnicodeDecodeError):
        if b"\xf4" not in lines and (lines.isascii() or lines.decode()):
            return lines
    return b"".join([line if line.isascii() else _to_valid_utf8(line) for line in BytesIO(lines)])


def _to_valid_utf8(line: bytes) -> bytes:
    return _FOREIGN.sub(_to_replacements, line.decode("utf-8", "surrogateescape")).encode()


def _to_replacements(found: re.Match[str]) -> str:
    return "".join(chr(_REPLACEMENT_BASE + byte) for byte in found[0].encode("utf-8", "surrogateescape"))


def to_stored_text(text: str) -> str:
    """Return a user's text in the form of the stored ones."""
    return to_engine_text(text.encode("utf-8", "surrogateescape")).decode()


def from_engine_text(text: str) -> bytes:
    """Return the original bytes of a stored text."""
    if text.isascii():
        return text.encode()
    return _REPLACEMENTS.sub(_restore_original_bytes, text).encode("utf-8", "surrogateescape")


def _restore_original_bytes(found: re.Match[str]) -> str:
    return bytes(ord(char) - _REPLACEMENT_BASE for char in found[0]).decode("utf-8", "surrogateescape")


def extract_words(lines: bytes) -> set[bytes]:
    """Return the runs of ASCII letters in lower case, after all digits are removed: `Bob7x at 10` has `bobx` and `at`.

    If a line contains a text, each word of the text is part of a word of the line. Without digits most lines are
    equal, so few of them must be split.
    """
    different = set(BytesIO(lines.translate(None, _DIGITS)))
    return set(b" ".join(different).translate(_LETTERS).split())


def extract_address_words(lines: bytes) -> set[bytes]:
    """Return each IPv4 address without its first number, because a pattern that begins with a dot is far faster."""
    return set(_ADDRESS_END.findall(lines))
