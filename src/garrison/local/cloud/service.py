"""Runs the configured collectors while this node is the master.

Each node has its own `ossec.conf`, so a candidate for master may lack a section. Each node therefore names its collectors
in its presence entry, and reports the candidates that lack one of them, before a failover would end the collection.
"""

from __future__ import annotations

import zlib
from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from garrison.config.sections import cloud
from garrison.config.sections.cloud_scripts import CloudSource, ScriptSource
from garrison.coordination.identity.node_info import MAX_NAMED_COLLECTORS
from garrison.coordination.presence import Presence
from garrison.core.tasks import Stop, sleep_or_stop, wait_for_first
from garrison.local.cloud.collector import Collector, CollectorDependencies
from garrison.local.cloud.scripts import ScriptCollector
from garrison.local.schedule import run_on_schedule

LEASE_CHECK_S = 0.5


def make_collector(deps: CollectorDependencies, source: CloudSource) -> Collector | ScriptCollector:
    """Return the collector of a source. The libraries for HTTP and S3 are imported only when a source needs them."""
    if isinstance(source, ScriptSource):
        return ScriptCollector(deps, source)
    if isinstance(source, cloud.TrailSource):
        from garrison.local.cloud.trail import TrailCollector

        return TrailCollector(deps, source)
    from garrison.local.cloud import apis

    if isinstance(source, cloud.OfficeSource):
        return apis.OfficeCollector(deps, source)
    if isinstance(source, cloud.GraphSource):
        return apis.GraphCollector(deps, source)
    assert isinstance(source, cloud.GithubSource)
    return apis.GithubCollector(deps, source)


class CloudCollectors:
    """All collectors of one node. `is_master` is True while it holds the lease."""

    def __init__(
        self,
        sources: Sequence[CloudSource],
        deps: CollectorDependencies,
        is_master: Callable[[], bool],
        presence: Presence,
        *,
        is_restricted: bool = False,
    ) -> None:
        self._deps = deps
        self._is_master = is_master
        self._presence = presence
        self._is_restricted = is_restricted
        self._on_each_node: list[Collector | ScriptCollector] = []
        self._on_master: list[Collector | ScriptCollector] = []
        for source in dict.fromkeys(sources):
            is_per_node = isinstance(source, ScriptSource) and source.is_per_node
            (self._on_each_node if is_per_node else self._on_master).append(make_collector(deps, source))
        names = sorted({collector.name for collector in self._on_master})[:MAX_NAMED_COLLECTORS]
        self._checksums = {name: zlib.crc32(name.encode()) for name in names}
        presence.update_node_info(collectors=tuple(self._checksums.values()))

    def list_duties(self) -> list[tuple[str, Callable[[Stop], Awaitable[None]]]]:
        """Return the name and the loop of each collector."""
        duties: list[tuple[str, Callable[[Stop], Awaitable[None]]]] = [
            (f"collector {own.name}", partial(run_on_schedule, self._deps.clock, own.schedule, own.run_once))
            for own in self._on_each_node
        ]
        if not self._is_restricted:
            duties += [
                (f"collector {one.name}", partial(self._run_as_master, one)) for one in self._on_master
            ]
        return duties

    async def _run_as_master(self, collector: Collector | ScriptCollector, stop: Stop) -> None:
        """Run a collector in each term of this node. The loss of the lease cancels a run."""
        while not stop.is_set():
            await self._wait_for_role(True, stop)
            running = run_on_schedule(self._deps.clock, collector.schedule, collector.run_once, stop)
            (await wait_for_first(running, self._wait_for_role(False, stop))).result()

    async def _wait_for_role(self, is_master: bool, stop: Stop) -> None:
        while self._is_master() != is_master and await sleep_or_stop(self._deps.clock, LEASE_CHECK_S, stop):
            pass

    def problems(self) -> list[str]:
        """Return the failures of the collectors that run here, and name the candidates that would not run them."""
        running = [*self._on_each_node, *(self._on_master if self._is_master() else ())]
        problems = [problem for collector in running for problem in collector.problems()]
        candidates = [node for node in self._presence.list_live_nodes() if node.type == "master"]
        for name, checksum in self._checksums.items():
            if self._is_restricted:
                problems.append(
                    f"a restricted node does not run the collector '{name}': move its section to the master"
                )
            elif lacking := ", ".join(node.name for node in candidates if checksum not in node.collectors):
                problems.append(
                    f"its collector '{name}' is missing on {lacking}: give each candidate the same section"
                )
        return problems
