"""Lets a node with a new `<node_name>` take over what the cluster stores under its former name."""

from __future__ import annotations

import logging

from garrison.cluster.drain.store import DrainMarks
from garrison.cluster.settings.service import PushedConfig
from garrison.cluster.status.known_nodes_store import CHECK_EVERY_S, KnownNodes
from garrison.coordination.presence import ENTRY_S, Presence
from garrison.core.clock import Clock

log = logging.getLogger(__name__)


class Renaming:
    """Moves the drain mark and the node's own pushed text, and removes the former name from the known nodes."""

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

    async def step(self, former_name: str) -> bool:
        """Return True when the cluster has nothing left under the former name, or another node has it.
        `CoordinationError`."""
        now, name = self._clock.monotonic(), self._presence.node_info().name
        if not (self._presence.settled.is_set() and self._drains.settled.is_set()):
            return False
        if self._presence.is_live(former_name):  # the entry of a killed process expires within ENTRY_S
            self._live_since = now if self._live_since is None else self._live_since
            return now - self._live_since > 2 * ENTRY_S
        if self._moved_at is None:
            if (mark := self._drains.all().get(former_name)) is not None:
                await self._drains.mark(name, mark)
                await self._drains.unmark(former_name)
            await self._pushed.take_over(former_name)
            self._moved_at = now
            log.info("This node was named %s before, and is %s from now on", former_name, name)
        await self._known_nodes.dismiss(former_name)
        return now - self._moved_at > CHECK_EVERY_S  # the master may still note that the former name has left
