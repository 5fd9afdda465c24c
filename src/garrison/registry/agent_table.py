"""The agents that one node knows, by id, name and address, in memory. Pure."""

from __future__ import annotations

import logging
from collections.abc import Callable
from dataclasses import replace
from operator import attrgetter

from garrison.coordination.link import BucketEntry
from garrison.core.errors import PeerError
from garrison.core.log import printable
from garrison.registry import keys_view, model
from garrison.registry.model import Agent
from garrison.wire.address import is_single

log = logging.getLogger(__name__)


class AgentTable:
    """All known agents. Removed agents stay in the table while their ids stay taken."""

    def __init__(self, note_edit: Callable[[], None]) -> None:
        """`note_edit` is called after each edit, so that the copy on disk is renewed."""
        self._note_edit = note_edit
        self._agents: dict[str, Agent] = {}
        self._names: dict[str, str] = {}
        self._addresses: dict[str, str] = {}
        self._listeners: list[Callable[[Agent], None]] = []
        self.highest_id = 0
        """The highest id that was ever in the table."""

    def agent(self, identity: str) -> Agent | None:
        """The live agent of that id."""
        agent = self._agents.get(identity)
        return None if agent is None or agent.removed else agent

    def by_name(self, name: str) -> Agent | None:
        """The live agent of that name."""
        identity = self._names.get(name)
        return None if identity is None else self.agent(identity)

    def by_address(self, ip: str) -> Agent | None:
        """The live agent that is registered with exactly this single address."""
        identity = self._addresses.get(ip)
        return None if identity is None else self.agent(identity)

    def agents(self) -> list[Agent]:
        """All live agents, by id."""
        return keys_view.sort_by_id(agent for agent in self._agents.values() if not agent.removed)

    def count(self) -> int:
        """The number of live agents."""
        removed: int = sum(map(attrgetter("removed"), self._agents.values()))
        return len(self._agents) - removed

    def records(self) -> list[Agent]:
        """All agents by id, including removed agents whose ids stay taken."""
        return keys_view.sort_by_id(self._agents.values())

    def snapshot(self) -> list[Agent]:
        """The same agents as `records`, unsorted. Fast, and safe in any thread."""
        return list(self._agents.values())

    def record(self, identity: str) -> Agent | None:
        """The agent of that id, even a removed one."""
        return self._agents.get(identity)

    def on_change(self, listener: Callable[[Agent], None]) -> None:
        """Calls `listener` with every agent that was added, changed or removed (see `Agent.removed`)."""
        self._listeners.append(listener)

    def apply_bucket_entry(self, entry: BucketEntry) -> None:
        """Adds the agent of an engine record, unless the table has a newer one."""
        known = self._agents.get(entry.key.removeprefix("agent."))
        if known is not None and known.revision >= entry.revision:
            return
        try:
            agent = model.decode_agent(entry.value, entry.revision)
        except PeerError as error:
            log.error("Record %s of the registry ignored: %s", printable(entry.key), error.reason)
            return
        self.remember(agent)
        if known != agent:
            self._notify_listeners(agent)

    def apply_local_write(self, agent: Agent) -> None:
        """Adds an agent that this node has just written, unless the watch already brought a newer one."""
        known = self._agents.get(agent.id)
        if known is None or known.revision < agent.revision:
            self.remember(agent)
            self._notify_listeners(agent)

    def remember(self, agent: Agent) -> None:
        """Adds the agent without calling the listeners."""
        self._forget_names(agent.id)
        self._agents[agent.id] = agent
        self.highest_id = max(self.highest_id, int(agent.id))
        if not agent.removed:
            self._names[agent.name] = agent.id
            if is_single(agent.ip):
                self._addresses[agent.ip] = agent.id
        self._note_edit()

    def drop(self, identity: str) -> None:
        """Deletes the agent; listeners receive it as removed."""
        self._forget_names(identity)
        agent = self._agents.pop(identity, None)
        if agent is not None:
            self._note_edit()
            self._notify_listeners(replace(agent, removed=True))

    def forget_revisions(self, after: int) -> None:
        """Sets revisions above `after` to 0, so that these records are read again."""
        for agent in [agent for agent in self._agents.values() if agent.revision > after]:
            self._agents[agent.id] = replace(agent, revision=0)

    def _forget_names(self, identity: str) -> None:
        known = self._agents.get(identity)
        if known is not None:
            if self._names.get(known.name) == identity:
                del self._names[known.name]
            if self._addresses.get(known.ip) == identity:
                del self._addresses[known.ip]

    def _notify_listeners(self, agent: Agent) -> None:
        for listener in self._listeners:
            listener(agent)
