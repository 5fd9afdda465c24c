"""Collects the faults of one ruleset file while it is parsed, with the helpers that all parsers share. Pure."""

from __future__ import annotations

from dataclasses import dataclass, field

from garrison.analysis.patterns.languages import OSMATCH, OSREGEX, PCRE2
from garrison.analysis.syntax import RuleElementNode, Spot
from garrison.core.errors import Diagnostic
from garrison.core.log import printable

CATEGORIES = ("firewall", "ids", "syslog", "web-log", "squid", "windows", "host-information", "ossec")
LANGUAGES = (OSMATCH, OSREGEX, PCRE2)


@dataclass(slots=True)
class DiagnosticReport:
    """The faults of one file, in the order of discovery.

    `about` names the element in work, for example `rule 100001`; it may be empty. `broken` holds the ids of unusable
    rules.
    """

    path: str
    faults: list[Diagnostic] = field(default_factory=list)
    about: str = ""
    broken: set[int] = field(default_factory=set)

    def error(self, place: Spot | int, found: str, expected: str = "") -> None:
        """Add a fault that keeps the ruleset from loading. `place` may be a bare line number."""
        self._add(place, found, expected, is_warning=False)

    def warn(self, place: Spot | int, found: str, expected: str = "") -> None:
        """Add a fault that is tolerated."""
        self._add(place, found, expected, is_warning=True)

    def leave_out(self, place: Spot | int, found: str, expected: str) -> None:
        """Add a warning that the rule in work is left out; `found` says why."""
        self._add(place, f"{found}: the rule is left out", expected, is_warning=True, drops_rule=True)

    @property
    def has_errors(self) -> bool:
        """True if the file cannot be used."""
        return any(not fault.is_warning for fault in self.faults)

    @property
    def in_order(self) -> list[Diagnostic]:
        """The faults sorted by line."""
        return sorted(self.faults, key=lambda fault: fault.line)

    def _add(
        self, place: Spot | int, found: str, expected: str, *, is_warning: bool, drops_rule: bool = False
    ) -> None:
        spot = place if isinstance(place, Spot) else Spot(place)
        about = f"{self.about}: " if self.about else ""
        self.faults.append(
            Diagnostic(
                path=self.path,
                line=spot.line,
                column=spot.column,
                found=about + found,
                expected=expected,
                is_warning=is_warning,
                drops_rule=drops_rule,
            )
        )


def printable_excerpt(text: bytes | str) -> str:
    """Return a piece of a ruleset file that is safe to print."""
    return printable(text, 80)


def language_of(
    element: RuleElementNode, default: str, allowed: tuple[str, ...], report: DiagnosticReport
) -> str:
    """Return the pattern language that attribute `type` selects."""
    value = element.attribute("type")
    if value is None:
        return default
    word = value.lower().decode("latin-1")
    if word in allowed:
        return word
    report.warn(
        element.spot,
        f"unknown type {printable_excerpt(value)!r} of <{element.name}>",
        f"use one of {', '.join(allowed)}; {default} is assumed",
    )
    return default
