"""Test cases for a ruleset: logs, and the expected alert, level and fields. Pure.

    {"log": "Nov 25 10:00:00 gate shop: ...", "expected_alert": true, "expected_fields": {"srcip": "203.0.113.9"}}

Source: docs/writing-rules.md.
"""

from __future__ import annotations

from typing import Annotated, Any

import msgspec

from garrison.analysis.event import Arrival, Event, Verdict
from garrison.analysis.program import Program
from garrison.analysis.rules.conditions import field_getter
from garrison.analysis.run import Analyzer

CASE_TIME = 1_795_608_000.0
"""All logs of a case arrive at noon UTC on a Wednesday, so that a result does not depend on the clock."""


class RuleCase(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """Logs of one session. Alert and level may come from any log; rule, program and fields come from the last one."""

    log: str | Annotated[list[str], msgspec.Meta(min_length=1)]
    queue: Annotated[str, msgspec.Meta(min_length=1, max_length=1)] = "1"
    location: str = "stdin"
    expected_alert: bool
    expected_rule: int | None = None
    expected_program: str | None = None
    expected_fields: dict[str, str] | None = None
    expected_min_level: int = 0
    expected_max_level: int = 16


def read_case(value: Any) -> RuleCase:
    """Return the case of a JSON value. Raises `ValueError`, also for a misspelled expectation; notes are ignored."""
    case = msgspec.convert(value, RuleCase)
    for name in value:
        if name.startswith("expect") and name not in RuleCase.__struct_fields__:
            raise ValueError(f"unknown member {name!r}")
    return case


def analyze_logs(
    program: Program, logs: list[str], queue: str = "1", location: str = "stdin"
) -> list[Verdict]:
    """Return the verdicts of one new session, without those of logs that are no event."""
    analyzer = Analyzer(program, host_name=b"manager")
    verdicts = (analyzer.analyze(Arrival(queue, location.encode(), log.encode(), CASE_TIME)) for log in logs)
    return [verdict for verdict in verdicts if verdict is not None]


def find_case_failures(program: Program, case: RuleCase) -> list[str]:
    """Return one text for each expectation that fails."""
    logs = [case.log] if isinstance(case.log, str) else case.log
    verdicts = analyze_logs(program, logs, case.queue, case.location)
    if len(verdicts) < len(logs):
        return [f"a log is no valid event of queue {case.queue!r}"]
    last = verdicts[-1]
    compared: list[tuple[str, object, object]] = [
        ("alert", case.expected_alert, any(verdict.is_alert for verdict in verdicts)),
        ("rule", case.expected_rule, last.rule.id if last.rule else None),
        ("program", case.expected_program, _read_event_field(last.event, "program_name")),
        *(
            (name, value, _read_event_field(last.event, name))
            for name, value in (case.expected_fields or {}).items()
        ),
    ]
    faults = [
        f"{name} is {actual!r}, expected {expected!r}"
        for name, expected, actual in compared
        if expected is not None and actual != expected
    ]
    level = max(verdict.level for verdict in verdicts)
    if not case.expected_min_level <= level <= case.expected_max_level:
        faults.append(f"level is {level}, expected {case.expected_min_level} to {case.expected_max_level}")
    return faults


def _read_event_field(event: Event, name: str) -> str | None:
    value = field_getter(name.encode())(event)
    return None if value is None else value.decode("utf-8", "replace")
