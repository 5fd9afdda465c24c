"""Counters of sent and received messages, which protect against replayed messages. Pure.

A sender has one pair (global, local) for all of its peers; `local` counts from 1 to 9997. The file holds `G:L:` at
offset 0 and is never truncated, so only its first two numbers count.
Source: docs/protocol/agent-channel.md 3.6.
"""

from __future__ import annotations

import re
from enum import Enum
from typing import NamedTuple

LOCAL_END = 9997
WRAP = 1 << 32
_PAIR = re.compile(r"(\d{1,10}):(\d{1,10}):")


class Counters(NamedTuple):
    """The pair of global and local counters that numbers a message. Pairs compare by the global counter first."""

    global_: int
    local: int

    def next(self) -> Counters:
        """Return the counters of the next message."""
        if self.local >= LOCAL_END:
            return Counters((self.global_ + 1) % WRAP, 1)
        return Counters(self.global_, self.local + 1)


START = Counters(0, 0)
"""The counters of a sender that never sent a message."""


class CounterVerdict(Enum):
    """The result of checking a received message's counters for a replay."""

    ACCEPT = "accept"
    DUPLICATE = "duplicate"
    OLDER = "older"


def decode_counters(text: str) -> Counters:
    """Parse the text of a counter file into its pair of message counters; return `START` for invalid text."""
    match = _PAIR.match(text)
    return Counters(int(match[1]) % WRAP, int(match[2])) if match else START


def encode_counters(counters: Counters) -> str:
    """Format a pair of message counters as `G:L:`, for a counter file."""
    return f"{counters.global_}:{counters.local}:"


def classify_counters_for_replay(stored: Counters | None, received: Counters) -> CounterVerdict:
    """Compare a received message's counters with the last `stored` counters to detect a replay.

    Return ACCEPT if they are newer, or if none are stored.

    A pair that is not newer than `stored` is a DUPLICATE if its global counter is the same, otherwise OLDER.
    """
    if stored is None or received > stored:
        return CounterVerdict.ACCEPT
    return CounterVerdict.DUPLICATE if received.global_ == stored.global_ else CounterVerdict.OLDER
