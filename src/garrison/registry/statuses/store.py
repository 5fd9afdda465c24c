"""The statuses of all agents as a part of a node: the table in memory, exchanged with the other nodes."""

from __future__ import annotations

from collections.abc import Callable

from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.tasks import Stop
from garrison.registry.statuses.marks_store import StatusMarks
from garrison.registry.statuses.sync import StatusSync
from garrison.registry.statuses.table import StatusTable


class AgentStatusTable(StatusTable):
    """`marks` writes the master's corrections."""

    def __init__(
        self,
        link: ClusterLink,
        node_name: str,
        clock: Clock,
        is_restricted: Callable[[str], bool] = lambda node: False,
    ) -> None:
        super().__init__(node_name, clock, is_restricted)
        self.marks = StatusMarks(self, link, clock)
        self._sync = StatusSync(self, link, clock)

    async def run(self, stop: Stop) -> None:
        """Exchanges reports with the other nodes until `stop`, then writes the last ones."""
        await self._sync.run(stop)
