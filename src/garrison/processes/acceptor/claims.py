"""The acceptor that serves each agent of a node. Pure.

The hub has the only table. Acceptors are numbered from 0. Their messages arrive in order, so that an acceptor always
gives back its latest claim.
"""

from __future__ import annotations


class AcceptorClaims:
    """Agent id -> number of its acceptor."""

    def __init__(self) -> None:
        self._holder: dict[str, int] = {}

    def __len__(self) -> int:
        return len(self._holder)

    def holder(self, identity: str) -> int | None:
        """The acceptor that serves the agent."""
        return self._holder.get(identity)

    def ids(self) -> list[str]:
        """Ids of all connected agents."""
        return list(self._holder)

    def count(self, acceptor: int) -> int:
        """Number of agents of one acceptor."""
        return sum(holder == acceptor for holder in self._holder.values())

    def take(self, identity: str, acceptor: int) -> None:
        """Gives the agent to the acceptor."""
        self._holder[identity] = acceptor

    def leave(self, identity: str, acceptor: int) -> None:
        """Frees the agent, unless another acceptor has it by now."""
        if self._holder.get(identity) == acceptor:
            del self._holder[identity]

    def drop(self, acceptor: int) -> list[str]:
        """Frees all agents of an acceptor that ended, and returns their ids."""
        gone = [identity for identity, holder in self._holder.items() if holder == acceptor]
        for identity in gone:
            del self._holder[identity]
        return gone
