"""The figures of a node, which `api.nodes.metrics` turns into Prometheus text."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress

from garrison.api.rpc import MetricFigures
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.rpc.nodes import OwnStatus
from garrison.cluster.status.commands import disk_space
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError
from garrison.core.log import LevelCounter
from garrison.core.tally import AlertCounts
from garrison.registry.statuses.model import count_by_state

LAG_WITHIN_S = 1.0
"""Time for the engine to report its lag. After it, the metrics leave the lag out."""


class NodeFigures:
    """Collects the node's figures; counts changes of the master and log lines by level."""

    def __init__(
        self,
        parts: CommandDependencies,
        status: Callable[[], OwnStatus],
        alerts: Callable[[], AlertCounts],
        waiting_bytes: Callable[[], int],
        clock: Clock,
    ) -> None:
        self._parts = parts
        self._status = status
        self._alerts = alerts
        self._waiting_bytes = waiting_bytes
        self._clock = clock
        self._started_at = clock.monotonic()
        self._start_time = clock.now().timestamp()
        self._master = parts.lease.holder()
        self._changes = 0
        parts.lease.on_change(self._count_master_change)
        self._logged = LevelCounter()
        for name in ("garrison", "garrison.clusterlog"):
            logging.getLogger(name).addHandler(self._logged)

    def _count_master_change(self, holder: str | None) -> None:
        """A time without a master does not count as a change."""
        if holder is not None:
            self._changes += self._master not in (None, holder)
            self._master = holder

    async def now(self) -> MetricFigures:
        """All figures."""
        parts = self._parts
        resident, host = await asyncio.to_thread(_read_memory_usage)
        is_connected = parts.link.is_connected()
        return MetricFigures(
            status=self._status(),
            alerts=self._alerts(),
            uptime_s=self._clock.monotonic() - self._started_at,
            is_master=parts.lease.is_held(),
            lease_changes=self._changes,
            takes_writes=is_connected and parts.link.takes_writes(),
            engine_lag=await self._read_replica_lag() if is_connected else {},
            agents_by_status=count_by_state(parts.status_table.all(), parts.registry.count()),
            waiting_bytes=self._waiting_bytes(),
            logged={level: self._logged.counts[level] for level in ("warning", "error", "critical")},
            started_at=self._start_time,
            disks={
                path.name: disk_space(path) for path in (parts.home.logs, parts.home.queue, parts.home.engine)
            },
            resident_bytes=resident,
            host_memory=host,
        )

    async def _read_replica_lag(self) -> dict[str, int]:
        """The number of entries that each member of the engine is behind; absent members are left out."""
        try:
            async with asyncio.timeout(LAG_WITHIN_S):
                lag_by_node = await self._parts.link.replicas_of("agents")
        except (CoordinationError, TimeoutError):
            return {}
        return {node: lag for node, lag in lag_by_node.items() if lag >= 0}


def _read_memory_usage() -> tuple[dict[str, int], dict[str, int]]:
    """Return the resident bytes of this process and of its children, such as the engine; and the host's bytes."""
    import psutil  # a node that nobody scrapes does not load it

    own, host, children = psutil.Process(), psutil.virtual_memory(), 0
    for child in own.children(recursive=True):
        with suppress(psutil.Error):  # it has just ended
            children += child.memory_info().rss
    return {"node": own.memory_info().rss, "children": children}, {
        "total": host.total,
        "available": host.available,
    }
