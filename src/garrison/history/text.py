"""Converts stored texts back to their bytes (see `alerts.stored_text`), and lists the words and ids of a text. Pure.

A search looks for these words and ids in the indexes that the core writes (`native/src/history/index.rs`).
"""

from __future__ import annotations

import re
import string
import zlib

from garrison.alerts.stored_text import REPLACEMENT_BASE, REPLACEMENTS, to_duckdb_text

HAS_ADDRESSES = b"#addresses"
"""A word which says that an index of alerts has the addresses of their columns. A search trusts no other index."""

_ADDRESS_END = re.compile(rb"\.[0-9]+\.[0-9]+\.[0-9]+")
_UUID_END = re.compile(rb"-(?=(%b{4}-%b{4}-%b{4}-%b{12}))" % ((b"[0-9a-fA-F]",) * 4))
_DIGITS = string.digits.encode()
_LETTERS = bytes(byte | 0x20 if chr(byte) in string.ascii_letters else 0x20 for byte in range(256))


def encode_search_text_for_duckdb(text: str) -> str:
    """Convert a user's search text to the encoding of stored texts, in which invalid bytes are private-use characters."""
    return to_duckdb_text(text.encode("utf-8", "surrogateescape")).decode()


def from_duckdb_text(text: str) -> bytes:
    """Convert a text from DuckDB back to the log's original bytes."""
    if text.isascii():
        return text.encode()
    return REPLACEMENTS.sub(_restore_original_bytes, text).encode("utf-8", "surrogateescape")


def _restore_original_bytes(match: re.Match[str]) -> str:
    return bytes(ord(char) - REPLACEMENT_BASE for char in match[0]).decode("utf-8", "surrogateescape")


def extract_index_words(lines: bytes) -> set[bytes]:
    """Return the words for a segment's index: lowercase runs of ASCII letters, after digits are removed.

    `Bob7x at 10` gives `bobx` and `at`.

    If a line contains a search text, each word of that text is a substring of a word of the line.
    """
    return set(lines.translate(_LETTERS, _DIGITS).split())


def extract_uuid_keys(text: bytes) -> set[bytes]:
    """Return a key of four bytes for each UUID in the text, whatever its letter case and its neighbors are.

    A key is the CRC-32 of the groups after the first dash. Overlapping UUIDs all count, so a text has all keys of each
    of its substrings.
    """
    return {zlib.crc32(end.lower()).to_bytes(4) for end in set(_UUID_END.findall(text))}


def extract_ipv4_index_words(lines: bytes) -> set[bytes]:
    """Return the IPv4 addresses in the lines for the word index, each without its first octet.

    The first octet is omitted because a regular expression that starts with a literal dot is far faster.
    """
    return set(_ADDRESS_END.findall(lines))
