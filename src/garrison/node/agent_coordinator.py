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
    """Handles the agent server's requests to the cluster; it implements `garrison.ingest.ports.ClusterRequests`.

    `master` is set on a restricted worker, which cannot write to the agent registry itself. With `guesses_groups`, a
    new agent is assigned to the groups whose shared files it already has.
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
        """The ids of the agents for which a connection conflict with another node is being resolved."""
        self.agents: ConnectedAgents | None = None
        """The agents' server. It is set later, because that server is built with this object."""

    def subscribe_to_agent_changes(self) -> None:
        """Register callbacks that keep this node's agent connections consistent with changes in the agent registry and
        the status table.
        """
        self._registry.add_change_listener(self.on_agent_changed)
        self._status_table.add_change_listener(self.detect_duplicate_connection)

    async def run(self, stop: Stop) -> None:
        """Wait until `stop` is set, then cancel the tasks that resolve conflicts with other nodes over agents."""
        try:
            await stop.wait()
        finally:
            await self._conflicts.cancel_all()

    async def can_serve_agent(self, agent_id: str) -> bool:
        """Return True if this node may serve the agent.

        Return False while the agent has a recently active connection to another live node.
        """
        return await may_claim_agent(
            agent_id, self._status_table, self._link, self._restricted_nodes, self._presence.is_live
        )

    async def release_agent(self, agent_id: str) -> bool:
        """Release an agent for another node, and close its stale connection.

        Return False if the agent has a recently active connection here.
        """
        return self.agents is None or await self.agents.release_agent(agent_id)

    def find_other_serving_node(self, agent_id: str) -> str | None:
        """Return the name of the other live node to which the agent is connected, or None if there is no such node."""
        status = self._status_table.get(agent_id)
        if status is None or not status.is_live or status.node in ("", self._link.node_name):
            return None
        return status.node if self._presence.is_live(status.node) else None

    async def assign_default_group(self, agent_id: str) -> None:
        """Assign the initial groups to an agent that has no group yet."""
        agent = self._registry.agent(agent_id)
        if agent is None or agent.groups:
            return
        status = self._status_table.get(agent_id)
        merged_sum = status.merged_sum if status is not None else None
        if self._master is not None:
            await self._master.assign_default_group(agent_id, merged_sum)
        else:
            await self._registry.assign_groups_if_ungrouped(agent_id, self.initial_groups(merged_sum))

    def initial_groups(self, merged_sum: str | None) -> tuple[str, ...]:
        """Return the groups to assign to an agent that has none.

        `merged_sum` is the MD5 of the agent's `merged.mg` bundle, from which the groups may be guessed.
        """
        if not self._guesses_groups:
            return (DEFAULT_GROUP,)
        used = (agent.groups for agent in self._registry.agents())
        candidates = [*((group,) for group in self._shared.list_groups()), *used]
        return choose_initial_groups(merged_sum, candidates, self._shared.get_bundle)

    def on_agent_changed(self, agent: Agent) -> None:
        """Apply a change in the agent registry to this node.

        Disconnect the agent if it was removed or has a new key, and delete a removed agent's status.
        """
        if self.agents is not None:
            self.agents.on_agent_changed(agent)
        if agent.removed:
            self._status_table.delete_agent_status(agent.id)
        connected = self.agents.count_connected_agents() if self.agents is not None else 0
        if connected != self._presence.node_info().agents:
            self._presence.update_node_info(agents=connected)

    def detect_duplicate_connection(self, before: AgentStatus | None, after: AgentStatus) -> None:
        """Start resolving a conflict if another node reports a connection of an agent that may also be connected here."""
        if self.agents is None or not after.is_live or after.node in ("", self._link.node_name):
            return
        # A node with an issued identity may be stolen, so its status closes no connection here.
        if self._restricted_nodes.is_restricted(after.node) or after.id in self._contested:
            return
        if self._status_table.has_served_agent(after.id):
            local_status = before if before is not None and before.node == self._link.node_name else None
            self._contested.add(after.id)
            self._conflicts.start(
                self._resolve_duplicate_connection(self.agents, after.id, local_status), name=after.id
            )

    async def _resolve_duplicate_connection(
        self, agents: ConnectedAgents, agent_id: str, local_status: AgentStatus | None
    ) -> None:
        """Decide which node serves an agent that both this node and another node report as connected.

        This node wins if the agent responds here and the other node releases it. Otherwise the local connection is
        closed.

        The other node's status may be stale, because it may have been written late after a NATS outage or after that
        node was frozen.
        """
        ask = partial(agents.send_request, agent_id)
        try:
            if (
                local_status is not None
                and await is_agent_responsive(ask, self._clock)
                and await self.can_serve_agent(agent_id)
            ):
                self._status_table.reassert_local_session(local_status)
            elif (status := self._status_table.get(agent_id)) and status.node != self._link.node_name:
                agents.close_superseded_connection(agent_id, status.node)
        finally:
            self._contested.discard(agent_id)
