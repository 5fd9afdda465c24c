"""Conflicts between the `agent.conf` files of an agent's groups. The last group wins. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from xml.parsers import expat

MAX_DEPTH = 40
"""The maximum XML nesting depth. Real files nest only a few levels."""

CUMULATIVE_ELEMENTS = frozenset(
    "agent_config localfile wodle directories ignore nodiff registry_ignore windows_registry registry_limit label policy "
    "command query only-future-events".split()
)
"""Elements whose values from several groups accumulate instead of overriding each other."""

Way = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class OptionConflict:
    """An option with different values in several groups. The last of `groups` wins."""

    option: str
    groups: tuple[str, ...]


def find_conflicting_group_options(agent_conf_by_group: Mapping[str, str]) -> list[OptionConflict]:
    """Return the options that an agent's groups set to different values.

    `agent_conf_by_group` maps each group, in order, to its `agent.conf`; invalid XML is skipped.
    """
    values_by_option: dict[Way, dict[str, str]] = {}
    for group, text in agent_conf_by_group.items():
        for option_path, value in _parse_agent_conf_options(text):
            values_by_option.setdefault(option_path, {})[group] = value
    return [
        OptionConflict("/".join(option_path), tuple(values))
        for option_path, values in values_by_option.items()
        if len(set(values.values())) > 1
    ]


def _parse_agent_conf_options(text: str) -> Iterable[tuple[Way, str]]:
    """Return the path and value of each option in an `agent.conf`.

    Attributes, such as a block's conditions, are part of the path.
    """
    path: list[str] = []
    text_chunks: list[str] = []
    options: dict[Way, str] = {}
    has_children = False

    def push_element_onto_path(name: str, attributes: dict[str, str]) -> None:
        nonlocal has_children
        if len(path) >= MAX_DEPTH:
            raise RecursionError
        conditions = "".join(f"[{key}={value}]" for key, value in sorted(attributes.items()))
        path.append(name + conditions)
        text_chunks.clear()
        has_children = False

    def record_option_and_pop_element(name: str) -> None:
        nonlocal has_children
        if not has_children and not any(
            segment.partition("[")[0] in CUMULATIVE_ELEMENTS for segment in path[2:]
        ):
            options[_strip_wrapper_elements(path)] = "".join(text_chunks).strip()
        path.pop()
        has_children = True

    parser = expat.ParserCreate()
    parser.StartElementHandler, parser.EndElementHandler = (
        push_element_onto_path,
        record_option_and_pop_element,
    )
    parser.CharacterDataHandler = text_chunks.append
    try:
        # The file has several roots. Inside of an element no document type, and so no entity, can be declared.
        # Agents read `&` and `]]>` as plain text.
        parser.Parse(f"<all>{text}</all>".replace("&", "&amp;").replace("]]>", "]]&gt;"), True)
    except (expat.ExpatError, RecursionError):
        return ()
    return options.items()


def _strip_wrapper_elements(option_path: list[str]) -> Way:
    """Shorten the XML path of an option for display.

    Drop the synthetic root element, and drop `<agent_config>` unless that block has conditions.
    """
    block = option_path[1].removeprefix("agent_config") if len(option_path) > 1 else ""
    return (*((block,) if block else ()), *option_path[2:])
