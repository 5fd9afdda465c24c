"""Collects the errors and warnings found while parsing one ruleset file, and has helpers that all ruleset parsers
share. Pure.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from garrison.analysis.patterns import OSMATCH, OSREGEX, PCRE2
from garrison.analysis.syntax import RuleElementNode, Spot
from garrison.core.errors import Diagnostic
from garrison.core.log import printable

CATEGORIES = ("firewall", "ids", "syslog", "web-log", "squid", "windows", "host-information", "ossec")
LANGUAGES = (OSMATCH, OSREGEX, PCRE2)


@dataclass(slots=True)
class DiagnosticReport:
    """The errors and warnings of one ruleset file, in the order of discovery.

    `about` names the element being parsed, for example `rule 100001`; it may be empty. `broken` holds the ids of unusable
    rules.
    """

    path: str
    faults: list[Diagnostic] = field(default_factory=list)
    about: str = ""
    broken: set[int] = field(default_factory=set)

    def error(self, location: Spot | int, message: str, expected: str = "") -> None:
        """Record an error that prevents the ruleset from loading. `location` may be a bare line number."""
        self._add(location, message, expected, is_warning=False)

    def warn(self, location: Spot | int, message: str, expected: str = "") -> None:
        """Record a warning; the ruleset still loads."""
        self._add(location, message, expected, is_warning=True)

    def warn_rule_skipped(self, location: Spot | int, reason: str, expected: str) -> None:
        """Record a warning that the rule being parsed is left out of the ruleset because of `reason`."""
        self._add(location, f"{reason}: the rule is left out", expected, is_warning=True, drops_rule=True)

    @property
    def has_errors(self) -> bool:
        """True if at least one diagnostic is an error, so that the ruleset file cannot be used."""
        return any(not diagnostic.is_warning for diagnostic in self.faults)

    @property
    def sorted_diagnostics(self) -> list[Diagnostic]:
        """The errors and warnings, sorted by line number."""
        return sorted(self.faults, key=lambda diagnostic: diagnostic.line)

    def _add(
        self, location: Spot | int, message: str, expected: str, *, is_warning: bool, drops_rule: bool = False
    ) -> None:
        spot = location if isinstance(location, Spot) else Spot(location)
        about = f"{self.about}: " if self.about else ""
        self.faults.append(
            Diagnostic(
                path=self.path,
                line=spot.line,
                column=spot.column,
                found=about + message,
                expected=expected,
                is_warning=is_warning,
                drops_rule=drops_rule,
            )
        )


def printable_excerpt(text: bytes | str) -> str:
    """Return a short excerpt of ruleset text that is safe to print."""
    return printable(text, 80)


def get_pattern_language(
    element: RuleElementNode, default: str, allowed: tuple[str, ...], report: DiagnosticReport
) -> str:
    """Return the pattern language (osmatch, osregex or pcre2) that the XML element's `type` attribute selects, or
    `default`.
    """
    value = element.get_attribute("type")
    if value is None:
        return default
    language = value.lower().decode("latin-1")
    if language in allowed:
        return language
    report.warn(
        element.spot,
        f"unknown type {printable_excerpt(value)!r} of <{element.name}>",
        f"use one of {', '.join(allowed)}; {default} is assumed",
    )
    return default
