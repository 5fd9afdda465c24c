"""Declares an option once: its name, type, range, default and description. Pure.

    port: int = option(1515, PORT, "The port for enrollment.")

The field is the declaration. `read_options` reads it, and `config.catalog` gives it to the comments of a new
`ossec.conf` and to docs/configuration.md. A name such as `agents/allow` is an element inside of another one, and
`label@key` is an attribute. Checks across options are functions in `config.sections`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import Field, dataclass, field, fields, replace
from typing import Any, ClassVar, TypeVar

from garrison.config.sections import checks
from garrison.config.sections.reading import Section

T = TypeVar("T")
Model = TypeVar("Model", bound="Options")


def _plain(value: Any) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    return ",".join(sorted(value)) if isinstance(value, tuple | frozenset) else str(value)


def _with_unit(value: int, units: dict[str, int]) -> str:
    unit = next((unit for unit, size in units.items() if value and value % size == 0), "")
    return f"{value // units.get(unit, 1)}{unit}"


def show_duration(seconds: int) -> str:
    """Return seconds as a file has them, such as `15m`."""
    return _with_unit(seconds, {"d": 86400, "h": 3600, "m": 60, "s": 1})


def show_size(size_bytes: int) -> str:
    """Return bytes as a file has them, such as `10M`."""
    return _with_unit(size_bytes, {"G": 1 << 30, "M": 1 << 20, "K": 1 << 10})


@dataclass(frozen=True, slots=True)
class ValueType:
    """The valid values of an option.

    `read` takes the section, the option's name and its value so far. Without `read`, the section's own function reads
    the option, because it depends on others.
    """

    values: str
    read: Callable[[Section, str, Any], Any] | None = None
    show: Callable[[Any], str] = _plain
    bounds: tuple[int, int] | None = None


@dataclass(frozen=True, slots=True)
class Option:
    """One option. `default` is a text for people; an empty one means that the option is not set."""

    name: str
    type: ValueType
    about: str
    default: str = ""
    is_ours: bool = False
    """True for an option that 4.14 does not have."""
    former_name: str = ""
    """An older name that still works."""


class Options:
    """The base of a frozen dataclass whose fields declare options."""

    __slots__ = ()
    __dataclass_fields__: ClassVar[dict[str, Field[Any]]]

    OTHER_OPTIONS: ClassVar[tuple[Option, ...]] = ()
    """The options of the same section that have no field of their own."""


def option(
    default: T,
    value_type: ValueType,
    about: str,
    *,
    name: str = "",
    shown: str = "",
    former_name: str = "",
    is_ours: bool = False,
    is_secret: bool = False,
) -> T:
    """Return a field that declares an option.

    `name` defaults to the field's name without `_s` at its end. `shown` describes a default that is no plain value.
    """
    shown = shown or ("" if default in (None, "", ()) else f"`{value_type.show(default)}`")
    declared = Option(name, value_type, about, shown, is_ours, former_name)
    return field(default=default, repr=not is_secret, metadata={"option": declared})


def declared_fields(model: type[Options]) -> Iterator[tuple[str, Option]]:
    """Yield the name and the option of each field that declares one."""
    for member in fields(model):
        if declared := member.metadata.get("option"):
            yield member.name, replace(declared, name=declared.name or member.name.removesuffix("_s"))


def options_of(model: type[Options]) -> list[Option]:
    """Return all options that `model` declares."""
    return [*(declared for _, declared in declared_fields(model)), *model.OTHER_OPTIONS]


def read_options(section: Section, before: Model, inside: str = "") -> Model:
    """Return `before` with the values that `section` sets; errors go to the section's diagnostics.

    `inside` names the inner element that `section` is, such as `agents` for the option `agents/allow`.
    """
    changes = {}
    for member, declared in declared_fields(type(before)):
        parent, _, name = declared.name.rpartition("/")
        if parent == inside and (read := declared.type.read):
            value = getattr(before, member)
            if declared.former_name:
                section.warn_deprecated(declared.former_name, f"<{name}>")
                value = read(section, declared.former_name, value)
            changes[member] = read(section, name, value)
    if not inside:
        section.warn_unused(*(other.name for other in before.OTHER_OPTIONS if other.type is NO_EFFECT))
        section.ignore(*(other.name for other in before.OTHER_OPTIONS if other.type is IGNORED))
    return replace(before, **changes)


def read_sections(sections: list[Section], before: Model) -> Model:
    """Return `before` with the values of all sections, later ones over earlier ones, and report unknown options."""
    for section in sections:
        before = read_options(section, before)
        section.finish()
    return before


def number(minimum: int, maximum: int) -> ValueType:
    """Return the type of whole numbers in a range."""
    return ValueType(
        f"{minimum} to {maximum}",
        lambda section, name, before: section.number(name, before, minimum, maximum),
        bounds=(minimum, maximum),
    )


def duration(min_s: int = 0) -> ValueType:
    """Return the type of times such as `10m`, which are read as seconds."""
    return ValueType(
        f"time, at least {show_duration(min_s)}" if min_s else "time",
        lambda section, name, before: section.interval(name, before, min_s),
        show_duration,
    )


def choice(*words: str) -> ValueType:
    """Return the type of one word out of `words`."""
    return ValueType(
        ", ".join(f"`{word}`" for word in words),
        lambda section, name, before: section.choice(name, before, words),
    )


def checked(is_valid: Callable[[str], object], values: str) -> ValueType:
    """Return the type of texts that pass `is_valid`; `values` describes them in errors too."""
    return ValueType(
        values,
        lambda section, name, before: section.text(
            name, before, lambda text: None if is_valid(text) else values
        ),
    )


def matching(pattern: str, values: str) -> ValueType:
    """Return the type of texts that match a regular expression as a whole."""
    return checked(lambda text: re.fullmatch(pattern, text), values)


def limited(inner: ValueType, is_valid: Callable[[int], bool], values: str) -> ValueType:
    """Return `inner` with a further condition; `values` describes the valid values in errors too."""

    def read(section: Section, name: str, before: int) -> int:
        value = read_value(inner, section, name, before)
        if (element := section.last(name)) is None or is_valid(value):
            return value
        section.wrong(element, values)
        return before

    return replace(inner, values=values, read=read)


def zero_keeps(inner: ValueType) -> ValueType:
    """Return `inner` for an option whose 0 means that it is not set."""
    return replace(
        inner,
        values=f"{inner.values}; 0 counts as not set",
        read=lambda section, name, before: read_value(inner, section, name, 0) or before,
    )


def falling_back(inner: ValueType) -> ValueType:
    """Return `inner` for an option whose invalid value is only a warning, as in stock managers."""

    def read(section: Section, name: str, before: Any) -> Any:
        with section.falling_back(name):
            return read_value(inner, section, name, before)

    return replace(inner, read=read)


def by_section(inner: ValueType) -> ValueType:
    """Return `inner` for an option that the section's own function reads."""
    return replace(inner, read=None)


def read_value(value_type: ValueType, section: Section, name: str, before: T) -> T:
    """Return the value of the element `name`; `before` if it is absent or invalid."""
    assert value_type.read is not None
    value: T = value_type.read(section, name, before)
    return value


def without_effect(value_type: ValueType, names: str) -> tuple[Option, ...]:
    """Return options of 4.x that are accepted and not used. `value_type` is NO_EFFECT or IGNORED."""
    return tuple(Option(name, value_type, value_type.values) for name in names.split())


NO_EFFECT = ValueType("Accepted with a warning, and without effect")
IGNORED = ValueType("Accepted without effect")

FLAG = ValueType("`yes`, `no`", lambda section, name, before: section.flag(name, before))
TEXT = ValueType("text", lambda section, name, before: section.text(name, before))
PATH = replace(TEXT, values="path")
TEXTS = ValueType("text, repeatable", lambda section, name, before: (*before, *section.texts(name)))
SIZE = ValueType("size", lambda section, name, before: section.size(name, before), show_size)
WORDS = ValueType(
    "words with commas",
    lambda section, name, before: (
        tuple(word.strip() for word in text.split(",")) if (text := section.text(name, "")) else before
    ),
)
TIME = duration()
PORT = number(1, 65535)
ADDRESS = checked(checks.is_address, "an IPv4 or IPv6 address")
HOST = checked(checks.is_host, "an address or a host name")
NETWORK = checked(checks.is_network, "an address, or a network such as 10.0.0.0/8")
FILE_NAME = checked(checks.is_file_name, "up to 100 letters, digits, '.', '_' or '-', without a folder")
OWN_FLAG = by_section(FLAG)
OWN_TEXT = by_section(TEXT)
