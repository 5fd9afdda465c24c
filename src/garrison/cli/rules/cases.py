"""Test cases for a ruleset: logs, and the expected alert, level and fields. Pure.

    {"log": "Nov 25 10:00:00 gate shop: ...", "expected_alert": true, "expected_fields": {"srcip": "203.0.113.9"}}

Source: docs/writing-rules.md.
"""

from __future__ import annotations

from typing import Annotated, Any

import msgspec

from garrison.analysis.event import FROM_WINDOWS, INTEL, STARTER, Arrival, Event, Verdict
from garrison.analysis.feed_reader import format_segment
from garrison.analysis.modules.stored_windows_event import to_agent_message
from garrison.analysis.native import IndicatorFeed, Intel, normalize_indicator
from garrison.analysis.program import Program
from garrison.analysis.run import Analyzer
from garrison.core.decoding import convert

CASE_TIME = 1_795_608_000.0
"""The fixed arrival time of all logs in a test case (noon UTC on a Wednesday), so that results do not depend on the
clock.
"""


class RuleCase(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A ruleset test case: logs that are analyzed in one session, and the expected result.

    The expected alert and level are checked against all logs together. The expected rule, program and fields are
    checked against the last log only, in the first layer, the starter layer or the layer `intel`.

    With `indicators`, these values are the only feed, and its name is `test`.
    """

    log: str | Annotated[list[str], msgspec.Meta(min_length=1)]
    queue: Annotated[str, msgspec.Meta(min_length=1, max_length=1)] = "1"
    location: str = "stdin"
    indicators: list[str] | None = None
    expected_alert: bool
    expected_rule: int | None = None
    expected_program: str | None = None
    expected_fields: dict[str, str] | None = None
    expected_min_level: int = 0
    expected_max_level: int = 16


def parse_rule_test_case(json_value: Any) -> RuleCase:
    """Convert a decoded JSON value to a test case.

    Raises `ValueError` if it is invalid or has an unknown `expect...` key; other unknown keys are ignored.
    """
    case = convert(json_value, RuleCase)
    for name in json_value:
        if name.startswith("expect") and name not in RuleCase.__struct_fields__:
            raise ValueError(f"unknown member {name!r}")
    for value in case.indicators or ():
        if not normalize_indicator(value.encode()):
            raise ValueError(f"{value!r} is no address, network, domain, URL or hash")
    return case


def analyze_logs(
    compiled_ruleset: Program,
    logs: list[str],
    queue: str = "1",
    location: str = "stdin",
    intel: Intel | None = None,
) -> list[Verdict]:
    """Run log lines through the decoders and rules in a new session, and return the analysis result of each.

    Logs that are not valid events are skipped.
    """
    analyzer = Analyzer(compiled_ruleset, host_name=b"manager", intel=intel)
    messages = (to_agent_message(log.encode()) if queue == FROM_WINDOWS else log.encode() for log in logs)
    verdicts = (analyzer.analyze(Arrival(queue, location.encode(), text, CASE_TIME)) for text in messages)
    return [verdict for verdict in verdicts if verdict is not None]


def find_failed_test_expectations(
    compiled_ruleset: Program, test_case: RuleCase, intel: Intel | None = None
) -> list[str]:
    """Run a test case against the compiled ruleset, and return one message for each failed expectation."""
    if test_case.indicators is not None:
        intel = Intel()
        intel.set_feeds([IndicatorFeed("test", [format_segment(test_case.indicators)])])
    logs = [test_case.log] if isinstance(test_case.log, str) else test_case.log
    verdicts = analyze_logs(compiled_ruleset, logs, test_case.queue, test_case.location, intel)
    if len(verdicts) < len(logs):
        return [f"a log is no valid event of queue {test_case.queue!r}"]
    added = [[own for own in verdict.further if own.layer in (STARTER, INTEL)] for verdict in verdicts]
    last_layers = [verdicts[-1], *added[-1]]
    failures = min((_compare_last_verdict(test_case, verdict) for verdict in last_layers), key=len)
    verdicts += [verdict for layers in added for verdict in layers if verdict.is_alert]
    if (is_alert := any(verdict.is_alert for verdict in verdicts)) != test_case.expected_alert:
        failures.insert(0, f"alert is {is_alert!r}, expected {test_case.expected_alert!r}")
    level = max(verdict.level for verdict in verdicts)
    if not test_case.expected_min_level <= level <= test_case.expected_max_level:
        failures.append(
            f"level is {level}, expected {test_case.expected_min_level} to {test_case.expected_max_level}"
        )
    return failures


def _compare_last_verdict(test_case: RuleCase, last: Verdict) -> list[str]:
    compared: list[tuple[str, object, object]] = [
        ("rule", test_case.expected_rule, last.rule.id if last.rule else None),
        ("program", test_case.expected_program, read_event_field(last.event, "program_name")),
        *(
            (name, value, read_event_field(last.event, name))
            for name, value in (test_case.expected_fields or {}).items()
        ),
    ]
    return [
        f"{name} is {actual!r}, expected {expected!r}"
        for name, expected, actual in compared
        if expected is not None and actual != expected
    ]


def read_event_field(event: Event, name: str) -> str | None:
    """Return the value of a field or of a part of the header; None if the event lacks it."""
    named = {
        "log": event.log,
        "program_name": event.program_name,
        "hostname": event.hostname,
        "location": event.location,
    }
    named |= {"user": event.static.get("dstuser", event.static.get("srcuser")), **event.static}
    value = named.get(name, event.by_name.get(name.encode().lower()))
    return None if value is None else value.decode("utf-8", "replace")
