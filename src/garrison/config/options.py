"""Declares each configuration option in one place, as a dataclass field with its name, type, range, default and
description. Pure.

    port: int = option(1515, PORT, "The port for enrollment.")

`read_options` parses the declared options. `config.catalog` uses the same declarations to generate
docs/configuration.md and the comments of a new `ossec.conf`. A name such as `agents/allow` is a nested element, and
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


def _format_option_value(value: Any) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    return ",".join(sorted(value)) if isinstance(value, tuple | frozenset) else str(value)


def _format_with_unit(value: int, units: dict[str, int]) -> str:
    unit = next((unit for unit, size in units.items() if value and value % size == 0), "")
    return f"{value // units.get(unit, 1)}{unit}"


def format_duration(seconds: int) -> str:
    """Format seconds in the notation of `ossec.conf`, such as `15m`."""
    return _format_with_unit(seconds, {"d": 86400, "h": 3600, "m": 60, "s": 1})


def format_size(size_bytes: int) -> str:
    """Format a number of bytes in the notation of `ossec.conf`, such as `10M`."""
    return _format_with_unit(size_bytes, {"G": 1 << 30, "M": 1 << 20, "K": 1 << 10})


@dataclass(frozen=True, slots=True)
class ValueType:
    """The type of an option: a description of its valid values, and the functions that read and format them.

    `read` takes the section, the option's name and its current value, and returns the new value. `read` is None for an
    option that depends on other options; the section's parser then reads that option itself.
    """

    values: str
    read: Callable[[Section, str, Any], Any] | None = None
    show: Callable[[Any], str] = _format_option_value
    bounds: tuple[int, int] | None = None


@dataclass(frozen=True, slots=True)
class Option:
    """The declaration of one configuration option.

    `default` describes the default value in the documentation. It is empty if the option is unset by default.
    """

    name: str
    type: ValueType
    about: str
    default: str = ""
    is_ours: bool = False
    """True for an option that only Garrison has, and Wazuh 4.14 does not."""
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
    description: str,
    *,
    name: str = "",
    shown: str = "",
    former_name: str = "",
    is_ours: bool = False,
    is_secret: bool = False,
) -> T:
    """Return a dataclass field that declares a configuration option.

    `name` is the option's name in the file; it defaults to the field's name without a trailing `_s`. `shown` replaces
    the default value in the documentation, for example with "required". `is_ours` marks an option that Wazuh lacks, and
    `is_secret` hides the value from `repr`.
    """
    shown = shown or ("" if default in (None, "", ()) else f"`{value_type.show(default)}`")
    declared = Option(name, value_type, description, shown, is_ours, former_name)
    return field(default=default, repr=not is_secret, metadata={"option": declared})


def iter_option_fields(model: type[Options]) -> Iterator[tuple[str, Option]]:
    """Yield the field name and the `Option` of each dataclass field of `model` that declares an option."""
    for member in fields(model):
        if declared := member.metadata.get("option"):
            yield member.name, replace(declared, name=declared.name or member.name.removesuffix("_s"))


def list_options(model: type[Options]) -> list[Option]:
    """Return all options that `model` declares."""
    return [*(declared for _, declared in iter_option_fields(model)), *model.OTHER_OPTIONS]


def read_options(section: Section, base: Model, parent_name: str = "") -> Model:
    """Parse the declared options from an XML section, and return a copy of the dataclass `base` with these values.

    Errors are added to the section's diagnostics.

    If `section` is a nested element, `parent_name` is its name. For example, `agents` reads options such as
    `agents/allow`.
    """
    changes = {}
    for member, declared in iter_option_fields(type(base)):
        parent, _, name = declared.name.rpartition("/")
        if parent == parent_name and (read := declared.type.read):
            value = getattr(base, member)
            if declared.former_name:
                section.warn_deprecated(declared.former_name, f"<{name}>")
                value = read(section, declared.former_name, value)
            changes[member] = read(section, name, value)
    if not parent_name:
        section.warn_options_have_no_effect(
            *(other.name for other in base.OTHER_OPTIONS if other.type is NO_EFFECT)
        )
        section.ignore_options(*(other.name for other in base.OTHER_OPTIONS if other.type is IGNORED))
    return replace(base, **changes)


def read_sections(sections: list[Section], base: Model, *, is_lenient: bool = False) -> Model:
    """Parse the options of several XML sections in order, and return a copy of the dataclass `base` with these values.

    Later sections override earlier ones, and unknown options are errors. With `is_lenient` they are warnings, for the
    sections in which a stock manager accepts any element.
    """
    for section in sections:
        base = read_options(section, base)
        if is_lenient:
            section.warn_about_unknown_options()
        else:
            section.report_unknown_options()
    return base


def integer_type(minimum: int, maximum: int) -> ValueType:
    """Return the option type for whole numbers from `minimum` to `maximum`."""
    return ValueType(
        f"{minimum} to {maximum}",
        lambda section, name, before: section.read_int(name, before, minimum, maximum),
        bounds=(minimum, maximum),
    )


def duration_type(min_s: int = 0) -> ValueType:
    """Return the option type for durations such as `10m`, which are read as seconds."""
    return ValueType(
        f"time, at least {format_duration(min_s)}" if min_s else "time",
        lambda section, name, before: section.read_duration(name, before, min_s),
        format_duration,
    )


def choice_type(*keywords: str) -> ValueType:
    """Return the option type that accepts exactly one of `keywords`."""
    return ValueType(
        ", ".join(f"`{keyword}`" for keyword in keywords),
        lambda section, name, before: section.read_choice(name, before, keywords),
    )


def validated_text_type(is_valid: Callable[[str], object], expected: str) -> ValueType:
    """Return the option type for texts that pass `is_valid`.

    `expected` describes the valid values in the documentation and in errors.
    """
    return ValueType(
        expected,
        lambda section, name, before: section.read_text(
            name, before, lambda text: None if is_valid(text) else expected
        ),
    )


def regex_text_type(pattern: str, expected: str) -> ValueType:
    """Return the option type for texts that fully match a regular expression."""
    return validated_text_type(lambda text: re.fullmatch(pattern, text), expected)


def with_constraint(base_type: ValueType, is_valid: Callable[[int], bool], expected: str) -> ValueType:
    """Return `base_type` restricted to values that pass `is_valid`.

    `expected` describes the valid values in the documentation and in errors.
    """

    def read(section: Section, name: str, current: int) -> int:
        value = read_option_value(base_type, section, name, current)
        if (element := section.find_last_option(name)) is None or is_valid(value):
            return value
        section.report_invalid_value(element, expected)
        return current

    return replace(base_type, values=expected, read=read)


def with_zero_as_unset(base_type: ValueType) -> ValueType:
    """Return a variant of `base_type` in which the value 0 means that the option is not set."""
    return replace(
        base_type,
        values=f"{base_type.values}; 0 counts as not set",
        read=lambda section, name, current: read_option_value(base_type, section, name, 0) or current,
    )


def with_fallback_if_invalid(base_type: ValueType) -> ValueType:
    """Return a variant of `base_type` in which an invalid value only causes a warning and is ignored, as in stock
    managers.
    """

    def read(section: Section, name: str, current: Any) -> Any:
        with section.downgrade_errors_to_warning(name):
            return read_option_value(base_type, section, name, current)

    return replace(base_type, read=read)


def without_automatic_parsing(base_type: ValueType) -> ValueType:
    """Return a variant of `base_type` that `read_options` skips, because the section's parser reads the option itself."""
    return replace(base_type, read=None)


def read_option_value(value_type: ValueType, section: Section, name: str, default: T) -> T:
    """Return the value of the element `name`, or `default` if the element is absent or invalid."""
    assert value_type.read is not None
    value: T = value_type.read(section, name, default)
    return value


def declare_unused_options(value_type: ValueType, names: str) -> tuple[Option, ...]:
    """Declare Wazuh 4.x options that Garrison accepts but does not use.

    `names` is space-separated, and `value_type` is NO_EFFECT or IGNORED.
    """
    return tuple(Option(name, value_type, value_type.values) for name in names.split())


NO_EFFECT = ValueType("Accepted with a warning, and without effect")
IGNORED = ValueType("Accepted without effect")

FLAG = ValueType("`yes`, `no`", lambda section, name, before: section.read_bool(name, before))
TEXT = ValueType("text", lambda section, name, before: section.read_text(name, before))
PATH = replace(TEXT, values="path")
TEXTS = ValueType("text, repeatable", lambda section, name, before: (*before, *section.read_texts(name)))
SIZE = ValueType("size", lambda section, name, before: section.read_size(name, before), format_size)
WORDS = ValueType(
    "words with commas",
    lambda section, name, before: (
        tuple(word.strip() for word in text.split(",")) if (text := section.read_text(name, "")) else before
    ),
)
TIME = duration_type()
PORT = integer_type(1, 65535)
ADDRESS = validated_text_type(checks.is_ip_address, "an IPv4 or IPv6 address")
HOST = validated_text_type(checks.is_ip_or_host_name, "an address or a host name")
NETWORK = validated_text_type(checks.is_ip_or_network, "an address, or a network such as 10.0.0.0/8")
FILE_NAME = validated_text_type(
    checks.is_safe_file_name, "up to 100 letters, digits, '.', '_' or '-', without a folder"
)
OWN_FLAG = without_automatic_parsing(FLAG)
OWN_TEXT = without_automatic_parsing(TEXT)
