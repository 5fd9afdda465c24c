"""Alerts as rows of a table. Pure.

An alert has the form of `alerts.json`, with the `node` that wrote it. Its members may have any value, because the log
determines `data`. Alerts that were too long lack most members.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import islice
from typing import Any

from garrison.console.texts.phrases import Phrasebook

MAX_SHOWN = 16_000
"""Characters of a log and of an alert's JSON."""
MAX_FACTS = 40
MAX_FACT = 300
_MAX_DEPTH = 4
"""The shown fields of an alert."""

_PLAIN_NAME = re.compile(r"[A-Za-z0-9_]+(?:[.\-][A-Za-z0-9_]+)*")
_PLAIN_VALUE = re.compile(r"[\w.@+-]+")
MAX_COUNTED = 160
"""The API cuts the values of a count to this length, so these get no link to their search."""
MAX_ASKED = 200
"""Characters of a value that gets a link to its search."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertField:
    """A decoded field. `condition` finds alerts with the same value, and is empty if no query can."""

    name: str
    value: str
    condition: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertRow:
    """One alert in the list."""

    at: str = ""
    level: str = ""
    band: str = ""
    rule: str = ""
    description: str = ""
    count: str = ""
    agent: str = ""
    agent_name: str = ""
    node: str = ""
    decoder: str = ""
    groups: str = ""
    location: str = ""
    mitre: str = ""
    log: str = ""
    json: str = ""
    facts: tuple[AlertField, ...] = ()


MODEL = AlertRow(rule="{rule}", agent="{agent}", node="{node}")
"""The row that the script copies for each live alert. It replaces the words in braces."""


def severity_band(level: int) -> str:
    """Return `low` up to level 6, `medium` up to 11, then `high`."""
    return "high" if level > 11 else "medium" if level > 6 else "low"


def to_alert_row(alert: Mapping[str, Any], *, is_event: bool = False) -> AlertRow:
    """Return the row of an alert, or of an event with its log as the title."""
    title = (
        truncate_text(_format_value(alert.get("full_log")), MAX_FACT)
        if is_event
        else _format_value(get_nested(alert, "rule", "description"))
    )
    level = get_nested(alert, "rule", "level")
    is_level = isinstance(level, int)
    return AlertRow(
        at=_format_value(alert.get("timestamp")),
        level=str(level) if is_level else "",
        band=severity_band(level) if is_level else "",
        rule=_format_value(get_nested(alert, "rule", "id")),
        description=title or _format_value(alert.get("id")),
        count="" if is_event else _series_count(alert),
        agent=_format_value(get_nested(alert, "agent", "id")),
        agent_name=_format_value(get_nested(alert, "agent", "name")),
        node=_format_value(alert.get("node")),
        decoder=_format_value(get_nested(alert, "decoder", "name")),
        groups=_format_value(get_nested(alert, "rule", "groups")),
        location=_format_value(alert.get("location")),
        mitre=_format_mitre(get_nested(alert, "rule", "mitre")),
        log=truncate_text(_format_value(alert.get("full_log"))),
        json=truncate_text(json.dumps(alert, ensure_ascii=False, indent=2)),
        facts=tuple(_extract_fields(alert.get("data"))),
    )


def _series_count(alert: Mapping[str, Any]) -> str:
    count = _format_value(get_nested(alert, "data", "throttle", "count"))
    return count if re.fullmatch(r"[0-9]{1,12}", count) else ""


def with_translations(events: bytes, phrases: Phrasebook) -> bytes:
    """Return whole events of the live stream. Each alert with a known description gets the member `translation`."""

    def extended(line: re.Match[bytes]) -> bytes:
        rule = get_nested(json.loads(line[1]), "rule")
        translation = phrases.translate(
            f"rule {get_nested(rule, 'id')}", _format_value(get_nested(rule, "description"))
        )
        return (
            b'%s,"translation":%s}' % (line[0][:-1], json.dumps(translation).encode())
            if translation
            else line[0]
        )

    return re.sub(rb"(?m)^data: (\{.*\})$", extended, events)


def build_group_rows(counted: Mapping[str, Any], condition: str) -> Iterator[dict[str, Any]]:
    """Yield the groups of a count, each with its `cells` and the `condition` of its records, if a query can say it."""
    for group in counted["groups"]:
        cells = list(zip(counted["by"], group["values"], strict=False))
        can_ask = all(len(value) < MAX_COUNTED for _, value in cells)
        parts = [f"({condition})"] * bool(condition) + [
            build_equality_query(field, value) if value else f"{field}=null" for field, value in cells
        ]
        yield {**group, "cells": cells, "condition": ";".join(parts) if can_ask else ""}


def build_equality_query(field: str, value: str) -> str:
    """Return the query for exactly this value."""
    is_plain = _PLAIN_VALUE.fullmatch(value) and value != "null"
    return f"{field}={value}" if is_plain else "{}='{}'".format(field, value.replace("'", "''"))


def get_nested(alert: Any, *names: str) -> Any:
    """Return a nested member, or None."""
    for name in names:
        alert = alert.get(name) if isinstance(alert, dict) else None
    return alert


def truncate_text(text: str, limit: int = MAX_SHOWN) -> str:
    """Return the text, shortened if it is too long for a page."""
    return text if len(text) <= limit else f"{text[:limit]} …"


def without_rule(condition: str, rule: str, is_events: bool = False) -> str:
    """Return the condition extended by the exclusion of a rule."""
    hidden = f"(rule.id!={rule},rule.id=null)" if is_events else f"rule.id!={rule}"
    if not condition:
        return hidden
    return f"({condition});{hidden}" if re.search(r"(?i),|\bor\b", condition) else f"{condition};{hidden}"


def _format_value(value: Any) -> str:
    if value is None:
        return ""
    if isinstance(value, list):
        return ", ".join(_format_value(element) for element in value[:MAX_FACTS])
    if isinstance(value, str):
        return value
    return json.dumps(value, ensure_ascii=False)


def _format_mitre(found: Any) -> str:
    """Return `T1110 Brute Force, T1078 Valid Accounts`."""
    ids, names = get_nested(found, "id"), get_nested(found, "technique")
    ids = ids if isinstance(ids, list) else []
    names = names if isinstance(names, list) else []
    return ", ".join(
        " ".join(
            (_format_value(technique_id), _format_value(names[place]) if place < len(names) else "")
        ).strip()
        for place, technique_id in enumerate(ids)
    )


def _extract_fields(data: Any) -> Iterator[AlertField]:
    for name, value, is_single in islice(_flatten_fields(data, "", 0), MAX_FACTS):
        can_ask = _PLAIN_NAME.fullmatch(name) and len(value) <= MAX_ASKED and "\0" not in value and is_single
        yield AlertField(
            name=name,
            value=truncate_text(value, MAX_FACT),
            condition=build_equality_query(f"data.{name}", value) if can_ask else "",
        )


def _flatten_fields(value: Any, name: str, depth: int) -> Iterator[tuple[str, str, bool]]:
    if isinstance(value, dict) and depth < _MAX_DEPTH:
        for inner, child in value.items():
            yield from _flatten_fields(child, f"{name}.{inner}" if name else inner, depth + 1)
    elif name and value not in (None, ""):
        is_single = not isinstance(value, dict) and (not isinstance(value, list) or len(value) == 1)
        yield name, _format_value(value), is_single


def list_node_errors(data: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the nodes with missing alerts, each with the reason."""
    return [
        (node, node_status["fault"])
        for node, node_status in data.get("nodes", {}).items()
        if node_status["fault"]
    ]
