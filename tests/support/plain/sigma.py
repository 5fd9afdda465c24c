"""A simple and slow evaluation of Sigma detections, written from the public specification alone."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

Event = Mapping[str, str]


@dataclass(frozen=True)
class Item:
    """One item, `field|modifier|all: values`; field None stands for keywords."""

    field: str | None
    modifier: str
    values: tuple[str | None, ...]
    is_all: bool = False

    def holds(self, event: Event, log: str) -> bool:
        quantity = all if self.is_all else any
        return quantity(self._one(value, event, log) for value in self.values)

    def _one(self, value: str | None, event: Event, log: str) -> bool:
        if self.field is None:
            assert value is not None
            return glob(f"*{value}*", log, cased=False)
        present = event.get(self.field)
        if value is None or value == "":
            return not present
        if present is None:
            return False
        if self.modifier == "re":
            return re.search(value, present) is not None
        pattern = {"contains": f"*{value}*", "startswith": f"{value}*", "endswith": f"*{value}"}.get(
            self.modifier, value
        )
        return glob(pattern, present, cased=self.modifier == "cased")

    def yaml(self) -> tuple[str, object]:
        words = [self.field or ""]
        if self.modifier:
            words.append(self.modifier)
        if self.is_all:
            words.append("all")
        return "|".join(words), list(self.values)


def glob(pattern: str, text: str, *, cased: bool) -> bool:
    """Match the whole text: `*` is any run, `?` one character."""
    if not cased:
        pattern, text = pattern.lower(), text.lower()
    if not pattern:
        return not text
    head, rest = pattern[0], pattern[1:]
    if head == "*":
        return any(glob(rest, text[place:], cased=True) for place in range(len(text) + 1))
    return bool(text) and (head == "?" or head == text[0]) and glob(rest, text[1:], cased=True)


@dataclass(frozen=True)
class Condition:
    """`and`, `or` and `not` over names of selections; a name is a leaf."""

    kind: str
    parts: tuple[Condition, ...] = ()
    name: str = ""

    def holds(self, selections: Mapping[str, tuple[Item, ...]], event: Event, log: str) -> bool:
        if self.kind == "name":
            return all(item.holds(event, log) for item in selections[self.name])
        if self.kind == "not":
            return not self.parts[0].holds(selections, event, log)
        quantity = all if self.kind == "and" else any
        return quantity(part.holds(selections, event, log) for part in self.parts)

    def text(self) -> str:
        if self.kind == "name":
            return self.name
        if self.kind == "not":
            return f"not ({self.parts[0].text()})"
        return "(" + f" {self.kind} ".join(part.text() for part in self.parts) + ")"
