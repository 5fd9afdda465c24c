"""Schedules the stepwise closing of connections whose agents were asked to move to another node. Pure.

    asked       `#!-force_reconnect` is sent: an agent since 4.3 closes its connection, and all its data is read
    +3 s        half-close: an older agent sees the end of the stream and reconnects; its data is still read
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
"""Time that an agent gets to disconnect before the node half-closes the TCP connection."""

CLOSE_AFTER_S = 13.0
"""Time after which a draining connection is closed, unless its messages are still waiting to be processed."""

FORCE_CLOSE_AFTER_S = 60.0
"""Time after which the connection is closed, even if its messages still wait for the cluster engine."""

MAX_REDIRECTED_AGENTS = 100_000
"""Maximum number of redirected agents that this node remembers in order to refuse them."""

P = TypeVar("P")


class DepartureStep(Enum):
    """The next step in closing a draining connection."""

    HALF_CLOSE = auto()
    CLOSE = auto()


@dataclass(slots=True)
class _Departure:
    """The state of a draining connection.

    `asked_at` is the monotonic time at which the agent was asked to move. `read_since` is the time since which the node
    has been reading the connection without a pause.
    """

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

    def start_draining(self, peer: P, now: float) -> bool:
        """Record that the agent on `peer` was asked to move to another node.

        Return False if the connection is already draining.
        """
        if peer in self._asked:
            return False
        self._asked[peer] = _Departure(now, now)
        return True

    def remove(self, peer: P) -> None:
        """Stop tracking a draining connection that has closed."""
        self._asked.pop(peer, None)

    def pop_due_close_actions(
        self,
        now: float,
        has_pending_messages: Callable[[P], bool],
        is_reading_paused: Callable[[P], bool] = lambda peer: False,
    ) -> list[tuple[P, DepartureStep]]:
        """Return each draining connection whose timeout has expired, with the action to take: half-close or close.

        `has_pending_messages` is true for a peer that has unprocessed messages. `is_reading_paused` is true for a peer
        that this node does not read now. The close timeout of such a peer starts when reading resumes.
        """
        steps = []
        for peer, departure in self._asked.items():
            if now - departure.asked_at < HALF_CLOSE_AFTER_S:
                break
            if is_reading_paused(peer):
                departure.read_since = now
            read_s = now - departure.read_since
            if read_s >= FORCE_CLOSE_AFTER_S or (read_s >= CLOSE_AFTER_S and not has_pending_messages(peer)):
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

    def __init__(self, max_agents: int = MAX_REDIRECTED_AGENTS) -> None:
        self._maximum = max_agents
        self._until: OrderedDict[str, float] = OrderedDict()

    def __len__(self) -> int:
        return len(self._until)

    def refuse_agent(self, agent_id: str, until: float) -> None:
        """Refuse the agent's connections until the monotonic time `until`."""
        self._until[agent_id] = until
        self._until.move_to_end(agent_id)
        if len(self._until) > self._maximum:
            self._until.popitem(last=False)

    def is_refused(self, agent_id: str, now: float) -> bool:
        """Return True while this node refuses the agent, so that it connects to another node."""
        until = self._until.get(agent_id)
        if until is None:
            return False
        if now >= until:
            del self._until[agent_id]
            return False
        return True

    def remove_expired_refusals(self, now: float) -> None:
        """Forget the agents whose refusal period has ended."""
        for identity in [identity for identity, until in self._until.items() if now >= until]:
            del self._until[identity]
