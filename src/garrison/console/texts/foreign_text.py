"""Reads logs in another encoding than UTF-8 for display. Stored data does not change. Pure.

The API returns a byte that is not UTF-8 as half of a surrogate pair (0xD6 as U+DCD6), so that the original bytes can be
restored. See docs/console.md, "Languages".
"""

from __future__ import annotations

import re
from typing import Any

GB18030 = "gb18030"
ENCODINGS = (GB18030,)
LOST = "\ufffd"
"""Replaces such bytes on pages until the user chooses an encoding."""

_FOREIGN = re.compile("[\ud800-\udfff]")


def decode_for_display(value: Any, encoding: str) -> Any:
    """Return the values of an answer. Texts with such bytes are decoded in the encoding."""
    if isinstance(value, str):
        return text_read_as(value, encoding) if _FOREIGN.search(value) else value
    if isinstance(value, list):
        return [decode_for_display(child, encoding) for child in value]
    if isinstance(value, dict):
        return {
            decode_for_display(name, encoding): decode_for_display(child, encoding)
            for name, child in value.items()
        }
    return value


def text_read_as(text: str, encoding: str) -> str:
    """Return the text decoded from its bytes in the encoding."""
    try:
        return text.encode("utf-8", "surrogateescape").decode(encoding, "replace")
    except UnicodeEncodeError:  # halves of pairs that stand for no byte
        return _FOREIGN.sub(LOST, text)
