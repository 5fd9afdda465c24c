"""The result of `garrison migrate check`. Its JSON form is the output of `--json`."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

Reason = Literal[
    "damaged",
    "file_integrity",
    "assessment",
    "windows_event",
    "no_log",
    "several_lines",
    "no_verdict",
    "earlier_events",
    "earlier_state",
    "shifted_count",
]
EXPLANATIONS: dict[Reason, str] = {
    "damaged": "the record is damaged, or has an unknown layout",
    "file_integrity": "file integrity: the record lacks the agent's message",
    "assessment": "configuration assessment: the verdict depends on the earlier results of the host",
    "windows_event": "Windows event: the record lacks the agent's message, and Garrison cannot rebuild it",
    "no_log": "the alert lacks its log (no_full_log), and neither alerts.log nor an archive has it",
    "several_lines": "the log may have several lines, and alerts.log does not mark its end",
    "no_verdict": "archives.log has no verdicts, and the alert files do not tell this one",
    "earlier_events": "the rule counts or ignores by earlier events that are in no archive, or before a restart",
    "earlier_state": "the rule uses if_fts or check_diff, and the former manager remembered older events",
    "shifted_count": "a count raises the same alert, but on another event within its time frame",
}


class RuleMatch(Struct, frozen=True):
    """A verdict: the id and the level of a rule."""

    id: int
    level: int


class Sample(Struct, frozen=True, kw_only=True):
    """One stored record. `file` is relative to the home folder, and `line` counts its uncompressed lines."""

    file: str
    line: int
    time: str
    agent: str
    location: str
    log: str


class Difference(Struct, kw_only=True):
    """All records that had the verdict `before` and would get `after`. None is no rule, or no alert."""

    before: RuleMatch | None
    after: RuleMatch | None
    description: str
    cause: str
    first: str
    last: str
    count: int = 0
    samples: list[Sample] = []


class NotCompared(Struct, kw_only=True):
    """All records that have no comparison for one reason. `rules` counts them by their stored rule."""

    reason: Reason
    explanation: str
    count: int = 0
    rules: dict[int, int] = {}
    samples: list[Sample] = []


class MigrationReport(Struct, kw_only=True):
    """All findings. `records` is the sum of `same`, the differences and the records that were not compared.

    `gaps` name further limits of this check, and `errors` the files that could not be read.
    """

    has_differences: bool = False
    is_complete: bool = False
    rules: int = 0
    files: int = 0
    first: str | None = None
    last: str | None = None
    records: int = 0
    same: int = 0
    differences: list[Difference] = []
    added_alerts: list[Difference] = []
    """The alerts that later layers add to the verdict `before`."""
    unread_sources: list[str] = []
    failing_scripts: list[str] = []
    import_problems: list[str] = []
    not_compared: list[NotCompared] = []
    gaps: list[str] = []
    errors: list[str] = []
    notes: list[str] = []

    def conclude(self) -> None:
        """Sort the findings, and set `has_differences` and `is_complete`."""
        self.differences.sort(key=lambda difference: -difference.count)
        self.added_alerts.sort(key=lambda difference: -difference.count)
        self.not_compared.sort(key=lambda group: -group.count)
        self.has_differences = bool(
            self.differences
            or self.added_alerts
            or self.unread_sources
            or self.failing_scripts
            or self.import_problems
        )
        self.is_complete = not (self.not_compared or self.gaps or self.errors)
