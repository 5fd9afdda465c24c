"""Represents a parsed JSON object that may have duplicate keys. Pure.

It has its own module, because a compiled class cannot derive from `list` (docs/decisions/019-compiled-form.md).
"""

from __future__ import annotations

from typing import Any


class Members(list[tuple[str, Any]]):
    """The (key, value) pairs of a JSON object in their original order, including duplicate keys.

    On the root object, `replaced` is the number of invalid characters that the parser replaced in the whole text.
    """

    replaced = 0
