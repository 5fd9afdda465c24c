"""The state that an analyzer keeps between events. Analyzers of later rulesets go on with the same one.

A rule whose id and XML are unchanged keeps its match counter and its `ignore` period. All counts stay, so a burst that
began before a reload is still detected. Source: docs/decisions/040-memory-of-detection.md.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from garrison.analysis.modules.assessment_results import AssessmentResults
from garrison.analysis.modules.dispatch import ModuleMemory
from garrison.analysis.native import Memory
from garrison.core.log import printable

DEFAULT_BYTES: Final = 256 << 20
"""The default of `garrison.detection_memory_mb`."""

STORED: Final = b"stored"
"""The sender of entries that were loaded from disk without one. The next sender that writes such an entry owns it."""

DifferenceKey = tuple[bytes, int]
"""The host name and the rule id of a stored `check_diff` log."""
SeenLine = tuple[bytes, bytes]
"""The sender's id and the text of a first-seen line."""


class Cut(NamedTuple):
    """The entries that one sender and topic lost before their expiry. `at` is the Unix time of the last loss."""

    sender: bytes
    kind: str
    subject: bytes
    entries: int
    at: float


class State:
    """The core's `memory`, which may use at most `memory_bytes`, and that of the modules which Python decodes."""

    def __init__(self, memory_bytes: int = DEFAULT_BYTES) -> None:
        self.memory = Memory(memory_bytes)
        self.modules = ModuleMemory(AssessmentResults(self.memory))
        self.failed = 0
        """The events that a fault of the product has cost their verdict, until the pipeline counts them."""

    def get_drop_counts(self) -> Mapping[str, int]:
        """Return counts by cause: evicted entries, events that lost fields, stopped searches, undecodable messages."""
        memory = self.memory
        return {
            **memory.count_evicted(),
            "fields": memory.lacking_fields,
            "unfinished": memory.unfinished,
            "modules": self.modules.evicted_count,
            "undecoded": memory.undecoded,
        }

    def list_cuts(self) -> list[Cut]:
        """Return the records of evictions, oldest first."""
        return [Cut(*row) for row in self.memory.list_cuts()]

    def describe_last_refusal(self) -> str:
        """Return the location of the last message that could not be decoded, and the reason."""
        location, reason = self.memory.last_refusal
        return f"{printable(location, 100)}: {reason}"
