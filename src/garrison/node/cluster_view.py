"""The cluster as the shared detection sees it; see `garrison.correlation.ports.ClusterView`."""

from __future__ import annotations

from garrison.coordination.identity.node_info import NodeInfo
from garrison.correlation.memory_sync import MERGE_WITHIN_S
from garrison.correlation.service import CorrelationService
from garrison.node.cluster_data import ClusterData
from garrison.node.context import NodeContext
from garrison.registry.statuses.model import AgentStatus

RECENT_S = 60.0
"""Time after a node's departure in which each claim expects it. By then, running owners have another backup node."""

SWITCH_S = 5.0
"""Time in which a running node has sent its copies to the next backup node, after the former one has left."""


class DetectionClusterView:
    """Reads the tables that this node follows."""

    def __init__(self, context: NodeContext, data: ClusterData) -> None:
        self._name, self._clock = context.node_name, context.clock
        self._has_cluster = not context.config.cluster.disabled
        self._data = data
        self._restricted: set[str] = set()
        self._former_nodes: dict[str, str] = {}

    def notify_of_changes(self, service: CorrelationService) -> None:
        """Notify the service from now on when the master, the live nodes or an agent's node change."""

        def check_agent(before: AgentStatus | None, after: AgentStatus) -> None:
            if after.node == self._name and after.is_live and (before is None or before.epoch != after.epoch):
                service.notify_agent_connected(after.id)
            if before is not None and before.node == after.node:
                return
            self._former_nodes.pop(after.id, None)
            service.notify_agent_moved(after.id)
            if before and before.node and after.node == self._name:
                self._former_nodes[after.id] = before.node
                service.notify_agent_arrived(after.id)

        self._data.lease.add_holder_listener(lambda holder: service.wake())
        self._data.presence.add_change_listener(service.memory.notify_peers_changed)
        self._data.status_table.add_change_listener(check_agent)

    def _list_other_nodes(self) -> list[NodeInfo]:
        return [node for node in self._data.presence.list_live_nodes() if node.name != self._name]

    def list_peers(self) -> list[tuple[str, str]]:
        """Return the name and the instance of each other live, trusted node that shares its detection, by name."""
        identities, nodes = self._data.restricted_nodes, self._list_other_nodes()
        # A revoked node has no identity any more, and its presence lasts some seconds longer.
        self._restricted = {
            node.name
            for node in nodes
            if node.name in self._restricted or identities.is_restricted(node.name)
        }
        return sorted(
            (node.name, node.instance)
            for node in nodes
            if node.shares_detection and identities.is_caught_up and node.name not in self._restricted
        )

    def knows_all_peers(self) -> bool:
        """Return False while a running node may lack in `list_peers`, because this node or the engine was just away."""
        return self._data.presence.knows_all_live_nodes() and self._data.restricted_nodes.is_caught_up

    def list_absent_peers(self) -> list[str]:
        """Return the known, trusted nodes that the last master saw running, or that left within RECENT_S.

        An engine that stands still lets the presence of running nodes expire, and a node that starts has seen none.
        """
        return self._list_absent_since(self._clock.now().timestamp() - RECENT_S)

    def _list_absent_since(self, since: float) -> list[str]:
        identities = self._data.restricted_nodes
        present = {node.name for node in self._list_other_nodes() if identities.is_caught_up} | {self._name}
        return [
            name
            for name, node in self._data.known_nodes.get_all().items()
            if name not in present and not 0 < node.left_at < since and not identities.is_restricted(name)
        ]

    def list_candidates(self) -> list[str]:
        """Return the other nodes that may have been the last master, whether they run or not."""
        known = self._data.known_nodes.get_all()
        names = (*dict(self.list_peers()), *self.list_absent_peers())
        return [name for name in names if name in known and known[name].type == "master"]

    def find_backup_node(self, node: str) -> str:
        """Return the next trusted node by name that still ran when `node` left.

        It is empty if there is none, or if the node left so long ago that no merge would take its memory.
        """
        now, known = self._clock.now().timestamp(), self._data.known_nodes.get_all().get(node)
        left_at = known.left_at if known and known.left_at and not self._data.presence.is_live(node) else now
        if now - left_at > MERGE_WITHIN_S:
            return ""
        ring = {*dict(self.list_peers()), *self._list_absent_since(left_at - SWITCH_S)}
        ring |= set() if self.is_restricted() else {self._name}
        return min(ring - {node}, key=lambda name: (name < node, name), default="")

    def list_reporting_nodes(self) -> list[str]:
        """Return the other live nodes that share their detection, including restricted ones, once those are known."""
        is_known = self._data.restricted_nodes.is_caught_up
        return [node.name for node in self._list_other_nodes() if node.shares_detection and is_known]

    def list_outdated_nodes(self) -> list[str]:
        """Return the live nodes that detect alone, because of their release or their settings."""
        return [node.name for node in self._list_other_nodes() if not node.shares_detection]

    def is_restricted(self) -> bool:
        """Return True if this node has an issued identity."""
        return self._data.is_restricted

    def get_master(self) -> str | None:
        """Return the node that counts for the cluster. A node without a cluster needs no lease for that."""
        if not self._has_cluster or self._data.lease.is_held():
            return self._name
        holder = self._data.lease.get_holder()
        return None if holder == self._name else holder

    def get_master_epoch(self) -> int:
        """Return the fencing token of the master's lease."""
        return self._data.lease.get_fencing_token()

    def locate_agent(self, agent_id: str) -> tuple[str, int]:
        """Return the node and the epoch of the agent's last connection; ("", 0) if it had none.

        A source is at the node that it names. Its status never counts, because a restricted node may write one.
        """
        if (node := self._data.registry.get_source_node(agent_id)) is not None:
            return node, 0
        status = self._data.status_table.get(agent_id)
        return ("", 0) if status is None else (status.node, status.epoch)

    def could_receive_event(self, node: str, agent_id: str, at: float) -> bool:
        """Return True if the agent's statuses show that the node may have an event of it from the time `at`."""
        if (source_node := self._data.registry.get_source_node(agent_id)) is not None:
            return source_node == node
        return self._data.status_table.could_receive_event(node, agent_id, at)

    def get_former_node(self, agent_id: str) -> str:
        """Return the node from which the agent has come here; empty for any other agent."""
        return self._former_nodes.get(agent_id, "")

    def get_agent_name(self, agent_id: str) -> str:
        """Return the agent's name; empty for an unknown agent."""
        agent = self._data.registry.agent(agent_id)
        return "" if agent is None else agent.name
