"""The node components that all command handlers depend on.

A command handles a request of `garrison.cluster.rpc`. `Refused` carries Wazuh's error code and message.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from garrison.cluster.control.connected_agents import ConnectedAgents
from garrison.cluster.drain.store import DrainMarks
from garrison.cluster.rpc.nodes import OwnStatus, ReloadOutcome
from garrison.cluster.status.known_nodes_store import KnownNodes
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.coordination.client import EngineLink
from garrison.coordination.dispatcher import Dispatcher
from garrison.coordination.lease import Lease
from garrison.coordination.presence import Presence
from garrison.core.errors import Refused
from garrison.filesync.sync import SharedFiles
from garrison.registry.model import Agent
from garrison.registry.statuses.store import AgentStatusTable
from garrison.registry.store import Registry


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandDependencies:
    """The node components that command handlers use."""

    home: Home
    config: ManagerConfig
    host_name: str
    link: EngineLink
    dispatcher: Dispatcher
    lease: Lease
    presence: Presence
    registry: Registry
    status_table: AgentStatusTable
    shared: SharedFiles
    drains: DrainMarks
    known_nodes: KnownNodes
    members: Callable[[], tuple[str, ...]]
    """Returns the current addresses of the cluster engine's members."""
    agents: ConnectedAgents | None
    reload: Callable[[], Awaitable[ReloadOutcome]]
    status: Callable[[], OwnStatus]
    requires_token: Callable[[], bool] = lambda: False
    """Returns True if a configuration that was loaded after the start demands enrollment tokens."""
    order_own_host: Callable[[bytes], bool] = lambda message: False
    """Passes a control message to the scan modules of this node's host."""

    def has_current_group_files(self, agent: Agent) -> bool:
        """Return True if the agent's last keepalive reported the checksum of its groups' current shared files."""
        status, sums = self.status_table.get(agent.id), self.shared.group_store.sums
        return (
            status is not None
            and status.group_synced
            and not sums.is_agent_outdated(agent.groups, status.merged_sum)
        )

    def require_agent(self, agent_id: str) -> Agent:
        """Return the registered agent with this id. Raises `Refused` if it does not exist."""
        agent = self.registry.agent(agent_id)
        if agent is None:
            raise Refused("Agent does not exist", 1701)
        return agent
