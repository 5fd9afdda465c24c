"""Conflicts between the `agent.conf` files of an agent's groups. The last group wins. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from xml.parsers import expat

MAX_DEPTH = 40
"""Real files nest a few levels, so half would do."""

ADDING = frozenset(
    "agent_config localfile wodle directories ignore nodiff registry_ignore windows_registry registry_limit label policy "
    "command query only-future-events".split()
)
"""Elements that add up instead of replacing each other."""

Way = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class OptionConflict:
    """An option with different values in several groups. The last of `groups` wins."""

    option: str
    groups: tuple[str, ...]


def find_conflicts(texts: Mapping[str, str]) -> list[OptionConflict]:
    """Return options with several values. `texts` are `agent.conf` files by group, in order; invalid XML is skipped."""
    values_by_option: dict[Way, dict[str, str]] = {}
    for group, text in texts.items():
        for way, value in _parse_options(text):
            values_by_option.setdefault(way, {})[group] = value
    return [
        OptionConflict("/".join(way), tuple(values))
        for way, values in values_by_option.items()
        if len(set(values.values())) > 1
    ]


def _parse_options(text: str) -> Iterable[tuple[Way, str]]:
    """Return every option with its value. Conditions of a block are a part of the option's name."""
    way: list[str] = []
    words: list[str] = []
    options: dict[Way, str] = {}
    has_inner = False

    def begin(name: str, attributes: dict[str, str]) -> None:
        nonlocal has_inner
        if len(way) >= MAX_DEPTH:
            raise RecursionError
        conditions = "".join(f"[{key}={value}]" for key, value in sorted(attributes.items()))
        way.append(name + conditions)
        words.clear()
        has_inner = False

    def end(name: str) -> None:
        nonlocal has_inner
        if not has_inner and not any(segment.partition("[")[0] in ADDING for segment in way[2:]):
            options[_to_display_path(way)] = "".join(words).strip()
        way.pop()
        has_inner = True

    parser = expat.ParserCreate()
    parser.StartElementHandler, parser.EndElementHandler = begin, end
    parser.CharacterDataHandler = words.append
    try:
        # The file has several roots. Inside of an element no document type, and so no entity, can be declared.
        parser.Parse(f"<all>{text}</all>", True)
    except (expat.ExpatError, RecursionError):
        return ()
    return options.items()


def _to_display_path(way: list[str]) -> Way:
    """Return the path without the added root, and without a block that has no condition."""
    block = way[1].removeprefix("agent_config") if len(way) > 1 else ""
    return (*((block,) if block else ()), *way[2:])
