"""Status reports that an acceptor has not sent to the hub yet. Pure.

Only the latest report of each kind is kept for an agent, so that there are at most six for each agent while the hub
is slow.
"""

from __future__ import annotations

from collections.abc import Iterable

from garrison.processes.messages import MAX_UNCHANGED, Report, UnchangedAgents


class PendingReports:
    """The unsent reports, oldest first."""

    def __init__(self) -> None:
        self._waiting: dict[tuple[type[Report], str], Report] = {}
        self._seen: dict[str, str] = {}

    def __len__(self) -> int:
        return len(self._waiting) + len(self._seen)

    def add(self, report: Report) -> None:
        """Adds a report, and replaces an older one of the same kind."""
        key = type(report), report.identity
        self._waiting.pop(key, None)
        self._waiting[key] = report

    def add_seen(self, seen: Iterable[tuple[str, str]]) -> None:
        """Adds agents, each with its session, that repeated their last keepalive."""
        self._seen.update(seen)

    def take_seen(self) -> list[UnchangedAgents]:
        """Removes and returns the repeated keepalives. They are sent after the reports of `take`."""
        rows = list(self._seen.items())
        self._seen.clear()
        return [
            UnchangedAgents(tuple(rows[first : first + MAX_UNCHANGED]))
            for first in range(0, len(rows), MAX_UNCHANGED)
        ]

    def take(self) -> list[Report]:
        """Removes and returns the reports, oldest first."""
        taken = list(self._waiting.values())
        self._waiting.clear()
        return taken
