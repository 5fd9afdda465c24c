"""Coordinates the agents of this node with the other nodes: one node serves an agent, and each agent has a group."""

from __future__ import annotations

from functools import partial

from garrison.cluster.control.connected_agents import ConnectedAgents
from garrison.cluster.control.first_groups import choose_initial_groups
from garrison.cluster.control.master_proxy import MasterProxy
from garrison.cluster.keys.worker_claims import may_claim_agent
from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.link import ClusterLink
from garrison.coordination.presence import Presence
from garrison.core.clock import Clock
from garrison.core.tasks import Stop, TaskSet
from garrison.filesync.merge import DEFAULT_GROUP
from garrison.filesync.sync import SharedFiles
from garrison.ingest.connection_checks import is_agent_responsive
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus
from garrison.registry.statuses.store import AgentStatusTable
from garrison.registry.store import Registry


class AgentCoordinator:
    """Answers the questions of the agents' server about the cluster (see `garrison.ingest.ports.ClusterRequests`).

    `master` is set on a node with an issued identity, because such a node cannot write to the registry. With
    `guesses_groups` a new agent gets the groups whose files it already has.
    """

    def __init__(
        self,
        link: ClusterLink,
        presence: Presence,
        registry: Registry,
        status_table: AgentStatusTable,
        shared: SharedFiles,
        restricted_nodes: RestrictedNodeStore,
        clock: Clock,
        *,
        master: MasterProxy | None,
        guesses_groups: bool,
    ) -> None:
        self._link = link
        self._presence = presence
        self._registry = registry
        self._status_table = status_table
        self._shared = shared
        self._restricted_nodes = restricted_nodes
        self._clock = clock
        self._master = master
        self._guesses_groups = guesses_groups
        self._conflicts = TaskSet("conflict")
        self._contested: set[str] = set()
        """Agents with a task in `_conflicts`."""
        self.agents: ConnectedAgents | None = None
        """The agents' server. It is set later, because that server is built with this object."""

    def follow_changes(self) -> None:
        """Act on every change of an agent's registration or status from now on."""
        self._registry.on_change(self.agent_changed)
        self._status_table.on_change(self.status_changed)

    async def run(self, stop: Stop) -> None:
        """Own the tasks that settle conflicts with other nodes, until `stop`."""
        try:
            await stop.wait()
        finally:
            await self._conflicts.end()

    async def may_take(self, identity: str) -> bool:
        """Return False while another live node has a fresh connection of the agent."""
        return await may_claim_agent(
            identity, self._status_table, self._link, self._restricted_nodes, self._presence.is_live
        )

    async def release(self, identity: str) -> bool:
        """Return True when the agent has no fresh connection here; a silent connection is closed."""
        return self.agents is None or await self.agents.release_agent(identity)

    def other_node_of(self, identity: str) -> str | None:
        """Return the other live node that serves the agent."""
        status = self._status_table.get(identity)
        if status is None or not status.is_live or status.node in ("", self._link.node_name):
            return None
        return status.node if self._presence.is_live(status.node) else None

    async def assign_default_group(self, identity: str) -> None:
        """Give the agent its first groups, unless it has groups already."""
        agent = self._registry.agent(identity)
        if agent is None or agent.groups:
            return
        status = self._status_table.get(identity)
        merged_sum = status.merged_sum if status is not None else None
        if self._master is not None:
            await self._master.assign_default_group(identity, merged_sum)
        else:
            await self._registry.assign_groups(identity, self.first_groups(merged_sum))

    def first_groups(self, merged_sum: str | None) -> tuple[str, ...]:
        """Return the groups for an agent without groups. `merged_sum` is the MD5 sum of the files that it has."""
        if not self._guesses_groups:
            return (DEFAULT_GROUP,)
        used = (agent.groups for agent in self._registry.agents())
        known = [*((group,) for group in self._shared.groups()), *used]
        return choose_initial_groups(merged_sum, known, self._shared.bundle)

    def agent_changed(self, agent: Agent) -> None:
        """Apply a changed registration to the agent's connection and status."""
        if self.agents is not None:
            self.agents.agent_changed(agent)
        if agent.removed:
            self._status_table.forget(agent.id)
        connected = self.agents.connected() if self.agents is not None else 0
        if connected != self._presence.node_info().agents:
            self._presence.change(agents=connected)

    def status_changed(self, before: AgentStatus | None, after: AgentStatus) -> None:
        """Settle the conflict when another node reports an agent that may be connected here."""
        if self.agents is None or not after.is_live or after.node in ("", self._link.node_name):
            return
        # A node with an issued identity may be stolen, so its status closes no connection here.
        if self._restricted_nodes.is_restricted(after.node) or after.id in self._contested:
            return
        if self._status_table.has_served(after.id):
            own = before if before is not None and before.node == self._link.node_name else None
            self._contested.add(after.id)
            self._conflicts.start(self._resolve_conflict(self.agents, after.id, own), name=after.id)

    async def _resolve_conflict(
        self, agents: ConnectedAgents, identity: str, own: AgentStatus | None
    ) -> None:
        """Keep the agent if it answers here and the other node releases it; else close its connection here.

        The other node's report may be late: it was written after an outage of the engine, or after that node thawed.
        """
        ask = partial(agents.send_request, identity)
        try:
            if (
                own is not None
                and await is_agent_responsive(ask, self._clock)
                and await self.may_take(identity)
            ):
                self._status_table.reclaim(own)
            elif (status := self._status_table.get(identity)) and status.node != self._link.node_name:
                agents.served_elsewhere(identity, status.node)
        finally:
            self._contested.discard(identity)
