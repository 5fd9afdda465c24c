"""Remembers the ids of recent events, so that an event that arrives twice is analyzed only once.

The ids are saved to a file, one per line, when the process ends. A node that stops while its disk fails keeps its
alerts for the next start, but has sent no receipts, so the agents send the events again.
"""

from __future__ import annotations

import logging
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.core.files import write_atomic

MAX_RECENT_IDS = 50_000
"""Maximum number of event ids in each of the two generations of the duplicate filter, about 10 MB in total."""

log = logging.getLogger(__name__)


class RecentEventIds:
    """Detects duplicate events by remembering at least the last MAX_RECENT_IDS event ids.

    Losing its file can cause duplicates, but never a lost event.
    """

    def __init__(self) -> None:
        self._newer: set[bytes] = set()
        self._older: set[bytes] = set()
        self.fatal: set[bytes] = set()
        """The ids of events that crashed the process. These events are always skipped as duplicates."""

    def add_if_new(self, event_id: bytes) -> bool:
        """Remember an event id, and return True if it was not seen recently."""
        if event_id in self._newer or event_id in self._older or event_id in self.fatal:
            return False
        if len(self._newer) >= MAX_RECENT_IDS:
            self._older, self._newer = self._newer, set()
        self._newer.add(event_id)
        return True

    def load(self, path: Path) -> None:
        """Load the event ids that an earlier process saved."""
        try:
            self._older = set(path.read_bytes().split()[: 2 * MAX_RECENT_IDS])
        except FileNotFoundError:
            return
        except OSError as error:
            log.warning("%s cannot be read, so some alerts may be repeated: %s", path, error.strerror)

    def save(self, path: Path) -> None:
        """Save the recent event ids to a file. Call this only after all these events are written."""
        try:
            if self._newer:
                write_atomic(path, b"\n".join([*self._newer, *self._older]), durable=False)
        except StoreError as error:
            log.warning("The next start may repeat some alerts: %s", error)
