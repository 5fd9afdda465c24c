"""Tracks which acceptor process serves each agent of a node. Pure.

Only the main process holds this mapping. Acceptors are numbered from 0. Each acceptor's messages arrive in order, so a
release always refers to that acceptor's latest claim.
"""

from __future__ import annotations


class AcceptorClaims:
    """Maps each agent id to the number of the acceptor process that serves the agent."""

    def __init__(self) -> None:
        self._holder: dict[str, int] = {}

    def __len__(self) -> int:
        return len(self._holder)

    def get_acceptor(self, agent_id: str) -> int | None:
        """Return the number of the acceptor process that serves the agent, or None."""
        return self._holder.get(agent_id)

    def agent_ids(self) -> list[str]:
        """Ids of all connected agents."""
        return list(self._holder)

    def count_agents(self, acceptor: int) -> int:
        """Return the number of agents that the acceptor process with this number serves."""
        return sum(holder == acceptor for holder in self._holder.values())

    def assign_agent(self, agent_id: str, acceptor: int) -> None:
        """Record that this acceptor process serves the agent."""
        self._holder[agent_id] = acceptor

    def release_agent(self, agent_id: str, acceptor: int) -> None:
        """Remove this acceptor's claim on the agent, unless another acceptor has claimed the agent by now."""
        if self._holder.get(agent_id) == acceptor:
            del self._holder[agent_id]

    def release_all_agents(self, acceptor: int) -> list[str]:
        """Remove all claims of an acceptor process that has exited, and return the ids of its agents."""
        gone = [identity for identity, holder in self._holder.items() if holder == acceptor]
        for identity in gone:
            del self._holder[identity]
        return gone
