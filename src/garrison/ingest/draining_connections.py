"""The connections of agents that were asked to move to another node, step by step. Pure.

    asked       `#!-force_reconnect` is sent: an agent since 4.3 closes its connection, and all its data is read
    +3 s        half-close: an older agent sees the end of the stream and connects anew; its data is still read
    +13 s       close, if the peer ignored both. A peer whose messages still wait here has time until +60 s

Closing a connection with unread data resets it, and the peer believes that the data arrived. Therefore the time counts
only while this node reads: a connection that waits for the node's disk is never closed.

A stock agent tries the same address several times before it tries the next one of its list. Therefore the node must
refuse the agent for longer than that.
Source: docs/protocol/agent-channel.md 4.1, 4.4.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from typing import Generic, TypeVar

HALF_CLOSE_AFTER_S = 3.0
"""Time for an agent to leave before the node closes its own direction."""

CLOSE_AFTER_S = 13.0
"""Time for an agent's last data to arrive."""

CLOSE_AT_LAST_S = 60.0
"""Time after which the connection ends, even if its messages still wait for the engine."""

MAX_TURNED_AWAY = 100_000
"""Refused agents that are remembered."""

P = TypeVar("P")


class DepartureStep(Enum):
    """The next step for a connection."""

    HALF_CLOSE = auto()
    CLOSE = auto()


@dataclass(slots=True)
class _Departure:
    """Monotonic times: the agent was asked at `asked_at`, and its connection is read since `read_since`."""

    asked_at: float
    read_since: float
    is_half_closed: bool = False


class DrainingConnections(Generic[P]):
    """Connections whose agents were asked to leave, oldest first."""

    def __init__(self) -> None:
        self._asked: OrderedDict[P, _Departure] = OrderedDict()

    def __len__(self) -> int:
        return len(self._asked)

    def __contains__(self, peer: P) -> bool:
        return peer in self._asked

    def ask(self, peer: P, now: float) -> bool:
        """Adds `peer`. False when it was asked before."""
        if peer in self._asked:
            return False
        self._asked[peer] = _Departure(now, now)
        return True

    def leave(self, peer: P) -> None:
        """Removes a closed connection."""
        self._asked.pop(peer, None)

    def due(
        self, now: float, is_busy: Callable[[P], bool], is_unread: Callable[[P], bool] = lambda peer: False
    ) -> list[tuple[P, DepartureStep]]:
        """Returns the steps that are due now.

        `is_busy` is true for a peer with messages that still wait here. `is_unread` is true for a peer that this node
        does not read now: its time begins when the node reads it again.
        """
        steps = []
        for peer, departure in self._asked.items():
            if now - departure.asked_at < HALF_CLOSE_AFTER_S:
                break
            if is_unread(peer):
                departure.read_since = now
            read_s = now - departure.read_since
            if read_s >= CLOSE_AT_LAST_S or (read_s >= CLOSE_AFTER_S and not is_busy(peer)):
                steps.append((peer, DepartureStep.CLOSE))
            elif not departure.is_half_closed:
                departure.is_half_closed = True
                steps.append((peer, DepartureStep.HALF_CLOSE))
        for peer, step in steps:
            if step is DepartureStep.CLOSE:
                del self._asked[peer]
        return steps


class RedirectedAgents:
    """Agents that this node refuses for some time, so that they connect to another node."""

    def __init__(self, maximum: int = MAX_TURNED_AWAY) -> None:
        self._maximum = maximum
        self._until: OrderedDict[str, float] = OrderedDict()

    def __len__(self) -> int:
        return len(self._until)

    def refuse_agent(self, identity: str, until: float) -> None:
        """Refuses the agent until the monotonic time `until`."""
        self._until[identity] = until
        self._until.move_to_end(identity)
        if len(self._until) > self._maximum:
            self._until.popitem(last=False)

    def holds(self, identity: str, now: float) -> bool:
        """True while the agent is refused."""
        until = self._until.get(identity)
        if until is None:
            return False
        if now >= until:
            del self._until[identity]
            return False
        return True

    def forget_old(self, now: float) -> None:
        """Removes the agents that may connect again."""
        for identity in [identity for identity, until in self._until.items() if now >= until]:
            del self._until[identity]
