"""The facts of all nodes at the master, merged into the order of their events' times. Pure.

Each fact waits REORDER_S for earlier ones of other nodes. So a sequence across hosts is seen in its true order, and a
new master that gets the same facts again raises the same alerts.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator
from dataclasses import dataclass
from hashlib import blake2b

import msgspec

from garrison.analysis.event import STATIC_FIELDS, Fact
from garrison.correlation.messages import Report, ReportedEvent, ReportedFact
from garrison.correlation.outbox import MAX_OUTBOX_BYTES, Item, to_item

REORDER_S = 0.8
"""Time for which a fact waits. It covers the interval of the reports, and their way to the master.

With the interval of the checkpoints it must stay under two seconds, because the master's own facts have no other copy.
"""

NEW_TERM_S = 1.5
"""Time for all nodes to find a new master and to send their kept facts again."""

BACKLOG_S = 2.0
"""Later facts wait this long for the next report of a node that is catching up."""

MAX_CLOCK_OFFSET_S = 2.0
"""The times of a node whose clock differs by more are moved to the master's clock."""

RESTRICTED_PER_S, RESTRICTED_BURST = 500.0, 5_000.0
"""The facts that one restricted node may report. Further ones are refused, and the status says so."""

MAX_SESSIONS = 2_000
"""Sessions of other nodes whose numbers are kept; the one that reported least recently goes first."""

_ITEM_DECODER: msgspec.msgpack.Decoder[ReportedFact | ReportedEvent] = msgspec.msgpack.Decoder(
    ReportedFact | ReportedEvent
)


@dataclass(slots=True)
class _Reporter:
    received: int
    backlog_at: float = 0.0
    """The time of the last fact of a report that had more behind it."""
    reported_at: float = 0.0


class Inbox:
    """The facts that wait in one term of the master. `now` is monotonic, and `timestamp` is the time of day."""

    def __init__(self, term: int, opens_at: float) -> None:
        self.term = term
        self.refused = 0
        self._opens_at = opens_at
        self._waiting: list[tuple[float, int, int, Item]] = []
        self._size = self._own_number = 0
        self._reporters: dict[int, _Reporter] = {}
        self._budgets: dict[str, tuple[float, float]] = {}

    def __len__(self) -> int:
        return len(self._waiting)

    def add_own(self, item: Item) -> None:
        """Add an item of the master's own events."""
        self._own_number += 1
        self._push(item, 0, self._own_number)

    def _push(self, item: Item, session: int, number: int) -> None:
        heapq.heappush(self._waiting, (item.at, session, number, item))
        self._size += item.size

    def add_report(
        self, node: str, report: Report, only_agents: set[bytes] | None, now: float, timestamp: float
    ) -> int:
        """Take the new items of a report, and return the number of the first that is still missing.

        With `only_agents`, the node is restricted. It can then neither hold up other nodes nor mark an alert as written.
        """
        session = session_key(node, report.session)
        reporter = self._reporters.pop(session, None) or _Reporter(report.first)
        self._reporters[session] = reporter
        if len(self._reporters) > MAX_SESSIONS:
            del self._reporters[next(iter(self._reporters))]
        offset_s = find_clock_offset(report, timestamp)
        reporter.reported_at, reporter.backlog_at = now, 0.0
        for number, encoded in enumerate(report.items, report.first):
            if number < reporter.received:
                continue
            if self._size > MAX_OUTBOX_BYTES:
                break
            reporter.received = number + 1
            reported = _decode_item(encoded)
            if reported is None or not (
                only_agents is None or self._admit_restricted(node, reported, only_agents, now)
            ):
                self.refused += 1
                continue
            item = to_item(
                reported, min(max(0.0, reported.at + offset_s), timestamp + MAX_CLOCK_OFFSET_S), now
            )
            if only_agents is None:
                reporter.backlog_at = item.at if report.has_more else 0.0
            elif isinstance(item.content, Fact):
                # A forged `extra` could make the alert unwritable after the count is spent.
                item.raised, item.token, item.content.event.extra = None, session_key(node, item.token), None
            self._push(item, session, number)
        return reporter.received

    def _admit_restricted(
        self, node: str, reported: ReportedFact | ReportedEvent, agents: set[bytes], now: float
    ) -> bool:
        """Return True for a well-formed fact about one of `agents`, within the node's budget."""
        if not isinstance(reported, ReportedFact) or reported.event.agent_id not in agents:
            return False
        if not reported.event.static.keys() <= set(STATIC_FIELDS):
            return False
        left, spent_at = self._budgets.get(node, (RESTRICTED_BURST, now))
        left = min(RESTRICTED_BURST, left + (now - spent_at) * RESTRICTED_PER_S)
        self._budgets[node] = (left - (left >= 1), now)
        return left >= 1

    def take_due(self, now: float, timestamp: float, delay_s: float = REORDER_S) -> Iterator[Item]:
        """Remove and yield the items that have waited `delay_s`, oldest first. Without a delay, yield all."""
        waiting = self._waiting
        if not waiting or (delay_s and now < self._opens_at):
            return
        backlogs = [
            reporter.backlog_at
            for reporter in self._reporters.values()
            if reporter.backlog_at and now - reporter.reported_at < BACKLOG_S
        ]
        until = min([timestamp - delay_s, *backlogs])
        max_wait_s = BACKLOG_S if backlogs else delay_s
        while waiting:
            item = waiting[0][3]
            is_due = (
                item.at <= until or now - item.queued_at >= max_wait_s or self._size > MAX_OUTBOX_BYTES // 2
            )
            if delay_s and not is_due:
                return
            heapq.heappop(waiting)
            self._size -= item.size
            yield item

    def list_counted(self) -> dict[int, int]:
        """Return for each `session_key` the number before which all its items have left the inbox."""
        counted = {session: reporter.received for session, reporter in self._reporters.items()}
        for _, session, number, _ in self._waiting:
            if session in counted:
                counted[session] = min(counted[session], number)
        return counted


def _decode_item(encoded: msgspec.Raw) -> ReportedFact | ReportedEvent | None:
    try:
        return _ITEM_DECODER.decode(encoded)
    except (msgspec.MsgspecError, ValueError, RecursionError):
        return None


def session_key(node: str, number: int) -> int:
    """Return a number for a node's session or token that no other node can choose."""
    return int.from_bytes(blake2b(b"%d %b" % (number, node.encode()), digest_size=8).digest(), "big") >> 1


def find_clock_offset(report: Report, timestamp: float) -> float:
    """Return the seconds to add to the times of a report; 0 for a node whose clock is about right."""
    offset_s = timestamp - report.sent_at
    return offset_s if abs(offset_s) > MAX_CLOCK_OFFSET_S else 0.0
