"""Remembers the ids of recent events, so that an event that arrives twice is analyzed only once.

The ids are saved to a file, one per line, when the process ends. A node that stops while its disk fails keeps its
alerts for the next start, but has sent no receipts, so the agents send the events again.
"""

from __future__ import annotations

import logging
from pathlib import Path

from garrison.analysis.native import RecentIds
from garrison.core.errors import StoreError
from garrison.core.files import write_atomic

log = logging.getLogger(__name__)


class RecentEventIds:
    """Keeps the core's recent event ids in a file. Losing the file can cause duplicates, but never a lost event."""

    def __init__(self) -> None:
        self._ids = RecentIds()
        self.drop_repeats = self._ids.drop_repeats
        self.add_fatal = self._ids.add_fatal

    def load(self, path: Path) -> None:
        """Load the event ids that an earlier process saved."""
        try:
            self._ids.restore(path.read_bytes().split())
        except FileNotFoundError:
            return
        except OSError as error:
            log.warning("%s cannot be read, so some alerts may be repeated: %s", path, error.strerror)

    def save(self, path: Path) -> None:
        """Save the recent event ids to a file. Call this only after all these events are written."""
        try:
            if ids := self._ids.list_changed():
                write_atomic(path, b"\n".join(ids), durable=False)
        except StoreError as error:
            log.warning("The next start may repeat some alerts: %s", error)
