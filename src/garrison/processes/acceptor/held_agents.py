"""The agents that an acceptor knows: the connected ones, and some that it looked up recently. Pure.

It also holds the checksum of their groups' bundles.
"""

from __future__ import annotations

from collections import OrderedDict

from garrison.registry.model import Agent

MAX_LOOKED_UP = 4096
"""Agents that were looked up and are not connected."""

DEFAULT_GROUPS = ("default",)


class HeldAgents:
    """Agents by id, as the hub sent them last."""

    def __init__(self, max_looked_up: int = MAX_LOOKED_UP) -> None:
        self._max_looked_up = max_looked_up
        self._held: dict[str, Agent] = {}
        self._looked_up: OrderedDict[str, Agent] = OrderedDict()
        self._sums: dict[tuple[str, ...], str | None] = {}

    def __len__(self) -> int:
        return len(self._held)

    def get(self, identity: str) -> Agent | None:
        """The agent; None when it is not known here."""
        return self._held.get(identity) or self._looked_up.get(identity)

    def learn(self, agent: Agent, md5: str | None) -> None:
        """Remembers an agent that was looked up, and the checksum of its groups' bundle."""
        self.record_bundle_checksum(agent.groups or DEFAULT_GROUPS, md5)
        if agent.id in self._held:
            self._held[agent.id] = agent
            return
        self._looked_up[agent.id] = agent
        self._looked_up.move_to_end(agent.id)
        if len(self._looked_up) > self._max_looked_up:
            self._looked_up.popitem(last=False)

    def hold(self, agent: Agent) -> None:
        """Marks the agent as connected."""
        self._held[agent.id] = self._looked_up.pop(agent.id, agent)

    def leave(self, identity: str) -> None:
        """Forgets an agent that disconnected."""
        self._held.pop(identity, None)

    def change(self, agent: Agent) -> None:
        """Replaces the record of a known agent, or removes it."""
        for table in (self._held, self._looked_up):
            if agent.id not in table:
                continue
            if agent.removed:
                del table[agent.id]
            else:
                table[agent.id] = agent

    def record_bundle_checksum(self, groups: tuple[str, ...], md5: str | None) -> None:
        """Remembers the checksum of the groups' bundle; None when there is no bundle."""
        self._sums[groups] = md5

    def bundle_checksum(self, groups: tuple[str, ...]) -> str | None:
        """The checksum of the groups' bundle."""
        return self._sums.get(groups)
