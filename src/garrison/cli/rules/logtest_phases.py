"""Formats a logtest result as the three phases of `wazuh-logtest`: pre-decoding, decoding and rule filtering. Pure.

Source: docs/protocol/alerts.md 8.5.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from garrison.core.log import printable


def format_phases(
    logtest_output: Mapping[str, Any], *, is_alert: bool, rule_debug_lines: Sequence[str] | None = None
) -> str:
    """Format the `logtest_output` of a logtest reply as the pre-decoding, decoding and rule phases.

    `rule_debug_lines` holds the lines of the reply's `rules_debug` field.
    """
    header = dict(logtest_output.get("predecoder", {}))
    lines = ["**Phase 1: Completed pre-decoding."]
    if "full_log" in logtest_output:
        lines.append(_format_field_line("full event", logtest_output["full_log"]))
    lines += _format_fields_in_order(header, ("timestamp", "hostname", "program_name"))
    lines += ["", "**Phase 2: Completed decoding."]
    decoder = dict(logtest_output.get("decoder", {}))
    if decoder:
        lines += _format_fields_in_order(decoder, ("name", "parent"))
        lines += _format_nested_fields(logtest_output.get("data", {}))
    else:
        lines.append("\tNo decoder matched.")
    if rule_debug_lines is not None:
        lines += ["", "**Rule debugging:"]
        lines += [("\t\t" if text.startswith("*") else "\t") + text for text in rule_debug_lines]
    rule = dict(logtest_output.get("rule", {}))
    if rule:
        lines += ["", "**Phase 3: Completed filtering (rules)."]
        lines += _format_fields_in_order(rule, ("id", "level", "description", "groups", "firedtimes"))
        if is_alert:
            lines.append("**Alert to be generated.")
    return "\n".join(lines)


def format_enrichment(alert: Mapping[str, Any]) -> str:
    """Format the hits and the places of an alert; "" if it has none."""
    lines = [
        _format_field_line(f"{hit['field']} is listed in {hit['feed']}", hit["value"])
        for hit in alert.get("indicators", ())
    ]
    lines += _format_nested_fields({name: alert[name] for name in alert if name.endswith("GeoLocation")})
    return "\n".join(["", "**Indicators and places:", *lines]) if lines else ""


def format_layer_verdict(layer: str, result: Mapping[str, Any]) -> str:
    """Format the member `starter` or `intel` of a logtest reply."""
    rule = result["output"]["rule"]
    lines = [
        "",
        f"**{layer.capitalize()} layer:",
        _format_field_line(f"{rule['id']} (level {rule['level']})", rule["description"]),
    ]
    return "\n".join(lines + ["**Alert to be generated."] * result["alert"])


def format_sigma_matches(sigma_result: Mapping[str, Any]) -> str:
    """Format the matching Sigma rules from the `sigma` field of a logtest reply."""
    lines = ["", "**Sigma rules:"]
    for match in sigma_result["output"]["rule"]["sigma"]:
        lines.append(_format_field_line(f"{match['id']} (level {match['level']})", match["description"]))
    return "\n".join([*lines, "**Alert to be generated."] if sigma_result["alert"] else lines)


def _format_fields_in_order(fields: dict[str, Any], leading_names: Sequence[str]) -> list[str]:
    """Format one line per field: first the fields in `leading_names`, in that order, then the others sorted by name."""
    lines = [_format_field_line(name, fields.pop(name)) for name in leading_names if name in fields]
    return lines + _format_nested_fields(fields)


def _format_nested_fields(fields: Mapping[str, Any], prefix: str = "") -> list[str]:
    lines: list[str] = []
    for name, value in sorted(fields.items()):
        if isinstance(value, dict):
            lines += _format_nested_fields(value, f"{prefix}{name}.")
        else:
            lines.append(_format_field_line(prefix + name, value))
    return lines


def _format_field_line(name: str, value: object) -> str:
    text = f"\t{name}: '{value}'".replace("\r\n", "\n")
    return printable(
        text.encode("utf-8", "surrogateescape").decode("utf-8", "replace"), None, allowed_chars="\n\t"
    )


def format_warnings(messages: Sequence[str]) -> str:
    """Format the warnings and notes of a logtest reply, followed by a blank line. Return "" if there are none."""
    lines = [f"** Wazuh-Logtest: {text}" for text in messages if text.startswith(("WARNING", "NOTE"))]
    return "\n".join([*lines, ""]) if lines else ""


def get_rule_id_level_and_decoder(output: Mapping[str, Any]) -> list[str]:
    """Return the rule id, level and decoder name of a logtest result, for comparison with the `-U` option.

    Missing values are empty strings.
    """
    rule = output.get("rule", {})
    decoder = output.get("decoder", {})
    return [str(rule.get("id", "")), str(rule.get("level", "")), str(decoder.get("name", ""))]
