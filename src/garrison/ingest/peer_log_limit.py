"""Limits the log lines that peers cause. Pure.

Each source has a rate limit, and all sources share a larger one. Log lines with the same prefix count as one kind. In
each minute, only the first lines of each kind are written, and a summary line counts the suppressed lines. An operator
sees the flood, and the disk does not fill up. A source is an IPv4 address or an IPv6 network of 64 bits. Source:
security class T8.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from garrison.core.limits.rate import RateLimit
from garrison.wire.address import host_identifying_ip_prefix

SUMMARY_INTERVAL_S = 60.0

MAX_LINES_PER_KIND = 20
"""Maximum number of log lines with the same prefix that are written in a minute."""

MAX_KINDS = 100
"""Maximum number of kinds of suppressed log lines that the summary lists separately."""
_KIND = re.compile(r"(?:\(\d+\): )?[^'\[\d(]*")


@dataclass(slots=True)
class _SuppressedLines:
    """The number of suppressed log lines of one kind, and the text of the last one."""

    count: int
    last: str


class PeerLogLimit:
    """Rate-limits the log lines that peers cause on one server, and counts the suppressed lines."""

    def __init__(self) -> None:
        self._of_source = RateLimit(burst=20, per_s=2)
        self._of_all = RateLimit(burst=200, per_s=20)
        self._of_kind: dict[str, int] = {}
        self._held_back: dict[str, _SuppressedLines] = {}
        self._summarized_at = 0.0

    def should_log(self, source: str, text: str, now: float) -> bool:
        """Return True if a log line caused by the address `source` may be written.

        Otherwise count the line as suppressed.
        """
        kind = _message_prefix(text)
        written = self._of_kind.get(kind, 0)
        if written < MAX_LINES_PER_KIND and self._of_source.try_acquire(
            host_identifying_ip_prefix(source), now
        ):
            if self._of_all.try_acquire("", now):
                if len(self._of_kind) < MAX_KINDS:
                    self._of_kind[kind] = written + 1
                return True
        suppressed = self._held_back.get(kind)
        if suppressed is not None:
            suppressed.count, suppressed.last = suppressed.count + 1, text
        elif len(self._held_back) < MAX_KINDS:
            self._held_back[kind] = _SuppressedLines(1, text)
        return False

    def pop_summaries(self, now: float) -> list[str]:
        """Once a minute, return a summary line for each kind of suppressed log line, and reset the counts."""
        if now - self._summarized_at < SUMMARY_INTERVAL_S:
            return []
        by_kind, self._held_back = self._held_back, {}
        self._summarized_at = now
        self._of_kind.clear()
        return [
            f"{suppressed.count} more lines like this since the last minute: {suppressed.last}"
            for suppressed in by_kind.values()
        ]


def _message_prefix(text: str) -> str:
    """Return the start of a log line up to its first name or number, such as `(1408): Invalid ID `."""
    match = _KIND.match(text)
    return match[0] if match is not None else ""
