"""Finds the periods whose events a node has lost because its disk went back in time. Blocking.

    logs/history/visits.json   {"asked_at": {"m1": 1764090000}, "gaps": [[1764080000, 1764083600]]}

The node records the time of each request of a holder before it answers. So a holder that had an answer after the
recorded time has seen a later state of the disk.
"""

from __future__ import annotations

import logging
from pathlib import Path

from msgspec import Struct

from garrison.coordination.identity.history_info import MAX_COPIES, MAX_EVENT_GAPS, EventGaps, UnixTime
from garrison.core.errors import PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.core.rpc import decode, encode
from garrison.history.folder_store import ensure_history_root

log = logging.getLogger(__name__)


class _Visits(Struct):
    asked_at: dict[str, UnixTime] = {}
    gaps: EventGaps = ()


class VisitStore:
    """The last request of each holder. `gaps` are the lost periods in seconds since 1970, oldest first."""

    def __init__(self, logs: Path) -> None:
        self._logs, self._visits = logs, _Visits()
        try:
            self._visits = decode((logs / "history/visits.json").read_bytes(), _Visits)
        except FileNotFoundError:
            pass
        except (OSError, PeerError) as error:
            log.warning(
                "logs/history/visits.json is unusable, so searches may not name lost events: %s", error
            )

    @property
    def gaps(self) -> EventGaps:
        """The lost periods. Beyond MAX_EVENT_GAPS, the oldest two become one."""
        return self._visits.gaps

    def record(self, holder: str, answered_at: int, asked_at: int, now: int) -> None:
        """Record a request. The holder's clock gives its time and that of its last answer; `now` is this node's."""
        visits = self._visits
        known_at = visits.asked_at.get(holder, answered_at)
        if is_lost := answered_at > known_at:
            gaps = sorted([*visits.gaps, (max(0, known_at + min(0, now - asked_at)), now)])
            if len(gaps) > MAX_EVENT_GAPS:
                gaps[:2] = [(gaps[0][0], max(gaps[0][1], gaps[1][1]))]
            visits.gaps = tuple(gaps)
            log.error(
                "The disk of this node went back by %d s. Its events of that time are lost.",
                asked_at - known_at,
            )
        elif visits.asked_at.get(holder) == max(asked_at, answered_at):
            return
        others = [item for item in visits.asked_at.items() if item[0] != holder][-MAX_COPIES:]
        visits.asked_at = dict([*others, (holder, max(asked_at, answered_at))])
        try:
            write_atomic(ensure_history_root(self._logs) / "visits.json", encode(visits), durable=is_lost)
        except (OSError, StoreError) as error:  # a full disk must not stop the copy, and has its own warning
            log.debug("The holder's request is recorded later: %s", error)
