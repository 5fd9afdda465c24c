"""Parses the lines of `logs/ossec.log` into JSON objects. Pure.

    2026/03/01 08:15:30 wazuh-remoted: INFO: text     (the host's local time)

A line without this prefix continues the previous entry. Source: docs/protocol/http-api.md 2.5.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Any

from garrison.api.http.listing import build_list_shape

MAX_LINES = 2000
MAX_BYTES = 2 << 20
"""Maximum number of bytes that an API call reads from the end of `ossec.log`, as in Wazuh 4.x.

For a longer log, the response has `TRUNCATION_HINT` in `data.hints`.
"""
TRUNCATION_HINT = (
    f"only the last {MAX_LINES} lines or {MAX_BYTES >> 20} MiB were read; logs/ossec.log has older lines"
)

MAX_LIMIT = 500
"""Maximum number of log lines per page, as in Wazuh 4.x."""

LEVELS = ("critical", "debug", "debug2", "error", "info", "warning")
SHAPE = build_list_shape(["timestamp", "tag", "level", "description"], default_sort="-timestamp")

_LINE = re.compile(r"(\d{4}/\d\d/\d\d \d\d:\d\d:\d\d) (\S{1,100}?)(?:\[\d+\])?: (?:(\w+): )?(.*)", re.DOTALL)


def parse_log_entries(text: str) -> list[dict[str, Any]]:
    """Parse the tail of `ossec.log` into log entries, oldest first. An incomplete first line is skipped."""
    entries: list[dict[str, Any]] = []
    for line in text.splitlines()[-MAX_LINES:]:
        if (match := _LINE.fullmatch(line)) is not None and (
            item := _build_log_entry(*match.groups())
        ) is not None:
            entries.append(item)
        elif entries:
            entries[-1]["description"] += f"\n{line}"
    return entries


def _build_log_entry(timestamp: str, tag: str, level: str | None, text: str) -> dict[str, Any] | None:
    try:
        moment = datetime.strptime(timestamp, "%Y/%m/%d %H:%M:%S").astimezone(UTC)
    except (ValueError, OverflowError):
        return None
    level_name = (level or "info").lower()
    if level_name not in LEVELS:
        level_name, text = "info", f"{level}: {text}"
    return {
        "timestamp": moment.strftime("%Y-%m-%dT%H:%M:%SZ"),
        "tag": tag,
        "level": level_name,
        "description": text,
    }


def filter_log_entries(
    items: Iterable[dict[str, Any]], tag: str | None, level: str | None
) -> list[dict[str, Any]]:
    """Return the log entries with the given tag and level. A filter that is None matches every entry."""
    return [
        entry
        for entry in items
        if (tag is None or entry["tag"].lower() == tag) and (level is None or entry["level"] == level)
    ]


def count_by_tag_and_level(items: Iterable[dict[str, Any]]) -> list[dict[str, dict[str, int]]]:
    """Count the log entries of each tag by log level."""
    counts_by_tag: dict[str, dict[str, int]] = {}
    for entry in items:
        zero_counts = dict.fromkeys(("all", "info", "error", "critical", "warning", "debug"), 0)
        tag_counts = counts_by_tag.setdefault(entry["tag"], zero_counts)
        tag_counts["all"] += 1
        tag_counts["debug" if entry["level"] == "debug2" else entry["level"]] += 1
    return [{tag: counts_by_tag[tag]} for tag in sorted(counts_by_tag)]
