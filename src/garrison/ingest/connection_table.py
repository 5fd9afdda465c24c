"""Maps each agent to its only connection on this node. Pure.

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
    """Maps each agent id to the agent's current connection."""

    def __init__(self, overtake_s: float) -> None:
        self._overtake_s = overtake_s
        self._holders: dict[str, H] = {}

    def __len__(self) -> int:
        return len(self._holders)

    def get_connection(self, agent_id: str) -> H | None:
        """Return the agent's current connection, or None."""
        return self._holders.get(agent_id)

    def list_connections(self) -> list[tuple[str, H]]:
        """Return all pairs of agent id and connection."""
        return list(self._holders.items())

    def try_register(self, agent_id: str, connection: H, now: float) -> tuple[bool, H | None]:
        """Register an agent's new connection, unless its old one is alive.

        Return a pair: whether the new connection was accepted, and the replaced connection or None.
        """
        old = self._holders.get(agent_id)
        if old is None or old is connection:
            self._holders[agent_id] = connection
            return True, None
        if not self.can_replace_connection(agent_id, now):
            return False, None
        self._holders[agent_id] = connection
        return True, old

    def can_replace_connection(self, agent_id: str, now: float) -> bool:
        """Return True if a new connection of the agent would be accepted.

        That requires that its current connection is absent, uses UDP, or has been silent for too long.
        """
        old = self._holders.get(agent_id)
        if old is None or old.is_udp:
            return True
        return bool(self._overtake_s and now - old.last_valid_at > self._overtake_s)

    def unregister(self, agent_id: str, connection: H) -> bool:
        """Remove an agent's connection from the table. Return False if it was not the agent's current connection."""
        if self._holders.get(agent_id) is connection:
            del self._holders[agent_id]
            return True
        return False
