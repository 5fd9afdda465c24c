"""The node component that holds the statuses of all agents in memory and exchanges them with the other nodes."""

from __future__ import annotations

from collections.abc import Callable

from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.tasks import Stop
from garrison.registry.statuses.marks_store import StatusCorrector
from garrison.registry.statuses.sync import StatusSync
from garrison.registry.statuses.table import StatusTable


class AgentStatusTable(StatusTable):
    """The table of all agents' statuses, kept in sync with the other nodes.

    The master uses `corrector` to correct statuses, for example to mark silent agents as disconnected.
    """

    def __init__(
        self,
        link: ClusterLink,
        node_name: str,
        clock: Clock,
        is_restricted: Callable[[str], bool] = lambda node: False,
    ) -> None:
        super().__init__(node_name, clock, is_restricted)
        self.corrector = StatusCorrector(self, link, clock)
        self._sync = StatusSync(self, link, clock)

    async def run(self, stop: Stop) -> None:
        """Exchange agent statuses with the other nodes until `stop`, then write the last pending ones."""
        await self._sync.run(stop)
