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


def to_duckdb_text(lines: bytes) -> bytes:
    """Convert log lines to valid UTF-8 for DuckDB, by reversibly replacing invalid bytes with private-use characters."""
    with suppress(UnicodeDecodeError):
        if b"\xf4" not in lines and (lines.isascii() or lines.decode()):
            return lines
    return b"".join([line if line.isascii() else _to_valid_utf8(line) for line in BytesIO(lines)])


def _to_valid_utf8(line: bytes) -> bytes:
    return _FOREIGN.sub(_to_private_use_chars, line.decode("utf-8", "surrogateescape")).encode()


def _to_private_use_chars(match: re.Match[str]) -> str:
    return "".join(chr(_REPLACEMENT_BASE + byte) for byte in match[0].encode("utf-8", "surrogateescape"))


def encode_search_text_for_duckdb(text: str) -> str:
    """Convert a user's search text to the encoding of stored texts, in which invalid bytes are private-use characters."""
    return to_duckdb_text(text.encode("utf-8", "surrogateescape")).decode()


def from_duckdb_text(text: str) -> bytes:
    """Convert a text from DuckDB back to the log's original bytes."""
    if text.isascii():
        return text.encode()
    return _REPLACEMENTS.sub(_restore_original_bytes, text).encode("utf-8", "surrogateescape")


def _restore_original_bytes(match: re.Match[str]) -> str:
    return bytes(ord(char) - _REPLACEMENT_BASE for char in match[0]).decode("utf-8", "surrogateescape")


def extract_index_words(lines: bytes) -> set[bytes]:
    """Return the words for a segment's index: lowercase runs of ASCII letters, after digits are removed.

    `Bob7x at 10` gives `bobx` and `at`.

    If a line contains a search text, each word of that text is a substring of a word of the line. Removing digits first
    is faster, because most lines then become duplicates and need no splitting.
    """
    different = set(BytesIO(lines.translate(None, _DIGITS)))
    return set(b" ".join(different).translate(_LETTERS).split())


def extract_ipv4_index_words(lines: bytes) -> set[bytes]:
    """Return the IPv4 addresses in the lines for the word index, each without its first octet.

    The first octet is omitted because a regular expression that starts with a literal dot is far faster.
    """
    return set(_ADDRESS_END.findall(lines))
