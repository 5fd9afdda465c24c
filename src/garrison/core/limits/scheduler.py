"""Bounds the events that are processed in one turn of the event loop, and queues the other peers. Pure.

    spend(n) ... is_spent ──▶ new data waits      begin ──▶ next, next, ... None

A thousand agents that send at once are all read in one turn of the loop. Without a bound that turn would take
seconds, in which no alert is written and no lease is renewed. Therefore a turn has a maximum of events. Later peers
wait in order, and are not read until their turn. One read of each waits in memory, so the number of waiting peers is
bounded too.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Generic, TypeVar

MAX_EVENTS = 512
"""Some tens of milliseconds with analysis."""

EVENT_BYTES = 1024
"""This much text counts as one more event, because large messages take longer."""

MAX_WAITING = 2048

P = TypeVar("P")


class FairScheduler(Generic[P]):
    """The current turn, and the peers that wait for the next one."""

    def __init__(self, maximum: int = MAX_EVENTS, max_waiting: int = MAX_WAITING) -> None:
        self._maximum = maximum
        self._max_waiting = max_waiting
        self._spent = 0
        self._turns = 0
        self._waiting: OrderedDict[P, None] = OrderedDict()

    def __len__(self) -> int:
        """Number of waiting peers."""
        return len(self._waiting)

    def __contains__(self, peer: P) -> bool:
        return peer in self._waiting

    @property
    def is_spent(self) -> bool:
        """True when new data has to wait."""
        return self._spent >= self._maximum and len(self._waiting) < self._max_waiting

    def spend(self, events: int) -> None:
        """Counts processed events."""
        self._spent += events

    def spend_messages(self, messages: int, size_bytes: int) -> None:
        """Counts the decrypted messages of a waiting peer, because they take time also if they are no events."""
        self._spent += messages + size_bytes // EVENT_BYTES

    def wait(self, peer: P) -> None:
        """Queues a peer whose data is not yet processed."""
        self._waiting.setdefault(peer)

    def begin(self) -> None:
        """Begins a new turn of the loop, in which each waiting peer is served at most once."""
        self._spent, self._turns = 0, len(self._waiting)

    def next(self) -> P | None:
        """Removes and returns the next peer; None when the turn is spent or every peer was served."""
        if self._spent >= self._maximum or not self._turns or not self._waiting:
            return None
        self._turns -= 1
        return self._waiting.popitem(last=False)[0]

    def leave(self, peer: P) -> None:
        """Removes a closed peer."""
        self._waiting.pop(peer, None)
