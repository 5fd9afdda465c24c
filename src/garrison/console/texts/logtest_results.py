"""Results of the log test for one log: the three phases, and the tested rules. Pure.

Source: the answer of `/x/v1/logtest`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from garrison.console.alerts.rows import AlertField, get_nested, severity_band

MAX_REFUSALS = 40
MAX_COUNTING = 10
"""Rules in an explanation."""

Items = Sequence[Mapping[str, Any]]


@dataclass(frozen=True, slots=True, kw_only=True)
class LogTestResult:
    """The result for one log. `rule` is empty if no rule matched.

    Tested rules and decoders are the API's values. `way` is the path from the root to the rule. `counting` contains rules
    that count events, beginning with the one that is closest to its limit.
    """

    log: str
    fault: str = ""
    header: tuple[AlertField, ...] = ()
    decoder: str = ""
    parent: str = ""
    fields: tuple[AlertField, ...] = ()
    rule: str = ""
    level: int = 0
    band: str = "low"
    description: str = ""
    groups: tuple[str, ...] = ()
    is_alert: bool = False
    messages: tuple[str, ...] = ()
    sigma_matches: Items = ()
    is_sigma_alert: bool = False
    way: Items = ()
    decoders: Items = ()
    decoders_tried: int = 0
    refused: Items = ()
    counting: Items = ()
    refused_count: int = 0
    foreign: int = 0
    """Number of rules for other decoders among those that did not match."""


def make_failed_result(log: str, fault: str) -> LogTestResult:
    """Return the result for a log that could not be tested."""
    return LogTestResult(log=log, fault=fault)


def parse_logtest_result(log: str, answer: Mapping[str, Any]) -> LogTestResult:
    """Return the result in an answer of the log test."""
    output, explained = answer["output"], answer.get("explain") or {}
    way, refused = explained.get("way", ()), explained.get("refused", ())
    level = get_nested(output, "rule", "level") or 0
    return LogTestResult(
        log=log,
        header=tuple(_flatten_fields(output.get("predecoder") or {})),
        decoder=_format_value(get_nested(output, "decoder", "name")),
        parent=_format_value(get_nested(output, "decoder", "parent")),
        fields=tuple(_flatten_fields(output.get("data") or {})),
        rule=_format_value(get_nested(output, "rule", "id")),
        level=level,
        band=severity_band(level),
        description=_format_value(get_nested(output, "rule", "description")),
        groups=tuple(get_nested(output, "rule", "groups") or ()),
        is_alert=bool(answer.get("alert")),
        messages=tuple(text for text in answer.get("messages", ()) if not text.startswith("INFO")),
        sigma_matches=get_nested(answer, "sigma", "output", "rule", "sigma") or (),
        is_sigma_alert=bool(get_nested(answer, "sigma", "alert")),
        way=way,
        decoders=explained.get("decoders", ()),
        decoders_tried=explained.get("decoders_tried", 0),
        refused=[tested_rule for tested_rule in refused if not tested_rule["count"]][:MAX_REFUSALS],
        counting=sorted(
            (tested_rule for tested_rule in (*way, *refused) if tested_rule["count"]),
            key=_remaining_event_share,
        )[:MAX_COUNTING],
        refused_count=explained.get("refused_count", 0),
        foreign=explained.get("of_other_decoders", 0),
    )


def _remaining_event_share(rule: Mapping[str, Any]) -> float:
    """Return the share of events that a counting rule still needs."""
    seen, needed = int(rule["count"]["seen"]), int(rule["count"]["needed"])
    return 1 - seen / max(1, needed)


def _flatten_fields(members: Mapping[str, Any], prefix: str = "") -> list[AlertField]:
    fields: list[AlertField] = []
    for name, value in members.items():
        if isinstance(value, dict):
            fields += _flatten_fields(value, f"{prefix}{name}.")
        else:
            fields.append(AlertField(name=f"{prefix}{name}", value=_format_value(value)))
    return fields


def _format_value(value: Any) -> str:
    return "" if value is None else str(value)
