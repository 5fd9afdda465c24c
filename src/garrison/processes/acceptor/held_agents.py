"""An acceptor's cache of agent records: the connected agents, and those that it looked up recently. Pure.

The cache also holds the checksums of these agents' group configuration bundles.
"""

from __future__ import annotations

from collections import OrderedDict

from garrison.registry.model import Agent

MAX_LOOKED_UP = 4096
"""Maximum number of cached agents that were looked up but are not connected."""

DEFAULT_GROUPS = ("default",)


class AgentCache:
    """An acceptor's cache of agent records by id, as last sent by the main process."""

    def __init__(self, max_looked_up: int = MAX_LOOKED_UP) -> None:
        self._max_looked_up = max_looked_up
        self._connected: dict[str, Agent] = {}
        self._looked_up: OrderedDict[str, Agent] = OrderedDict()
        self._bundle_checksums: dict[tuple[str, ...], str | None] = {}

    def __len__(self) -> int:
        return len(self._connected)

    def get(self, agent_id: str) -> Agent | None:
        """Return the cached agent with this id, or None if it is not cached."""
        return self._connected.get(agent_id) or self._looked_up.get(agent_id)

    def store_lookup_result(self, agent: Agent, md5: str | None) -> None:
        """Cache an agent that was looked up, and the checksum of its groups' configuration bundle."""
        self.record_bundle_checksum(agent.groups or DEFAULT_GROUPS, md5)
        if agent.id in self._connected:
            self._connected[agent.id] = agent
            return
        self._looked_up[agent.id] = agent
        self._looked_up.move_to_end(agent.id)
        if len(self._looked_up) > self._max_looked_up:
            self._looked_up.popitem(last=False)

    def mark_connected(self, agent: Agent) -> None:
        """Mark the agent as connected, so that it is not evicted from the cache."""
        self._connected[agent.id] = self._looked_up.pop(agent.id, agent)

    def remove_disconnected_agent(self, agent_id: str) -> None:
        """Remove an agent from the cache after it has disconnected."""
        self._connected.pop(agent_id, None)

    def apply_agent_change(self, agent: Agent) -> None:
        """Update the cached record of an agent, or delete the record if the agent was removed."""
        for table in (self._connected, self._looked_up):
            if agent.id not in table:
                continue
            if agent.removed:
                del table[agent.id]
            else:
                table[agent.id] = agent

    def record_bundle_checksum(self, groups: tuple[str, ...], md5: str | None) -> None:
        """Cache the MD5 of the configuration bundle for these agent groups.

        `md5` is None if the groups have no bundle.
        """
        self._bundle_checksums[groups] = md5

    def bundle_checksum(self, groups: tuple[str, ...]) -> str | None:
        """Return the MD5 of the configuration bundle for these groups, or None if no bundle is known."""
        return self._bundle_checksums.get(groups)
