"""Results of the log test for one log: the three phases, and the tested rules. Pure.

Source: the response of `/x/v1/logtest`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from msgspec import UnsetType

from garrison.console.alerts.rows import get_nested
from garrison.web.answers.authoring import LayerVerdict, LogExplanation, LogTrial, MatchedDecoder, TriedRule

MAX_UNMATCHED_RULES = 40
MAX_FREQUENCY_RULES = 10
"""The maximum number of frequency (counting) rules in the explanation of a log test."""

Items = Sequence[Mapping[str, Any]]

_UNEXPLAINED = LogExplanation(None, [], [], 0, [], 0, 0)


@dataclass(frozen=True, slots=True, kw_only=True)
class DecodedField:
    """A field that a decoder has extracted."""

    name: str
    value: str


@dataclass(frozen=True, slots=True, kw_only=True)
class LogTestResult:
    """The result of testing one log line against the decoders and rules. `rule` is empty if no rule matched.

    The tested rules and decoders are stored as the API returned them. `way` is the chain of rules from the root to the
    matching rule. `counting` contains rules that count events, beginning with the one that is closest to its limit.
    """

    log: str
    fault: str = ""
    header: tuple[DecodedField, ...] = ()
    decoder: str = ""
    parent: str = ""
    fields: tuple[DecodedField, ...] = ()
    rule: str = ""
    level: int = 0
    description: str = ""
    groups: tuple[str, ...] = ()
    is_alert: bool = False
    messages: tuple[str, ...] = ()
    starter_rule: Mapping[str, Any] | None = None
    is_starter_alert: bool = False
    sigma_matches: Items = ()
    is_sigma_alert: bool = False
    intel_rule: Mapping[str, Any] | None = None
    is_intel_alert: bool = False
    hits: Items = ()
    places: tuple[DecodedField, ...] = ()
    way: Sequence[TriedRule] = ()
    decoders: Sequence[MatchedDecoder] = ()
    decoders_tried: int = 0
    refused: Sequence[TriedRule] = ()
    counting: Sequence[TriedRule] = ()
    refused_count: int = 0
    foreign: int = 0
    """Number of rules for other decoders among those that did not match."""


def make_failed_result(log: str, error: str) -> LogTestResult:
    """Return the result for a log that could not be tested."""
    return LogTestResult(log=log, fault=error)


def parse_logtest_result(log: str, trial: LogTrial) -> LogTestResult:
    """Convert the API's log test response for one log line to a `LogTestResult`."""
    output, explained = trial.output, trial.explain or _UNEXPLAINED
    starter, sigma, intel = (
        LayerVerdict({}, alert=False) if isinstance(layer, UnsetType) else layer
        for layer in (trial.starter, trial.sigma, trial.intel)
    )
    level = get_nested(output, "rule", "level") or 0
    return LogTestResult(
        log=log,
        header=tuple(_flatten_fields(output.get("predecoder") or {})),
        decoder=_to_str_or_empty(get_nested(output, "decoder", "name")),
        parent=_to_str_or_empty(get_nested(output, "decoder", "parent")),
        fields=tuple(_flatten_fields(output.get("data") or {})),
        rule=_to_str_or_empty(get_nested(output, "rule", "id")),
        level=level,
        description=_to_str_or_empty(get_nested(output, "rule", "description")),
        groups=tuple(get_nested(output, "rule", "groups") or ()),
        is_alert=trial.alert,
        messages=tuple(text for text in trial.messages if not text.startswith("INFO")),
        starter_rule=starter.output.get("rule"),
        is_starter_alert=starter.alert,
        sigma_matches=get_nested(sigma.output, "rule", "sigma") or (),
        is_sigma_alert=sigma.alert,
        intel_rule=intel.output.get("rule"),
        is_intel_alert=intel.alert,
        hits=output.get("indicators") or (),
        places=tuple(
            _flatten_fields({name: output[name] for name in output if name.endswith("GeoLocation")})
        ),
        way=explained.way,
        decoders=explained.decoders,
        decoders_tried=explained.decoders_tried,
        refused=[rule for rule in explained.refused if not rule.count][:MAX_UNMATCHED_RULES],
        counting=sorted(
            (rule for rule in (*explained.way, *explained.refused) if rule.count),
            key=_fraction_left_until_rule_fires,
        )[:MAX_FREQUENCY_RULES],
        refused_count=explained.refused_count,
        foreign=explained.of_other_decoders,
    )


def _fraction_left_until_rule_fires(rule: TriedRule) -> float:
    """Return how far a frequency rule is from firing: the number of events still missing, divided by the number
    required.
    """
    assert rule.count is not None
    return 1 - rule.count.seen / max(1, rule.count.needed)


def _flatten_fields(members: Mapping[str, Any], prefix: str = "") -> list[DecodedField]:
    fields: list[DecodedField] = []
    for name, value in members.items():
        if isinstance(value, dict):
            fields += _flatten_fields(value, f"{prefix}{name}.")
        else:
            fields.append(DecodedField(name=f"{prefix}{name}", value=_to_str_or_empty(value)))
    return fields


def _to_str_or_empty(value: Any) -> str:
    return "" if value is None else str(value)
