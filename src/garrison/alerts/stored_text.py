"""Converts texts to their form in the history's Parquet files, which hold only UTF-8. Pure.

A log can contain any bytes, and its record keeps them. Invalid bytes 80 to FF become the private characters U+10FF80 to
U+10FFFF, and `history.text` converts them back. If a log contains such a character itself, its four bytes are converted
in the same way.
"""

from __future__ import annotations

import re

REPLACEMENT_BASE = 0x10FF00
REPLACEMENTS = re.compile("[\U0010ff80-\U0010ffff]+")


def encode_log_text(text: str) -> bytes:
    """Return the bytes of a text that was decoded with `surrogateescape`."""
    return text.encode("utf-8", "surrogateescape")


def to_duckdb_text(text: bytes) -> bytes:
    """Convert a text to valid UTF-8 for DuckDB, by reversibly replacing invalid bytes with private-use characters."""
    try:
        if b"\xf4" not in text and (text.isascii() or text.decode()):
            return text
    except UnicodeDecodeError:
        pass
    decoded = text.decode("utf-8", "surrogateescape")
    if b"\xf4" in text:
        decoded = REPLACEMENTS.sub(
            lambda match: match[0].encode().decode("ascii", "surrogateescape"), decoded
        )
    # The surrogates U+DC80 to U+DCFF and their replacements end with the same byte.
    encoded = decoded.encode("utf-8", "surrogatepass")
    return encoded.replace(b"\xed\xb2", b"\xf4\x8f\xbe").replace(b"\xed\xb3", b"\xf4\x8f\xbf")
