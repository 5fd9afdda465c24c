"""Reads logs in another encoding than UTF-8 for display. Stored data does not change. Pure.

The API returns a byte that is not UTF-8 as half of a surrogate pair (0xD6 as U+DCD6), so that the original bytes can be
restored. See docs/console.md, "Languages".
"""

from __future__ import annotations

import re
from typing import Any

GB18030 = "gb18030"
ENCODINGS = (GB18030,)
REPLACEMENT_CHAR = "\ufffd"
"""Shown in place of bytes that are not valid UTF-8, until the user chooses an encoding."""

_FOREIGN = re.compile("[\ud800-\udfff]")


def decode_for_display(value: Any, encoding: str) -> Any:
    """Return a JSON value in which each string that holds non-UTF-8 bytes is decoded again with `encoding`."""
    if isinstance(value, str):
        return redecode_text(value, encoding) if _FOREIGN.search(value) else value
    if isinstance(value, list):
        return [decode_for_display(child, encoding) for child in value]
    if isinstance(value, dict):
        return {
            decode_for_display(name, encoding): decode_for_display(child, encoding)
            for name, child in value.items()
        }
    return value


def redecode_text(text: str, encoding: str) -> str:
    """Recover the original bytes of a surrogate-escaped string, and decode them with `encoding`."""
    try:
        return text.encode("utf-8", "surrogateescape").decode(encoding, "replace")
    except UnicodeEncodeError:  # halves of pairs that stand for no byte
        return _FOREIGN.sub(REPLACEMENT_CHAR, text)
