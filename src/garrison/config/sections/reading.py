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

from garrison.config.settings import without_secrets
from garrison.config.xml import XmlElement
from garrison.core.errors import Diagnostic
from garrison.core.log import printable
from garrison.core.times import parse_duration

T = TypeVar("T")

MAX_RULE_LEVEL = 16

_INTERVAL = re.compile(r"[0-9]{1,9}[smhdw]?")
"""Options take whole numbers only, as in 4.x."""
_SIZE = re.compile(r"([0-9]{1,12})([KMGkmg]?)[Bb]?")
_BYTES = {"": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30}
_SHOWN_CHARS = 60
_MAX_FAULTS = 500
"""Errors and warnings of one file, each."""


def parse_whole_number(text: str) -> int | None:
    """The number in ASCII digits; None for other text and for more than 18 digits."""
    return int(text) if text.isascii() and text.isdigit() and len(text) <= 18 else None


def find_new_tolerated_errors(
    warnings: Iterable[Diagnostic], in_use: Iterable[Diagnostic] = ()
) -> list[Diagnostic]:
    """Return the tolerated faults among `warnings` as errors, except those that the configuration `in_use` has too."""
    known = {(fault.found, fault.expected) for fault in in_use}
    return [
        replace(fault, is_warning=False)
        for fault in warnings
        if fault.needs_repair and (fault.found, fault.expected) not in known
    ]


class Diagnostics:
    """Errors and warnings of one file, at most _MAX_FAULTS of each."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.all: list[Diagnostic] = []
        self.not_honored: list[str] = []
        """The options whose values stock managers accept and Garrison does not follow, for the node's status."""
        self._counts = {True: 0, False: 0}

    def add(self, line: int, found: str, expected: str, *, is_warning: bool = False) -> None:
        """Add one error or warning. The last one that fits says that there are more."""
        self._counts[is_warning] += 1
        if self._counts[is_warning] > _MAX_FAULTS:
            return
        if self._counts[is_warning] == _MAX_FAULTS:
            found, expected = "there are more messages of this kind", "correct the others first"
        self.all.append(
            Diagnostic(path=self.path, line=line, found=found, expected=expected, is_warning=is_warning)
        )

    def tolerate(self, line: int, found: str, expected: str) -> None:
        """Add an error that an earlier release accepted, so that an upgraded node still starts; see `unrepaired`."""
        self.all.append(
            Diagnostic(
                path=self.path, line=line, found=found, expected=expected, is_warning=True, needs_repair=True
            )
        )

    def include(self, other: Diagnostics) -> None:
        """Add the messages of another text."""
        self.all += other.all
        self.not_honored += other.not_honored

    def warn(self, line: int, found: str, expected: str) -> None:
        """Add a warning."""
        self.add(line, found, expected, is_warning=True)

    @property
    def error_count(self) -> int:
        """The number of errors, including those beyond the limit."""
        return self._counts[False]

    @property
    def errors(self) -> list[Diagnostic]:
        return [fault for fault in self.all if not fault.is_warning]

    @property
    def warnings(self) -> tuple[Diagnostic, ...]:
        return tuple(fault for fault in self.all if fault.is_warning)


class Section:
    """One section, read option by option. The last one of repeated options counts."""

    def __init__(self, element: XmlElement, faults: Diagnostics) -> None:
        self.element = element
        self.faults = faults
        self._known: set[str] = set()
        self._single: set[str] = set()
        self._texts: set[str] = set()
        self._unused: set[str] = set()
        self._attributes: dict[str, tuple[str, ...]] = {}

    def last(self, name: str) -> XmlElement | None:
        """The last non-empty element of that name."""
        self._known.add(name)
        self._single.add(name)
        self._texts.add(name)
        elements = [child for child in self.element.named(name) if child.text or child.children]
        return elements[-1] if elements else None

    def each(self, name: str) -> list[XmlElement]:
        """All non-empty elements of that name."""
        self._known.add(name)
        self._texts.add(name)
        return [
            child for child in self.element.named(name) if child.text or child.children or child.attributes
        ]

    def sections(self, name: str) -> list[Section]:
        """All elements of that name as sections."""
        self._known.add(name)
        return [Section(child, self.faults) for child in self.element.named(name)]

    def only(self, name: str) -> Section | None:
        """The last element of that name as a section; `finish` warns about earlier ones."""
        self._single.add(name)
        sections = self.sections(name)
        return sections[-1] if sections else None

    def allow(self, name: str, *attributes: str) -> None:
        """Elements of that name may carry these attributes."""
        self._attributes[name] = attributes

    def has(self, name: str) -> bool:
        """True when the element exists, even when it is empty."""
        self._known.add(name)
        return bool(self.element.named(name))

    def text(self, name: str, default: T, check: Callable[[str], str | None] | None = None) -> str | T:
        """The option's text. `check` returns None for a valid text, else a description of valid ones."""
        element = self.last(name)
        if element is None:
            return default
        if check is not None and (expected := check(element.text)) is not None:
            self.wrong(element, expected)
            return default
        return element.text

    def texts(self, name: str) -> tuple[str, ...]:
        """The texts of all elements of that name."""
        return tuple(element.text for element in self.each(name) if element.text)

    def flag(self, name: str, default: bool) -> bool:
        """`yes` or `no`."""
        element = self.last(name)
        if element is None:
            return default
        if element.text not in ("yes", "no"):
            self.wrong(element, "'yes' or 'no'")
            return default
        return element.text == "yes"

    def choice(self, name: str, default: T, values: Iterable[str]) -> str | T:
        """One of `values`."""
        element = self.last(name)
        known = tuple(values)
        if element is None:
            return default
        if element.text not in known:
            self.wrong(element, "one of " + ", ".join(known))
            return default
        return element.text

    def number(self, name: str, default: T, minimum: int, maximum: int) -> int | T:
        """A whole number from `minimum` to `maximum`."""
        element = self.last(name)
        if element is None:
            return default
        number = parse_whole_number(element.text)
        if number is None or not minimum <= number <= maximum:
            self.wrong(element, f"a whole number from {minimum} to {maximum}")
            return default
        return number

    def level(self, name: str, default: int) -> int:
        """The lowest level of a filter. Stock files set a level above 16 to let nothing pass."""
        level, element = self.number(name, default, 0, 2**31 - 1), self.last(name)
        if level > MAX_RULE_LEVEL and element is not None:
            message = f"no alert reaches the level {level} of <{name}>"
            self.faults.warn(element.line, message, f"the highest level of a rule is {MAX_RULE_LEVEL}")
        return level

    def interval(self, name: str, default: T, min_s: int = 0) -> int | T:
        """Seconds: a number with `s`, `m`, `h`, `d`, `w` or nothing behind it."""
        element = self.last(name)
        if element is None:
            return default
        if not _INTERVAL.fullmatch(element.text) or (seconds := int(parse_duration(element.text))) < min_s:
            minimum = f", at least {min_s} s" if min_s else ""
            self.wrong(element, f"a time such as 30, 30s, 10m, 1h, 2d or 1w{minimum}")
            return default
        return seconds

    def size(self, name: str, default: T) -> int | T:
        """Bytes: a number with `K`, `M`, `G` or nothing behind it."""
        element = self.last(name)
        if element is None:
            return default
        match = _SIZE.fullmatch(element.text)
        if match is None:
            self.wrong(element, "a size such as 1024, 100K, 10M or 1G")
            return default
        return int(match[1]) * _BYTES[match[2].lower()]

    def wrong(self, element: XmlElement, expected: str, *, is_tolerated: bool = False) -> None:
        """Add an error about the value of `element`; `expected` describes valid values."""
        shown = printable(without_secrets(element.text), _SHOWN_CHARS)
        message = f"invalid value for element '{element.name}': '{shown}'"
        report = self.faults.tolerate if is_tolerated else self.faults.add
        report(element.line, message, f"expected {expected}")

    def not_honored(self, element: XmlElement, outcome: str) -> None:
        """Add a warning about a value with which a stock manager starts; `outcome` says what happens instead."""
        shown = printable(without_secrets(element.text), _SHOWN_CHARS)
        self.faults.warn(
            element.line, f"the value '{shown}' of <{element.name}> is not used as written", outcome
        )
        self.faults.not_honored.append(f"<{self.element.name}><{element.name}>")

    @contextmanager
    def falling_back(self, name: str) -> Iterator[None]:
        """Turn the errors of the option `name` inside of the block into a warning, as stock managers do."""
        faults, self.faults = self.faults, Diagnostics(self.faults.path)
        try:
            yield
        finally:
            errors, self.faults = self.faults.errors, faults
        if errors and (element := self.last(name)) is not None:
            self.not_honored(element, f"{errors[0].expected}; the default is used")

    def report_invalid_attribute(self, element: XmlElement, name: str, expected: str) -> None:
        """Add an error about the value of an attribute; `expected` describes valid values."""
        shown = printable(element.attributes[name], _SHOWN_CHARS)
        message = f"invalid value for attribute '{name}' of <{element.name}>: '{shown}'"
        self.faults.add(element.line, message, f"expected {expected}")

    def ignore(self, *names: str) -> None:
        """Accept options without effect, and without a warning."""
        self._known.update(names)

    def warn_unused(self, *names: str) -> None:
        """Accept options without effect; one warning names those that are set."""
        self._known.update(names)
        given = [child for child in self.element.children if child.name in names and any(child.leaves())]
        if given:
            words = ", ".join(dict.fromkeys(child.name for child in given))
            message = f"options of <{self.element.name}> without effect: {printable(words, 1000)}"
            self.faults.warn(given[0].line, message, "Garrison does not use them")

    def warn_deprecated(self, name: str, new: str) -> None:
        """Add a warning for each use of the deprecated option `name`; `new` is its successor."""
        for element in self.element.named(name):
            if element.text or element.children:
                self.faults.warn(element.line, f"<{name}> is deprecated", f"write {new} instead")

    def finish_leniently(self) -> None:
        """Like `finish`, but unknown options are one warning."""
        self._unused = {child.name for child in self.element.children} - self._known
        self.warn_unused(*self._unused)
        self.finish()

    def finish(self) -> None:
        """Report everything in this section that was not read."""
        known = ", ".join(sorted(self._known))
        if self.element.text:
            message = f"<{self.element.name}> has text outside of its options"
            self.faults.warn(self.element.line, message, "remove the text, or put it into a comment")
        seen: dict[str, int] = {}
        for child in self.element.children:
            name = child.name
            if name in self._unused:
                continue
            if name not in self._known:
                self.faults.add(
                    child.line,
                    f"invalid element in the configuration: '{printable(name, _SHOWN_CHARS)}'",
                    f"<{self.element.name}> allows only {known}",
                )
                continue
            if name in self._texts and child.children:
                self.faults.add(child.line, f"<{name}> contains other elements", "write only its value")
            if name in self._single and (child.text or child.children):
                if name in seen:
                    message = f"<{name}> was already set in line {seen[name]}"
                    self.faults.warn(child.line, message, "only the last one is used")
                seen[name] = child.line
            warn_attributes(child, self._attributes.get(name, ()), self.faults)


def warn_attributes(element: XmlElement, known: Iterable[str], faults: Diagnostics) -> None:
    """Add a warning for each unknown attribute of `element`."""
    for name in element.attributes:
        if name not in known:
            shown = printable(name, _SHOWN_CHARS)
            message = f"attribute '{shown}' of <{element.name}> has no effect"
            faults.warn(element.line, message, "Garrison does not use it")
