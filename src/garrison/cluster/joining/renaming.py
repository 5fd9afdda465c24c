"""Migrates the cluster's records of a node from its former `<node_name>` to its new one."""

from __future__ import annotations

import logging

from garrison.cluster.drain.store import DrainMarks
from garrison.cluster.settings.service import PushedConfig
from garrison.cluster.status.known_nodes_store import UPDATE_INTERVAL_S, KnownNodes
from garrison.coordination.presence import ENTRY_TTL_S, Presence
from garrison.core.clock import Clock

log = logging.getLogger(__name__)


class NodeRenameMigration:
    """Moves a renamed node's cluster records (drained state and node-specific configuration) to its new name.

    It also removes the former name from the list of known nodes.
    """

    def __init__(
        self,
        presence: Presence,
        known_nodes: KnownNodes,
        drains: DrainMarks,
        pushed: PushedConfig,
        clock: Clock,
    ) -> None:
        self._presence = presence
        self._known_nodes = known_nodes
        self._drains = drains
        self._pushed = pushed
        self._clock = clock
        self._live_since: float | None = None
        self._moved_at: float | None = None

    async def try_migrate(self, former_name: str) -> bool:
        """Migrate this node's cluster records from its former name.

        Return True when nothing is left to migrate, or if another live node uses that name. Raises `CoordinationError`.
        """
        now, name = self._clock.monotonic(), self._presence.node_info().name
        if not (self._presence.settled.is_set() and self._drains.settled.is_set()):
            return False
        if self._presence.is_live(former_name):  # the entry of a killed process expires within ENTRY_TTL_S
            self._live_since = now if self._live_since is None else self._live_since
            return now - self._live_since > 2 * ENTRY_TTL_S
        if self._moved_at is None:
            if (mark := self._drains.get_marks_by_node().get(former_name)) is not None:
                await self._drains.mark_drained(name, mark)
                await self._drains.unmark_drained(former_name)
            await self._pushed.migrate_from_former_name(former_name)
            self._moved_at = now
            log.info("This node was named %s before, and is %s from now on", former_name, name)
        await self._known_nodes.remove_node(former_name)
        return (
            now - self._moved_at > UPDATE_INTERVAL_S
        )  # the master may still record that the former name has left
