"""The needs of the cluster's detection, which a node fulfills."""

from __future__ import annotations

from typing import Protocol, TypeVar

from garrison.correlation.messages import Command

R = TypeVar("R")


class SessionPort(Protocol):
    """The `DetectionSession` of this node, behind the events that are on their way to it."""

    async def execute(self, command: Command[R]) -> R:
        """Return the result of a command. Only `Receive` raises `GarrisonError`."""
        ...

    async def wait_for_backlog(self) -> None:
        """Return when the session has all events that this node has received so far."""
        ...


class ClusterView(Protocol):
    """This node's present knowledge of the cluster."""

    def list_peers(self) -> list[tuple[str, str]]:
        """Return the name and the instance of each other live, trusted node that shares its detection, by name."""
        ...

    def knows_all_peers(self) -> bool:
        """Return False while a running node may lack in `list_peers`, because this node or the engine was just away."""
        ...

    def list_absent_peers(self) -> list[str]:
        """Return the nodes that were peers a short time ago. They may still run, and may have the newest memory."""
        ...

    def list_candidates(self) -> list[str]:
        """Return the other nodes that may have been the last master, whether they run or not."""
        ...

    def find_backup_node(self, node: str) -> str:
        """Return the node that took the last copies of a node, whether they run or not; empty if none is needed."""
        ...

    def list_reporting_nodes(self) -> list[str]:
        """Return the other live nodes, including restricted ones; none before this node can tell them apart."""
        ...

    def list_outdated_nodes(self) -> list[str]:
        """Return the live nodes that detect alone, because of their release or their settings."""
        ...

    def is_restricted(self) -> bool:
        """Return True if this node has an issued identity."""
        ...

    def get_master(self) -> str | None:
        """Return the node that counts for the cluster; this node only while it holds the lease."""
        ...

    def get_master_epoch(self) -> int:
        """Return a number that grows from each master to the next."""
        ...

    def locate_agent(self, agent_id: str) -> tuple[str, int]:
        """Return the node and the epoch of the agent's last connection; ("", 0) if it had none."""
        ...

    def could_receive_event(self, node: str, agent_id: str, at: float) -> bool:
        """Return True if the agent's statuses show that the node may have an event of it from the time `at`."""
        ...

    def get_former_node(self, agent_id: str) -> str:
        """Return the node from which the agent has come here; empty for any other agent."""
        ...

    def get_agent_name(self, agent_id: str) -> str:
        """Return the agent's name; empty for an unknown agent."""
        ...
