"""Lines of `logs/ossec.log` as JSON objects. Pure.

    2026/03/01 08:15:30 wazuh-remoted: INFO: text     (the host's local time)

A line without this beginning continues the line before it. Source: docs/protocol/http-api.md 2.5.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Any

from garrison.api.http.listing import build_list_shape

MAX_LINES = 2000
MAX_BYTES = 2 << 20
"""The end of the log that a call reads, as in 4.x. The answer about a longer log has `CUT_HINT` in `data.hints`."""
CUT_HINT = (
    f"only the last {MAX_LINES} lines or {MAX_BYTES >> 20} MiB were read; logs/ossec.log has older lines"
)

MAX_LIMIT = 500
"""Lines of a page, as in 4.x."""

LEVELS = ("critical", "debug", "debug2", "error", "info", "warning")
SHAPE = build_list_shape(["timestamp", "tag", "level", "description"], order="-timestamp")

_LINE = re.compile(r"(\d{4}/\d\d/\d\d \d\d:\d\d:\d\d) (\S{1,100}?)(?:\[\d+\])?: (?:(\w+): )?(.*)", re.DOTALL)


def read_lines(text: str) -> list[dict[str, Any]]:
    """The items in the last part of a log, in its order. An incomplete first line is left out."""
    entries: list[dict[str, Any]] = []
    for line in text.splitlines()[-MAX_LINES:]:
        if (match := _LINE.fullmatch(line)) is not None and (
            item := _build_log_entry(*match.groups())
        ) is not None:
            entries.append(item)
        elif entries:
            entries[-1]["description"] += f"\n{line}"
    return entries


def _build_log_entry(at: str, tag: str, level: str | None, text: str) -> dict[str, Any] | None:
    try:
        moment = datetime.strptime(at, "%Y/%m/%d %H:%M:%S").astimezone(UTC)
    except (ValueError, OverflowError):
        return None
    word = (level or "info").lower()
    if word not in LEVELS:
        word, text = "info", f"{level}: {text}"
    return {
        "timestamp": moment.strftime("%Y-%m-%dT%H:%M:%SZ"),
        "tag": tag,
        "level": word,
        "description": text,
    }


def filter_log_entries(
    items: Iterable[dict[str, Any]], tag: str | None, level: str | None
) -> list[dict[str, Any]]:
    """The items with the given tag and level; None accepts all."""
    return [
        entry
        for entry in items
        if (tag is None or entry["tag"].lower() == tag) and (level is None or entry["level"] == level)
    ]


def count_by_tag_and_level(items: Iterable[dict[str, Any]]) -> list[dict[str, dict[str, int]]]:
    """Number of lines by tag and level."""
    counts_by_tag: dict[str, dict[str, int]] = {}
    for entry in items:
        words = dict.fromkeys(("all", "info", "error", "critical", "warning", "debug"), 0)
        of_tag = counts_by_tag.setdefault(entry["tag"], words)
        of_tag["all"] += 1
        of_tag["debug" if entry["level"] == "debug2" else entry["level"]] += 1
    return [{tag: counts_by_tag[tag]} for tag in sorted(counts_by_tag)]
