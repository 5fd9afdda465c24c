"""The text of the log test: the three phases that operators know. Pure.

Source: docs/protocol/alerts.md 8.5.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from garrison.core.log import printable


def format_phases(output: Mapping[str, Any], *, alert: bool, debug: Sequence[str] | None = None) -> str:
    """Return the phases of one reply's `output`; `debug` holds the texts of `rules_debug`."""
    header = dict(output.get("predecoder", {}))
    lines = ["**Phase 1: Completed pre-decoding."]
    if "full_log" in output:
        lines.append(_format_field_line("full event", output["full_log"]))
    lines += _format_members_in_order(header, ("timestamp", "hostname", "program_name"))
    lines += ["", "**Phase 2: Completed decoding."]
    decoder = dict(output.get("decoder", {}))
    if decoder:
        lines += _format_members_in_order(decoder, ("name", "parent"))
        lines += _format_nested_members(output.get("data", {}))
    else:
        lines.append("\tNo decoder matched.")
    if debug is not None:
        lines += ["", "**Rule debugging:"]
        lines += [("\t\t" if text.startswith("*") else "\t") + text for text in debug]
    rule = dict(output.get("rule", {}))
    if rule:
        lines += ["", "**Phase 3: Completed filtering (rules)."]
        lines += _format_members_in_order(rule, ("id", "level", "description", "groups", "firedtimes"))
        if alert:
            lines.append("**Alert to be generated.")
    return "\n".join(lines)


def format_sigma_matches(answer: Mapping[str, Any]) -> str:
    """Return the matching rules in the member `sigma` of a reply."""
    lines = ["", "**Sigma rules:"]
    for match in answer["output"]["rule"]["sigma"]:
        lines.append(_format_field_line(f"{match['id']} (level {match['level']})", match["description"]))
    return "\n".join([*lines, "**Alert to be generated."] if answer["alert"] else lines)


def _format_members_in_order(members: dict[str, Any], first: Sequence[str]) -> list[str]:
    """Return the members in `first` in that order, then the others by name."""
    lines = [_format_field_line(name, members.pop(name)) for name in first if name in members]
    return lines + _format_nested_members(members)


def _format_nested_members(members: Mapping[str, Any], prefix: str = "") -> list[str]:
    lines: list[str] = []
    for name, value in sorted(members.items()):
        if isinstance(value, dict):
            lines += _format_nested_members(value, f"{prefix}{name}.")
        else:
            lines.append(_format_field_line(prefix + name, value))
    return lines


def _format_field_line(name: str, value: object) -> str:
    text = f"\t{name}: '{value}'".replace("\r\n", "\n")
    return printable(text.encode("utf-8", "surrogateescape").decode("utf-8", "replace"), None, keeps="\n\t")


def format_warnings(messages: Sequence[str]) -> str:
    """Return the warnings of a reply, followed by an empty line; empty without any."""
    lines = [f"** Wazuh-Logtest: {text}" for text in messages if text.startswith("WARNING")]
    return "\n".join([*lines, ""]) if lines else ""


def expected_fields(output: Mapping[str, Any]) -> list[str]:
    """Return rule, level and decoder as `-U` expects them; empty texts for missing ones."""
    rule = output.get("rule", {})
    decoder = output.get("decoder", {})
    return [str(rule.get("id", "")), str(rule.get("level", "")), str(decoder.get("name", ""))]
