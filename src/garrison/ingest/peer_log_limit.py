"""Limits the log lines that peers cause. Pure.

Each source has a rate limit, and all sources share a larger one. Lines that differ only in the agent are of one kind: the
first lines of each kind are written in a minute, and one line gives the number of the others. An operator sees the flood,
and the disk does not fill up. A source is an IPv4 address or an IPv6 network of 64 bits. Source: security class T8.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from garrison.core.limits.rate import RateLimit
from garrison.wire.address import host_prefix

SUMMARIZE_EVERY_S = 60.0

MAX_OF_KIND = 20
"""Lines of one kind in a minute."""

MAX_KINDS = 100
"""Kinds of suppressed lines that a summary tells apart."""
_KIND = re.compile(r"(?:\(\d+\): )?[^'\[\d(]*")


@dataclass(slots=True)
class _HeldBack:
    """Lines of one kind that were not written."""

    count: int
    last: str


class PeerLogLimit:
    """The limits of one server."""

    def __init__(self) -> None:
        self._of_source = RateLimit(burst=20, per_s=2)
        self._of_all = RateLimit(burst=200, per_s=20)
        self._of_kind: dict[str, int] = {}
        self._held_back: dict[str, _HeldBack] = {}
        self._summarized_at = 0.0

    def allows(self, source: str, text: str, now: float) -> bool:
        """True when a line that `source` causes may be written; otherwise it is counted."""
        kind = _message_prefix(text)
        written = self._of_kind.get(kind, 0)
        if written < MAX_OF_KIND and self._of_source.allows(host_prefix(source), now):
            if self._of_all.allows("", now):
                if len(self._of_kind) < MAX_KINDS:
                    self._of_kind[kind] = written + 1
                return True
        held = self._held_back.get(kind)
        if held is not None:
            held.count, held.last = held.count + 1, text
        elif len(self._held_back) < MAX_KINDS:
            self._held_back[kind] = _HeldBack(1, text)
        return False

    def summaries(self, now: float) -> list[str]:
        """Returns a line for each kind that was held back, once a minute."""
        if now - self._summarized_at < SUMMARIZE_EVERY_S:
            return []
        held, self._held_back = self._held_back, {}
        self._summarized_at = now
        self._of_kind.clear()
        return [
            f"{suppressed.count} more lines like this since the last minute: {suppressed.last}"
            for suppressed in held.values()
        ]


def _message_prefix(text: str) -> str:
    """The text of a line before the first name or number, such as `(1408): Invalid ID `."""
    match = _KIND.match(text)
    return match[0] if match is not None else ""
