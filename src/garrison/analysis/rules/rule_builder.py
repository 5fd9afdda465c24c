"""Builds a rule from its parsed text: output data, tests and search. `tree` decides its position. Pure.

Source: docs/protocol/rules.md 2, 3.3, 6.2, 8.
"""

from __future__ import annotations

from collections.abc import Mapping

from garrison.analysis.event import Event, RuleInfo
from garrison.analysis.fault_report import DiagnosticReport
from garrison.analysis.program import Correlation, Rule, Search, Test
from garrison.analysis.rules import cdb
from garrison.analysis.rules.description import compile_description
from garrison.analysis.rules.text import ListCondition, RuleText
from garrison.analysis.source import Thresholds

MAX_EFFECTIVE_LISTS = 2
"""Effective `<list>` elements of a rule, as in 4.x."""
_LEVEL_ZERO = 9_900


class RuleBuilder:
    """Builds rules with the thresholds and lists of one ruleset."""

    def __init__(self, thresholds: Thresholds, lists: Mapping[str, Mapping[bytes, bytes]]) -> None:
        self._thresholds = thresholds
        self._lists = lists

    def rule(
        self,
        text: RuleText,
        number: int,
        lookups: tuple[Test, ...],
        old: Rule | None,
        *,
        shows_frequency: bool,
    ) -> Rule:
        """Return the rule of `text`. `old` is the rule that it overwrites. Its position and search are added later."""
        description = text.description or b""
        return Rule(
            number=number,
            info=self._build_info(text, description, shows_frequency=shows_frequency),
            category=old.category if old is not None else text.category or "syslog",
            decoded_as=text.decoded_as,
            tests=tuple(condition.test for condition in text.conditions),
            conditions=tuple(text.conditions),
            keeps_difference=text.keeps_difference,
            asks_first_seen=text.asks_first_seen,
            lookups=lookups,
            is_silent=text.is_silent,
            ignore_s=text.ignore_s,
            throttle=text.throttle,
            aliases=tuple(text.aliases),
            describe=compile_description(description),
            definition=(old.definition if old is not None else b"") + text.definition,
        )

    def _build_info(self, text: RuleText, description: bytes, *, shows_frequency: bool) -> RuleInfo:
        flags = _effective_options(text, self._thresholds)
        return RuleInfo(
            id=text.id,
            level=sort_weight(text) if text.sorts_last else text.level,
            description=description,
            groups=text.groups,
            path=text.path,
            line=text.spot.line,
            frequency=(text.frequency or 2) if shows_frequency else None,
            timeframe_s=self._timeframe_s(text),
            is_logged="log" in flags,
            is_mailed="mail" in flags,
            shows_full_log="no_full_log" not in flags,
            shows_counter="no_counter" not in flags,
            allows_response="no_ar" not in flags,
            cve=text.cve,
            info=text.info,
            mitre=text.mitre,
        )

    def _timeframe_s(self, text: RuleText) -> int:
        return self._thresholds.timeframe_s if text.timeframe_s is None else text.timeframe_s

    def search(self, text: RuleText, window: int | None) -> Search:
        """Return the search of a composite rule in the list `window`; None stands for all events."""
        return Search(
            window=window,
            needed=max(0, (text.frequency or 2) - 2),
            timeframe_s=self._timeframe_s(text),
            pattern=text.matched_regex,
            counts_alone=text.throttle is not None,
            correlation=Correlation(
                same=tuple(sorted(text.same)),
                different=tuple(sorted(text.different)),
                same_fields=tuple(name.lower() for name in text.same_fields),
                different_fields=tuple(name.lower() for name in text.different_fields),
                crosses_agents=text.crosses_agents,
            ),
        )

    def lookups(self, text: RuleText, report: DiagnosticReport) -> tuple[Test, ...] | None:
        """Return the tests of the lists; None, with a warning, if a list is not configured."""
        tests: list[Test] = []
        for condition in text.lists:
            table = self._lists.get(condition.name)
            if table is None:
                table = self._lists.get(condition.name.removesuffix(".cdb"))
            if table is None:
                problem = f"list {condition.name!r} is not configured"
                report.leave_out(condition.spot, problem, "add a <list> of exactly that name to <ruleset>")
                return None
            tests.append(_list_test(condition, table))
        for condition in text.lists[:-MAX_EFFECTIVE_LISTS]:
            problem = f"<list> {condition.name!r} has no effect"
            report.warn(
                condition.spot, problem, f"only the last {MAX_EFFECTIVE_LISTS} <list> of a rule count"
            )
        return tuple(tests[-MAX_EFFECTIVE_LISTS:])


def sort_weight(text: RuleText) -> int:
    """Return the sort weight among siblings: level 0 is highest, then high to low levels, then rules of accuracy 0."""
    if text.sorts_last:
        return text.level or 99
    return text.level * 100 or _LEVEL_ZERO


def _effective_options(text: RuleText, thresholds: Thresholds) -> set[str]:
    """Return the options in effect, including `log` and `mail`.

    The options apply in order. An option that removes `log` or `mail` also removes `no_counter`, as in 4.x.
    """
    flags: set[str] = set()
    if text.level >= thresholds.log_alert_level:
        flags.add("log")
    if text.level >= thresholds.email_alert_level:
        flags.add("mail")
    for option in text.options:
        if option in ("log_alert", "alert_by_email"):
            flags.add("log" if option == "log_alert" else "mail")
        elif option in ("no_log", "no_email_alert"):
            name = "log" if option == "no_log" else "mail"
            if name in flags:
                flags -= {name, "no_counter"}
        else:
            flags.add(option)
    return flags


def _list_test(condition: ListCondition, table: Mapping[bytes, bytes]) -> Test:
    value, holds = condition.value, cdb.compile_lookup(condition.lookup, table, condition.check)

    def test(event: Event) -> bool:
        field_value = value(event)
        return field_value is not None and holds(field_value)

    return test
