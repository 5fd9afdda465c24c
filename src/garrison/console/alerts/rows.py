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


def band_of(level: int) -> str:
    """Return `low` up to level 6, `medium` up to 11, then `high`."""
    return "high" if level > 11 else "medium" if level > 6 else "low"


def row_of(alert: Mapping[str, Any], *, is_event: bool = False) -> AlertRow:
    """Return the row of an alert, or of an event with its log as the title."""
    title = (
        cut(_text(alert.get("full_log")), MAX_FACT)
        if is_event
        else _text(member(alert, "rule", "description"))
    )
    level = member(alert, "rule", "level")
    is_level = isinstance(level, int)
    return AlertRow(
        at=_text(alert.get("timestamp")),
        level=str(level) if is_level else "",
        band=band_of(level) if is_level else "",
        rule=_text(member(alert, "rule", "id")),
        description=title or _text(alert.get("id")),
        count="" if is_event else _series_count(alert),
        agent=_text(member(alert, "agent", "id")),
        agent_name=_text(member(alert, "agent", "name")),
        node=_text(alert.get("node")),
        decoder=_text(member(alert, "decoder", "name")),
        groups=_text(member(alert, "rule", "groups")),
        location=_text(alert.get("location")),
        mitre=_mitre(member(alert, "rule", "mitre")),
        log=cut(_text(alert.get("full_log"))),
        json=cut(json.dumps(alert, ensure_ascii=False, indent=2)),
        facts=tuple(_facts(alert.get("data"))),
    )


def _series_count(alert: Mapping[str, Any]) -> str:
    count = _text(member(alert, "data", "throttle", "count"))
    return count if re.fullmatch(r"[0-9]{1,12}", count) else ""


def with_translations(events: bytes, phrases: Phrasebook) -> bytes:
    """Return whole events of the live stream. Each alert with a known description gets the member `translation`."""

    def extended(line: re.Match[bytes]) -> bytes:
        rule = member(json.loads(line[1]), "rule")
        found = phrases.translate(f"rule {member(rule, 'id')}", _text(member(rule, "description")))
        return b'%s,"translation":%s}' % (line[0][:-1], json.dumps(found).encode()) if found else line[0]

    return re.sub(rb"(?m)^data: (\{.*\})$", extended, events)


def groups_of(counted: Mapping[str, Any], condition: str) -> Iterator[dict[str, Any]]:
    """Yield the groups of a count, each with its `cells` and the `condition` of its records, if a query can say it."""
    for group in counted["groups"]:
        cells = list(zip(counted["by"], group["values"], strict=False))
        can_ask = all(len(value) < MAX_COUNTED for _, value in cells)
        parts = [f"({condition})"] * bool(condition) + [
            equality(field, value) if value else f"{field}=null" for field, value in cells
        ]
        yield {**group, "cells": cells, "condition": ";".join(parts) if can_ask else ""}


def equality(field: str, value: str) -> str:
    """Return the query for exactly this value."""
    is_plain = _PLAIN_VALUE.fullmatch(value) and value != "null"
    return f"{field}={value}" if is_plain else "{}='{}'".format(field, value.replace("'", "''"))


def member(alert: Any, *names: str) -> Any:
    """Return a nested member, or None."""
    for name in names:
        alert = alert.get(name) if isinstance(alert, dict) else None
    return alert


def cut(text: str, limit: int = MAX_SHOWN) -> str:
    """Return the text, shortened if it is too long for a page."""
    return text if len(text) <= limit else f"{text[:limit]} …"


def without_rule(condition: str, rule: str, is_events: bool = False) -> str:
    """Return the condition extended by the exclusion of a rule."""
    hidden = f"(rule.id!={rule},rule.id=null)" if is_events else f"rule.id!={rule}"
    if not condition:
        return hidden
    return f"({condition});{hidden}" if re.search(r"(?i),|\bor\b", condition) else f"{condition};{hidden}"


def _text(value: Any) -> str:
    if value is None:
        return ""
    if isinstance(value, list):
        return ", ".join(_text(each) for each in value[:MAX_FACTS])
    if isinstance(value, str):
        return value
    return json.dumps(value, ensure_ascii=False)


def _mitre(found: Any) -> str:
    """Return `T1110 Brute Force, T1078 Valid Accounts`."""
    ids, names = member(found, "id"), member(found, "technique")
    ids = ids if isinstance(ids, list) else []
    names = names if isinstance(names, list) else []
    return ", ".join(
        " ".join((_text(each), _text(names[place]) if place < len(names) else "")).strip()
        for place, each in enumerate(ids)
    )


def _facts(data: Any) -> Iterator[AlertField]:
    for name, value, is_single in islice(_leaves(data, "", 0), MAX_FACTS):
        can_ask = _PLAIN_NAME.fullmatch(name) and len(value) <= MAX_ASKED and "\0" not in value and is_single
        yield AlertField(
            name=name,
            value=cut(value, MAX_FACT),
            condition=equality(f"data.{name}", value) if can_ask else "",
        )


def _leaves(value: Any, name: str, depth: int) -> Iterator[tuple[str, str, bool]]:
    if isinstance(value, dict) and depth < _MAX_DEPTH:
        for inner, each in value.items():
            yield from _leaves(each, f"{name}.{inner}" if name else inner, depth + 1)
    elif name and value not in (None, ""):
        is_single = not isinstance(value, dict) and (not isinstance(value, list) or len(value) == 1)
        yield name, _text(value), is_single


def faults_of(data: Mapping[str, Any]) -> list[tuple[str, str]]:
    """Return the nodes with missing alerts, each with the reason."""
    return [(node, told["fault"]) for node, told in data.get("nodes", {}).items() if told["fault"]]
