"""Reports the status of connected agents to the node, and pushes shared files to agents that have old ones.

Source: docs/protocol/agent-channel.md 4, 6.5.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from garrison.core.errors import GarrisonError
from garrison.core.log import ProgramAdapter
from garrison.core.tasks import TaskSet
from garrison.ingest.bundle_transfers import BundleTransfers
from garrison.ingest.connection_table import ConnectionTable
from garrison.ingest.ports import AgentServerDependencies
from garrison.ingest.protocol.effects import KeepaliveReceived
from garrison.ingest.tcp_peer import Peer
from garrison.wire import control

log = ProgramAdapter(__name__, "wazuh-remoted")


class StatusReporter:
    """Acknowledges the keepalives of agents and records them in the agents' status.

    While `is_batching`, acknowledgments and repeated keepalives wait for the end of the `batch`.
    """

    def __init__(
        self,
        deps: AgentServerDependencies,
        connections: ConnectionTable[Peer],
        task_set: TaskSet,
    ) -> None:
        self._deps = deps
        self._connections = connections
        self._task_set = task_set
        self.pushes = BundleTransfers(deps.clock)
        self._server_id = deps.entropy.bytes(4).hex()
        self._assigning: set[str] = set()
        self._unanswered: list[Peer] = []
        """Peers whose keepalives are not acknowledged yet."""
        self._unchanged: list[tuple[str, str]] = []
        """Agents that repeated their last keepalive, each with its session."""
        self.is_batching = False

    def session_name(self, peer: Peer) -> str:
        """Return the name that identifies this connection in the agent's status.

        The name is unique, even across restarts of this node.
        """
        if not peer.name:
            peer.name = f"{peer.source}.{self._server_id}.{peer.number}"
        return peer.name

    def acknowledge_and_record_keepalive(
        self, peer: Peer, effect: KeepaliveReceived, *, is_slowed: bool
    ) -> None:
        """Acknowledge and record an agent's keepalive, and push the shared files if the agent's copy is outdated."""
        agent = self._deps.keys.agent(effect.agent.id) or effect.agent
        if self.is_batching:
            self._unanswered.append(peer)
        else:
            peer.send(control.ACK)
        if self._connections.get_connection(agent.id) is not peer:
            return
        groups = agent.groups
        if not groups:
            groups = ("default",)
            if agent.id not in self._assigning:
                self._assigning.add(agent.id)
                self._task_set.start(self._assign_default_group(agent.id), name="assign")
        bundle = self._deps.bundles.get_bundle(groups)
        synced = bundle is None or effect.keepalive.merged_sum == bundle.md5
        if synced and peer.session.reported is effect.keepalive:
            self._unchanged.append((agent.id, self.session_name(peer)))
            if not self.is_batching:
                self._record_repeated_keepalives()
            return
        if synced:
            self.pushes.confirm_delivery(agent.id)
        peer.session.reported = effect.keepalive if synced else None
        self._deps.statuses.record_keepalive(
            agent.id, self.session_name(peer), effect.keepalive, synced=synced
        )
        if (
            bundle is not None
            and not synced
            and self.pushes.is_due(peer, agent.id, bundle.md5, is_slowed=is_slowed)
        ):
            peer.transfer = bundle
            self._task_set.start(self.pushes.push_bundle(peer, agent.id, bundle), name="push")

    @contextmanager
    def batch(self) -> Iterator[None]:
        """Acknowledge and record the keepalives of the block together at its end."""
        self.is_batching = True
        try:
            yield
        finally:
            self.is_batching = False
        unanswered, self._unanswered = self._unanswered, []
        for peer in unanswered:
            peer.send(control.ACK)
        self._record_repeated_keepalives()

    def _record_repeated_keepalives(self) -> None:
        """Update the status of agents whose keepalive is unchanged, passing only their ids and sessions.

        If the status table needs an agent's full keepalive again, record that too.
        """
        if not self._unchanged:
            return
        unchanged, self._unchanged = self._unchanged, []
        statuses = self._deps.statuses
        for identity in statuses.record_seen(unchanged):
            peer = self._connections.get_connection(identity)
            if peer is not None and peer.session.reported is not None:
                statuses.record_keepalive(
                    identity, self.session_name(peer), peer.session.reported, synced=True
                )

    async def _assign_default_group(self, agent_id: str) -> None:
        try:
            await self._deps.cluster.assign_default_group(agent_id)
        except GarrisonError as error:
            log.debug("The group of agent %s was not assigned: %s", agent_id, error)
        finally:
            self._assigning.discard(agent_id)
