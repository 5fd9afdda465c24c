"""The ids of the last numbered events, so that an event that comes twice is analyzed once.

They are saved at the end of the process, one in each line. A node that stops while its disk fails keeps its alerts for
the next start, but has sent no receipts, so the agents send the events again.
"""

from __future__ import annotations

import logging
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.core.files import write_atomic

MAX_RECENT_IDS = 50_000
"""Ids in each of two generations, about 10 MB in all."""

log = logging.getLogger(__name__)


class RecentEventIds:
    """At least the last MAX_RECENT_IDS ids. A failure of the file causes repeats, and never a loss."""

    def __init__(self) -> None:
        self._newer: set[bytes] = set()
        self._older: set[bytes] = set()
        self.fatal: set[bytes] = set()
        """Events that ended the process. They never count as new."""

    def is_new(self, identity: bytes) -> bool:
        """True for the first call with an id."""
        if identity in self._newer or identity in self._older or identity in self.fatal:
            return False
        if len(self._newer) >= MAX_RECENT_IDS:
            self._older, self._newer = self._newer, set()
        self._newer.add(identity)
        return True

    def load(self, path: Path) -> None:
        """Take the ids of an earlier process."""
        try:
            self._older = set(path.read_bytes().split()[: 2 * MAX_RECENT_IDS])
        except FileNotFoundError:
            return
        except OSError as error:
            log.warning("%s cannot be read, so some alerts may be repeated: %s", path, error.strerror)

    def save(self, path: Path) -> None:
        """Save the ids. All their events must be written."""
        try:
            if self._newer:
                write_atomic(path, b"\n".join([*self._newer, *self._older]), durable=False)
        except StoreError as error:
            log.warning("The next start may repeat some alerts: %s", error)
