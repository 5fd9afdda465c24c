"""Nests values by their dotted names, as the core does for an alert's `data`. Pure."""

from __future__ import annotations

import string
from typing import Any

_TO_LOWER = str.maketrans(string.ascii_uppercase, string.ascii_lowercase)


class NestedFields:
    """Builds a nested dictionary from dotted field names.

    A name is ignored if it already exists, or if one of its parents holds a plain value.

    Names are compared without the case of ASCII letters. `members` is the whole object.
    """

    def __init__(self, members: dict[str, Any] | None = None) -> None:
        self.members: dict[str, Any] = members if members is not None else {}
        self._taken: dict[tuple[int, str], dict[str, Any] | None] = {
            (id(self.members), name): None for name in self.members
        }
        """Maps an object's identity and a name in lower case to the object below, or to None for a plain value."""

    def add(self, name: str, value: Any) -> None:
        """Insert `value` at the dotted `name`, creating the parent objects."""
        *parents, last = zip(name.split("."), name.translate(_TO_LOWER).split("."), strict=True)
        into = self.members
        for part, lowered in parents:
            if (key := (id(into), lowered)) not in self._taken:
                self._taken[key] = into[part] = {}
            if (below := self._taken[key]) is None:
                return
            into = below
        if (key := (id(into), last[1])) not in self._taken:
            self._taken[key], into[last[0]] = None, value
