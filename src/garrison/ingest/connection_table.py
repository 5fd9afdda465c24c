"""The one connection of each agent on this node. Pure.

A second connection of an agent is refused while the first one is alive. It replaces a first one that was silent for
longer than the overtake time. It also replaces a UDP peer at once, because a UDP agent uses a new source port each time
it connects. Source: docs/protocol/agent-channel.md 3.5, 3.7.
"""

from __future__ import annotations

from typing import Generic, Protocol, TypeVar


class ConnectionHolder(Protocol):
    """A connection in the table. `last_valid_at` is the monotonic time of its last valid message."""

    is_udp: bool

    @property
    def last_valid_at(self) -> float: ...


H = TypeVar("H", bound=ConnectionHolder)


class ConnectionTable(Generic[H]):
    """Agent id -> its connection."""

    def __init__(self, overtake_s: float) -> None:
        self._overtake_s = overtake_s
        self._holders: dict[str, H] = {}

    def __len__(self) -> int:
        return len(self._holders)

    def holder(self, identity: str) -> H | None:
        """The agent's connection."""
        return self._holders.get(identity)

    def holders(self) -> list[tuple[str, H]]:
        """All agents with their connections."""
        return list(self._holders.items())

    def enter(self, identity: str, newcomer: H, now: float) -> tuple[bool, H | None]:
        """Returns whether `newcomer` is accepted, and the old connection that it replaces."""
        old = self._holders.get(identity)
        if old is None or old is newcomer:
            self._holders[identity] = newcomer
            return True, None
        if not self.is_stale(identity, now):
            return False, None
        self._holders[identity] = newcomer
        return True, old

    def is_stale(self, identity: str, now: float) -> bool:
        """True when a new connection of the agent would be accepted."""
        old = self._holders.get(identity)
        if old is None or old.is_udp:
            return True
        return bool(self._overtake_s and now - old.last_valid_at > self._overtake_s)

    def leave(self, identity: str, holder: H) -> bool:
        """Removes the connection. False when it was not the agent's."""
        if self._holders.get(identity) is holder:
            del self._holders[identity]
            return True
        return False
