"""The facts of all nodes at the master, merged into the order of their events' times. Pure.

Each fact waits REORDER_S for earlier ones of other nodes. So a sequence across hosts is seen in its true order, and a
new master that gets the same facts again raises the same alerts.

A restricted node may report only its own agents, but their statuses take another way than their facts. So the inbox
holds a fact until a status confirms it, and refuses it only after STATUS_WAIT_S. Other agents' facts pass meanwhile.
"""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from hashlib import blake2b
from typing import NamedTuple, cast

import msgspec

from garrison.analysis.event import STATIC_FIELDS, Fact
from garrison.core.decoding import guard_depth
from garrison.core.limits.rate import RateLimit
from garrison.correlation.messages import AgentTest, Report, ReportedEvent, ReportedFact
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

STATUS_WAIT_S, STATUS_POLL_S = 60.0, 0.25
"""Time for which a fact of a restricted node is held without a fitting status of its agent, and between two checks."""

MAX_HELD_BYTES, HELD_FACT_BYTES = 8 << 20, 1_000
"""Memory of the held facts of one restricted node, and of the objects of one such fact. Further ones are refused."""

MAX_REPEATED = 8_000
"""A held fact makes its node keep all later ones, until the master has counted this many other items.

A new master gets those again, and recognizes only the last 16,000 (`sharing/scope_log.rs`).
"""

OWN_SESSION = 0
"""The key of the master's own items. In `list_counted`, its number counts all items that the inbox has yielded."""

MAX_SESSIONS = 2_000
"""Sessions of other nodes whose numbers are kept; the one that reported least recently goes first."""

_decode_reported: Callable[[msgspec.Raw | bytes], ReportedFact | ReportedEvent] = guard_depth(
    msgspec.msgpack.Decoder(ReportedFact | ReportedEvent).decode
)


@dataclass(slots=True)
class _Reporter:
    received: int
    backlog_at: float = 0.0
    """The time of the last fact of a report that had more behind it."""
    reported_at: float = 0.0


class _HeldFact(NamedTuple):
    encoded: bytes
    at: float
    session: int
    number: int
    held_at: float
    taken_before: int


@dataclass(slots=True)
class _RestrictedNode:
    name: str
    may_report: AgentTest
    held: dict[str, deque[_HeldFact]] = field(default_factory=dict)
    """The facts that wait for a status, by agent, oldest first."""
    held_bytes: int = 0


class Inbox:
    """The facts that wait in one term of the master. `now` is monotonic, and `timestamp` is the time of day."""

    def __init__(self, term: int, opens_at: float) -> None:
        self.term = term
        self.refused = 0
        self.has_peers = False
        """True if another node could become the master. The inbox then keeps its own items until they are durable."""
        self._opens_at = opens_at
        self._waiting: list[tuple[float, int, int, Item]] = []
        self._size = self._own_number = self._taken = self._own_counted_size = 0
        self._own_counted: deque[tuple[int, Item]] = deque()
        self._own_dropped: deque[int] = deque()
        """The numbers of the own items beyond MAX_REPEATED or MAX_OUTBOX_BYTES that are not durable yet."""
        self._reporters: dict[int, _Reporter] = {}
        self._restricted: dict[str, _RestrictedNode] = {}
        self._budgets = RateLimit(burst=RESTRICTED_BURST, per_s=RESTRICTED_PER_S)
        self._checks_at = 0.0

    def __bool__(self) -> bool:
        return bool(self._waiting) or any(node.held for node in self._restricted.values())

    def add_own(self, item: Item) -> None:
        """Add an item of the master's own events."""
        self._own_number += 1
        self._push(item, OWN_SESSION, self._own_number)

    def forget_own(self, durable: int) -> None:
        """Forget the master's own items before this number of `list_counted`, because a backup node has them."""
        while self._own_counted and self._own_counted[0][0] < durable:
            self._pop_own()
        while self._own_dropped and self._own_dropped[0] < durable:
            self._own_dropped.popleft()

    def _keep_own(self, item: Item) -> None:
        self._own_counted.append((self._taken, item))
        self._own_counted_size += item.size
        while len(self._own_counted) > MAX_REPEATED or self._own_counted_size > MAX_OUTBOX_BYTES:
            self._own_dropped.append(self._pop_own())

    def _pop_own(self) -> int:
        number, item = self._own_counted.popleft()
        self._own_counted_size -= item.size
        return number

    def count_own_dropped(self) -> int:
        """Return the number of own items that are not durable, and that `list_own_counted` has no room for."""
        return len(self._own_dropped)

    def list_own_counted(self) -> list[Item]:
        """Return the master's own items that it has counted, and that the next master may lack."""
        return [item for _, item in self._own_counted]

    def _push(self, item: Item, session: int, number: int) -> None:
        heapq.heappush(self._waiting, (item.at, session, number, item))
        self._size += item.size

    def add_report(
        self, node: str, report: Report, may_report: AgentTest | None, now: float, timestamp: float
    ) -> int:
        """Take the new items of a report, and return the number of the first that is still missing.

        With `may_report`, the node is restricted. It can then neither hold up other nodes nor mark an alert as written.
        """
        session = session_key(node, report.session)
        reporter = self._reporters.pop(session, None) or _Reporter(report.first)
        self._reporters[session] = reporter
        if len(self._reporters) > MAX_SESSIONS:
            del self._reporters[next(iter(self._reporters))]
        if may_report is not None and node not in self._restricted:
            self._restricted[node] = _RestrictedNode(node, may_report)
        offset_s = find_clock_offset(report, timestamp)
        reporter.reported_at, reporter.backlog_at = now, 0.0
        for number, encoded in enumerate(report.items, report.first):
            if number < reporter.received:
                continue
            if self._size > MAX_OUTBOX_BYTES:
                break
            reporter.received = number + 1
            reported = _decode_item(encoded)
            if reported is None:
                self.refused += 1
                continue
            at = min(max(0.0, reported.at + offset_s), timestamp + MAX_CLOCK_OFFSET_S)
            if may_report is None:
                reporter.backlog_at = at if report.has_more else 0.0
                self._push(to_item(reported, at, now), session, number)
            else:
                fact = _HeldFact(bytes(encoded), at, session, number, now, self._taken)
                self._add_restricted(self._restricted[node], reported, fact, now)
        return reporter.received

    def _add_restricted(
        self, node: _RestrictedNode, reported: ReportedFact | ReportedEvent, fact: _HeldFact, now: float
    ) -> None:
        if not isinstance(reported, ReportedFact) or not reported.event.static.keys() <= set(STATIC_FIELDS):
            self.refused += 1
            return
        agent, size = reported.event.agent_id.decode("latin-1"), HELD_FACT_BYTES + len(fact.encoded)
        if agent not in node.held and node.may_report(agent, fact.at):
            self._admit(node, reported, fact, now)
        elif node.held_bytes + size > MAX_HELD_BYTES:
            self.refused += 1
        else:
            node.held.setdefault(agent, deque()).append(fact)
            node.held_bytes += size

    def _admit(self, node: _RestrictedNode, reported: ReportedFact, fact: _HeldFact, now: float) -> None:
        """Queue a fact about one of the node's agents, if the node's budget allows it."""
        if not self._budgets.try_acquire(node.name, now):
            self.refused += 1
            return
        item = to_item(reported, fact.at, now)
        item.raised, item.token = None, session_key(node.name, item.token)
        # A forged `extra` could make the alert unwritable after the count is spent.
        cast(Fact, item.content).event.extra = None
        self._push(item, fact.session, fact.number)

    def _check_held(self, node: _RestrictedNode, now: float) -> None:
        """Admit the held facts that a status confirms now, and refuse those that have waited too long."""
        for agent, facts in list(node.held.items()):
            while facts:
                if node.may_report(agent, facts[0].at):
                    self._admit(node, cast(ReportedFact, _decode_reported(facts[0].encoded)), facts[0], now)
                elif now - facts[0].held_at >= STATUS_WAIT_S:
                    self.refused += 1
                else:
                    break
                node.held_bytes -= HELD_FACT_BYTES + len(facts.popleft().encoded)
            if not facts:
                del node.held[agent]

    def take_due(self, now: float, timestamp: float, delay_s: float = REORDER_S) -> Iterator[Item]:
        """Remove and yield the items that have waited `delay_s`, oldest first. Without a delay, yield all."""
        if now >= self._checks_at:
            self._checks_at = now + STATUS_POLL_S
            for node in self._restricted.values():
                self._check_held(node, now)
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
            if heapq.heappop(waiting)[1] == OWN_SESSION and self.has_peers:
                self._keep_own(item)
            self._size -= item.size
            self._taken += 1
            yield item

    def list_counted(self) -> dict[int, int]:
        """Return for each `session_key` the number before which its node need not keep the items."""
        counted = {session: reporter.received for session, reporter in self._reporters.items()}
        held = [
            (fact.session, fact.number)
            for node in self._restricted.values()
            for facts in node.held.values()
            for fact in facts
            if self._taken - fact.taken_before < MAX_REPEATED
        ]
        for session, number in held + [entry[1:3] for entry in self._waiting]:
            if session in counted:
                counted[session] = min(counted[session], number)
        return counted | ({OWN_SESSION: self._taken} if self._own_counted else {})


def _decode_item(encoded: msgspec.Raw) -> ReportedFact | ReportedEvent | None:
    try:
        return _decode_reported(encoded)
    except ValueError:
        return None


def session_key(node: str, number: int) -> int:
    """Return a number for a node's session or token that no other node can choose."""
    return int.from_bytes(blake2b(b"%d %b" % (number, node.encode()), digest_size=8).digest(), "big") >> 1


def find_clock_offset(report: Report, timestamp: float) -> float:
    """Return the seconds to add to the times of a report; 0 for a node whose clock is about right."""
    offset_s = timestamp - report.sent_at
    return offset_s if abs(offset_s) > MAX_CLOCK_OFFSET_S else 0.0
