"""Reads the options of one section and collects all of its errors and warnings. Pure.

    etc/ossec.conf:12: error: invalid value for element 'port': '99999'; expected a whole number from 1 to 65535

Each message names what was found, then what would be right. An element without text counts as absent. Unknown elements,
and elements inside of an option, are errors. Text between the options, attributes without effect and repeated options are
warnings.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import TypeVar

from garrison.config.settings import redact_text
from garrison.config.xml import XmlElement
from garrison.core.errors import Diagnostic
from garrison.core.log import printable
from garrison.core.times import parse_duration

T = TypeVar("T")

MAX_RULE_LEVEL = 16

_INTERVAL = re.compile(r"[0-9]{1,9}[smhdw]?")
"""Matches a duration such as `10m`. Options accept whole numbers only, as in Wazuh 4.x."""
_SIZE = re.compile(r"([0-9]{1,12})([KMGkmg]?)[Bb]?")
_BYTES = {"": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30}
_SHOWN_CHARS = 60
_MAX_DIAGNOSTICS = 500
"""The maximum number of errors, and separately of warnings, that are collected for one file."""


def parse_whole_number(text: str) -> int | None:
    """Parse a non-negative integer of at most 18 ASCII digits. Return None for any other text."""
    return int(text) if text.isascii() and text.isdigit() and len(text) <= 18 else None


def find_new_tolerated_errors(
    warnings: Iterable[Diagnostic], active_warnings: Iterable[Diagnostic] = ()
) -> list[Diagnostic]:
    """Return the tolerated errors among `warnings`, converted back to errors.

    A tolerated error is a configuration mistake that only causes a warning, for backward compatibility.

    Mistakes that the running configuration already has (`active_warnings`) are left out.
    """
    existing = {(diagnostic.found, diagnostic.expected) for diagnostic in active_warnings}
    return [
        replace(diagnostic, is_warning=False)
        for diagnostic in warnings
        if diagnostic.needs_repair and (diagnostic.found, diagnostic.expected) not in existing
    ]


class Diagnostics:
    """Collects the errors and warnings of one configuration file, at most _MAX_DIAGNOSTICS of each."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.all: list[Diagnostic] = []
        self.not_honored: list[str] = []
        """The options whose values stock managers accept but Garrison does not apply. The node's status lists them."""
        self._counts = {True: 0, False: 0}

    def add(
        self, line: int, problem: str, expected: str, *, is_warning: bool = False, needs_repair: bool = False
    ) -> None:
        """Record an error, or a warning if `is_warning`.

        After _MAX_DIAGNOSTICS messages of one kind, further messages are dropped, and the last recorded message says so.
        """
        self._counts[is_warning] += 1
        if self._counts[is_warning] > _MAX_DIAGNOSTICS:
            return
        if self._counts[is_warning] == _MAX_DIAGNOSTICS:
            problem, expected = "there are more messages of this kind", "correct the others first"
        self.all.append(
            Diagnostic(
                path=self.path,
                line=line,
                found=problem,
                expected=expected,
                is_warning=is_warning,
                needs_repair=needs_repair,
            )
        )

    def add_tolerated_error(self, line: int, problem: str, expected: str) -> None:
        """Record a configuration error as a mere warning, so that the node still starts without the faulty part.

        When a new configuration is validated, `find_new_tolerated_errors` turns such a warning back into an error.
        """
        self.add(line, problem, expected, is_warning=True, needs_repair=True)

    def merge(self, other: Diagnostics) -> None:
        """Append the errors and warnings that were collected for another file."""
        self.all += other.all
        self.not_honored += other.not_honored

    def warn(self, line: int, problem: str, expected: str) -> None:
        """Record a warning about one line of the configuration file.

        `problem` says what was found, and `expected` says how to correct it.
        """
        self.add(line, problem, expected, is_warning=True)

    @property
    def error_count(self) -> int:
        """The number of configuration errors that were reported, including those that were dropped beyond
        _MAX_DIAGNOSTICS.
        """
        return self._counts[False]

    @property
    def errors(self) -> list[Diagnostic]:
        return [diagnostic for diagnostic in self.all if not diagnostic.is_warning]

    @property
    def warnings(self) -> tuple[Diagnostic, ...]:
        return tuple(diagnostic for diagnostic in self.all if diagnostic.is_warning)


class Section:
    """A reader for the options of one XML configuration section. If an option is repeated, the last value wins."""

    def __init__(self, element: XmlElement, diagnostics: Diagnostics) -> None:
        self.element = element
        self.diagnostics = diagnostics
        self._known_names: set[str] = set()
        self._single_valued_names: set[str] = set()
        self._text_only_names: set[str] = set()
        self._unused: set[str] = set()
        self._attributes: dict[str, tuple[str, ...]] = {}

    def find_last_option(self, name: str) -> XmlElement | None:
        """Return the last non-empty child element called `name`, or None."""
        self._known_names.add(name)
        self._single_valued_names.add(name)
        self._text_only_names.add(name)
        elements = [child for child in self.element.find_children(name) if child.text or child.children]
        return elements[-1] if elements else None

    def find_all(self, name: str) -> list[XmlElement]:
        """Return all non-empty child elements called `name`."""
        self._known_names.add(name)
        self._text_only_names.add(name)
        return [
            child
            for child in self.element.find_children(name)
            if child.text or child.children or child.attributes
        ]

    def list_subsections(self, name: str) -> list[Section]:
        """Return each child element called `name` as a `Section`."""
        self._known_names.add(name)
        return [Section(child, self.diagnostics) for child in self.element.find_children(name)]

    def find_subsection(self, name: str) -> Section | None:
        """Return the last child element called `name` as a `Section`, or None.

        `report_unknown_options` warns about earlier duplicates.
        """
        self._single_valued_names.add(name)
        sections = self.list_subsections(name)
        return sections[-1] if sections else None

    def allow_attributes(self, name: str, *attributes: str) -> None:
        """Accept these attributes on child elements called `name`, without a warning."""
        self._attributes[name] = attributes

    def has_option(self, name: str) -> bool:
        """Return True if the section has a child element called `name`, even an empty one."""
        self._known_names.add(name)
        return bool(self.element.find_children(name))

    def read_text(
        self, name: str, default: T, find_value_problem: Callable[[str], str | None] | None = None
    ) -> str | T:
        """Return the text of the option `name`, or `default` if it is absent or invalid.

        `find_value_problem` returns None for valid text, else a description of valid values.
        """
        element = self.find_last_option(name)
        if element is None:
            return default
        if find_value_problem is not None and (expected := find_value_problem(element.text)) is not None:
            self.report_invalid_value(element, expected)
            return default
        return element.text

    def read_texts(self, name: str) -> tuple[str, ...]:
        """Return the non-empty texts of all child elements called `name`."""
        return tuple(element.text for element in self.find_all(name) if element.text)

    def read_bool(self, name: str, default: bool) -> bool:
        """Return the option `name` as a bool (`yes` or `no` in the file), or `default` if it is absent or invalid."""
        element = self.find_last_option(name)
        if element is None:
            return default
        if element.text not in ("yes", "no"):
            self.report_invalid_value(element, "'yes' or 'no'")
            return default
        return element.text == "yes"

    def read_choice(self, name: str, default: T, allowed_values: Iterable[str]) -> str | T:
        """Return the text of the option `name`, which must be one of `allowed_values`.

        Return `default` if the option is absent. For any other text, record an error and return `default`.
        """
        element = self.find_last_option(name)
        choices = tuple(allowed_values)
        if element is None:
            return default
        if element.text not in choices:
            self.report_invalid_value(element, "one of " + ", ".join(choices))
            return default
        return element.text

    def read_int(self, name: str, default: T, minimum: int, maximum: int) -> int | T:
        """Return the option `name` as an integer from `minimum` to `maximum`, or `default` if it is absent or invalid."""
        element = self.find_last_option(name)
        if element is None:
            return default
        number = parse_whole_number(element.text)
        if number is None or not minimum <= number <= maximum:
            self.report_invalid_value(element, f"a whole number from {minimum} to {maximum}")
            return default
        return number

    def read_alert_level(self, name: str, default: int) -> int:
        """Return the option `name` as a minimum alert level.

        A level above 16, which stock files use to block all alerts, only causes a warning.
        """
        level, element = self.read_int(name, default, 0, 2**31 - 1), self.find_last_option(name)
        if level > MAX_RULE_LEVEL and element is not None:
            message = f"no alert reaches the level {level} of <{name}>"
            self.diagnostics.warn(element.line, message, f"the highest level of a rule is {MAX_RULE_LEVEL}")
        return level

    def read_duration(self, name: str, default: T, min_s: int = 0) -> int | T:
        """Return the option `name` in seconds, or `default` if it is absent or invalid.

        The number may end in `s`, `m`, `h`, `d` or `w`.
        """
        element = self.find_last_option(name)
        if element is None:
            return default
        if not _INTERVAL.fullmatch(element.text) or (seconds := int(parse_duration(element.text))) < min_s:
            minimum = f", at least {min_s} s" if min_s else ""
            self.report_invalid_value(element, f"a time such as 30, 30s, 10m, 1h, 2d or 1w{minimum}")
            return default
        return seconds

    def read_size(self, name: str, default: T) -> int | T:
        """Return the option `name` in bytes, or `default` if it is absent or invalid.

        The number may end in `K`, `M` or `G`.
        """
        element = self.find_last_option(name)
        if element is None:
            return default
        match = _SIZE.fullmatch(element.text)
        if match is None:
            self.report_invalid_value(element, "a size such as 1024, 100K, 10M or 1G")
            return default
        return int(match[1]) * _BYTES[match[2].lower()]

    def report_invalid_value(self, element: XmlElement, expected: str) -> None:
        """Add an error about the value of `element`; `expected` describes valid values."""
        shown = printable(redact_text(element.text), _SHOWN_CHARS)
        message = f"invalid value for element '{element.name}': '{shown}'"
        self.diagnostics.add(element.line, message, f"expected {expected}")

    def warn_value_not_applied(self, element: XmlElement, outcome: str) -> None:
        """Warn that Garrison does not apply a value that stock managers accept. `outcome` says what happens instead."""
        shown = printable(redact_text(element.text), _SHOWN_CHARS)
        self.diagnostics.warn(
            element.line, f"the value '{shown}' of <{element.name}> is not used as written", outcome
        )
        self.diagnostics.not_honored.append(f"<{self.element.name}><{element.name}>")

    @contextmanager
    def downgrade_errors_to_warning(self, name: str) -> Iterator[None]:
        """Turn errors that the `with` block reports for the option `name` into one warning, as stock managers do."""
        outer_diagnostics, self.diagnostics = self.diagnostics, Diagnostics(self.diagnostics.path)
        try:
            yield
        finally:
            errors, self.diagnostics = self.diagnostics.errors, outer_diagnostics
        if errors and (element := self.find_last_option(name)) is not None:
            self.warn_value_not_applied(element, f"{errors[0].expected}; the default is used")

    def report_invalid_attribute(self, element: XmlElement, name: str, expected: str) -> None:
        """Add an error about the value of an attribute; `expected` describes valid values."""
        shown = printable(element.attributes[name], _SHOWN_CHARS)
        message = f"invalid value for attribute '{name}' of <{element.name}>: '{shown}'"
        self.diagnostics.add(element.line, message, f"expected {expected}")

    def ignore_options(self, *names: str) -> None:
        """Silently accept the options in `names`, which have no effect."""
        self._known_names.update(names)

    def warn_options_have_no_effect(self, *names: str) -> None:
        """Accept the options in `names`, which have no effect, and add one warning that lists those that are set."""
        self._known_names.update(names)
        elements = [
            child for child in self.element.children if child.name in names and any(child.iter_leaves())
        ]
        if elements:
            listed_names = ", ".join(dict.fromkeys(child.name for child in elements))
            message = f"options of <{self.element.name}> without effect: {printable(listed_names, 1000)}"
            self.diagnostics.warn(elements[0].line, message, "Garrison does not use them")

    def warn_deprecated(self, name: str, replacement: str) -> None:
        """Add a warning for each use of the deprecated option `name`, and recommend `replacement`."""
        for element in self.element.find_children(name):
            if element.text or element.children:
                self.diagnostics.warn(element.line, f"<{name}> is deprecated", f"write {replacement} instead")

    def warn_about_unknown_options(self) -> None:
        """Add one warning that lists the section's unknown options, instead of an error for each.

        Stray text, duplicates and unknown attributes also cause warnings.
        """
        self._unused = {child.name for child in self.element.children} - self._known_names
        self.warn_options_have_no_effect(*self._unused)
        self.report_unknown_options()

    def report_unknown_options(self) -> None:
        """Report unknown options as errors, and stray text, duplicates and unknown attributes as warnings.

        Call this after reading all options of the section.
        """
        allowed_names = ", ".join(sorted(self._known_names))
        if self.element.text:
            message = f"<{self.element.name}> has text outside of its options"
            self.diagnostics.warn(self.element.line, message, "remove the text, or put it into a comment")
        seen: dict[str, int] = {}
        for child in self.element.children:
            name = child.name
            if name in self._unused:
                continue
            if name not in self._known_names:
                self.diagnostics.add(
                    child.line,
                    f"invalid element in the configuration: '{printable(name, _SHOWN_CHARS)}'",
                    f"<{self.element.name}> allows only {allowed_names}",
                )
                continue
            if name in self._text_only_names and child.children:
                self.diagnostics.add(child.line, f"<{name}> contains other elements", "write only its value")
            if name in self._single_valued_names and (child.text or child.children):
                if name in seen:
                    message = f"<{name}> was already set in line {seen[name]}"
                    self.diagnostics.warn(child.line, message, "only the last one is used")
                seen[name] = child.line
            warn_unknown_attributes(child, self._attributes.get(name, ()), self.diagnostics)


def warn_unknown_attributes(element: XmlElement, allowed: Iterable[str], diagnostics: Diagnostics) -> None:
    """Add a warning for each unknown attribute of `element`."""
    for name in element.attributes:
        if name not in allowed:
            shown = printable(name, _SHOWN_CHARS)
            message = f"attribute '{shown}' of <{element.name}> has no effect"
            diagnostics.warn(element.line, message, "Garrison does not use it")
