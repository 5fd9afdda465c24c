"""Keeps every alert on two nodes: announces this node's history, holds copies, refills an empty disk, and names gaps."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from garrison.config.model import HistoryConfig
from garrison.coordination.identity.copy_map import CopyMap
from garrison.coordination.identity.history_info import CopyInfo, HistoryInfo
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.link import ClusterLink
from garrison.coordination.presence import ENTRY_TTL_S, Presence
from garrison.core.clock import Clock
from garrison.core.clock_guard import read_time_for_ages
from garrison.core.entropy import Entropy
from garrison.core.errors import GarrisonError, StoreError
from garrison.core.log import printable
from garrison.core.tasks import (
    Stop,
    Wakeup,
    run_concurrently,
    run_periodically,
    run_with_restart_on_error,
    start_task,
    wait_for_first,
)
from garrison.core.times import format_iso_time
from garrison.history.copies.holder import CopyHolder
from garrison.history.copies.identity_store import HistoryIdentity, load_identity, save_identity
from garrison.history.copies.manifest import find_gaps, list_unlisted_nodes, plan_coverage, plan_manifest
from garrison.history.copies.manifest_store import ManifestStore
from garrison.history.copies.ports import OutputPort
from garrison.history.copies.segment_client import SegmentClient
from garrison.history.copies.source import HistorySource
from garrison.history.folder_store import SegmentFolder
from garrison.history.retention import get_retention_limits
from garrison.history.search.coverage import Coverage, Gap
from garrison.history.segments import KINDS

log = logging.getLogger(__name__)

RECONCILE_INTERVAL_S = 1.0
MANIFEST_INTERVAL_S = 10.0
"""Time between two checks of the manifest. A node that joins or leaves starts one at once."""
SINGLE_COPY_NOTICE_S, SINGLE_COPY_WARNING_S = 10.0, 60.0
"""Times without a complete copy after which the status shows a notice, and a warning."""
GAP_WARNING_S = 86_400
"""Time for which lost alerts are a warning. Then they are a notice, because no command can bring them back."""
MAX_SHOWN_GAPS = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyDependencies:
    """The parts of a node that the copies need."""

    link: ClusterLink
    presence: Presence
    clock: Clock
    entropy: Entropy
    outputs: OutputPort
    list_absent_nodes: Callable[[], Sequence[NodeInfo]]
    is_restricted: Callable[[str], bool]
    knows_nodes: Callable[[], bool]
    """True once the known nodes and the restricted nodes are loaded."""
    is_master: Callable[[], bool]
    probe_node: Callable[[NodeInfo], Awaitable[bool | None]]
    """Returns True if the node answers on its agent port, False if its host refuses, and None without any answer."""
    lacks_node_list: Callable[[], bool]


class HistoryCopies:
    """This node's part in the copies of all histories. `source` serves the requests of other nodes."""

    def __init__(self, logs: Path, config: HistoryConfig, deps: CopyDependencies) -> None:
        self._logs = logs
        self._config = config
        self._deps, self._clock, self._name = deps, deps.clock, deps.link.node_name
        self._is_restricted = deps.is_restricted(self._name)
        self.source = HistorySource(logs, deps.clock, deps.outputs)
        self._holder = CopyHolder(deps.link, logs, config, deps.clock, deps.outputs, deps.probe_node)
        self._manifest = ManifestStore(deps.link, deps.clock)
        self._identity: HistoryIdentity | None = None
        self._started_at = self._absorbed_at = self._get_time()
        self._copied_at = deps.clock.monotonic()
        """The last time at which this node's history had a complete copy, or needed none."""
        self._copied_until = 0
        self._disk_error = self._refill_error = ""
        self._needs_refill, self._needs_manifest = Wakeup(), Wakeup()
        self._planned_nodes: list[tuple[str, bool, float]] = []
        self._planned_at = -math.inf

    def announce(self) -> None:
        """Put the history and the copies into this node's metadata. Call this before the node enters the cluster."""
        if self._identity is None:
            try:
                self._identity = load_identity(self._logs, self._name, self._deps.entropy, self._get_time())
            except StoreError as error:
                self._disk_error = str(error)
                return
        identity, config = self._identity, self._config
        self.source.key = identity.key
        history = HistoryInfo(
            id=identity.id,
            created_at=identity.created_at,
            keeps_events=config.keeps_events,
            wants_copy=config.has_copies,
            holds_copies=config.has_copies and not self._is_restricted,
            copies=() if self._is_restricted else self._holder.list_copies(),
            absorbed=() if self._is_restricted else identity.absorbed,
            absorbed_at=self._absorbed_at,
            event_gaps=self.source.visits.gaps if config.keeps_events else (),
        )
        self._deps.presence.update_node_info(history=history)

    async def run(self, stop: Stop) -> None:
        """Do this node's duties until `stop` is set."""
        clock = self._clock
        loops = [
            self.source.release_outputs(self._list_own_holders, stop),
            run_periodically(clock, RECONCILE_INTERVAL_S, self.reconcile, stop, name="copies"),
        ]
        if not self._is_restricted:
            loops += [
                self._manifest.run(stop),
                self._run_on_wakeup(self._needs_manifest, self._save_manifest, stop, name="manifest"),
                self._run_on_wakeup(self._needs_refill, self.refill, stop, name="refill"),
            ]
        work = start_task(run_concurrently(*loops, name="copies"), name="copies")
        try:
            await wait_for_first(work, stop.wait())  # a long refill must not delay the end
        finally:
            work.cancel()
            await asyncio.wait([work])
            await self._holder.shut_down()
        if not work.cancelled():
            work.result()

    async def _run_on_wakeup(
        self, wakeup: Wakeup, job: Callable[[], Awaitable[None]], stop: Stop, *, name: str
    ) -> None:
        async def repeat(stop: Stop) -> None:
            while await wakeup.wait(stop):
                await job()

        await run_with_restart_on_error(self._clock, repeat, stop, name=name)

    def _get_time(self) -> int:
        return int(self._clock.now().timestamp())

    def _map_cluster(self) -> CopyMap:
        """Return the present histories and copies, without the claims of restricted nodes about others."""

        def limit(node: NodeInfo) -> NodeInfo:
            if not self._deps.is_restricted(node.name):
                return node
            return replace(node, history=replace(node.history, holds_copies=False, copies=(), absorbed=()))

        deps = self._deps
        return CopyMap(map(limit, deps.presence.list_live_nodes()), map(limit, deps.list_absent_nodes()))

    def _sees_cluster(self) -> bool:
        presence = self._deps.presence
        return (
            presence.settled.is_set() and self._deps.knows_nodes() and not presence.is_cut_off_from_cluster()
        )

    def map_known_cluster(self) -> CopyMap | None:
        """Return the histories and their copies, or None while this node does not see the cluster."""
        return self._map_cluster() if self._sees_cluster() else None

    def _list_own_holders(self) -> list[str] | None:
        if not self._deps.presence.settled.is_set():
            return None
        return list(self._map_cluster().copies.get(self.source.key, {}))

    async def reconcile(self) -> None:
        """Adjust the duties to the list of nodes, and announce the result."""
        cluster = self._map_cluster()
        self._wake_jobs(cluster)
        try:
            if not self._is_restricted:
                await self._holder.reconcile(cluster if self._sees_cluster() else None)
            if self._identity is not None:
                await self._forget_live_histories(self._identity, cluster)
                self._disk_error = ""
        except (OSError, StoreError) as error:
            self._disk_error = str(error)
        self.announce()
        best = cluster.find_best_copy(self.source.key)
        until = best[1].until if best is not None and best[1].is_complete else self._copied_until
        # The end must advance, because a holder with a hanging disk repeats its last announcement.
        if len(cluster.nodes) == 1 or (until != self._copied_until and self._sees_cluster()):
            self._copied_at, self._copied_until = self._clock.monotonic(), until

    def _wake_jobs(self, cluster: CopyMap) -> None:
        """Start the refill and the check of the manifest if they have work."""
        if self._refill_error or cluster.list_refill_sources(self._name):
            self._needs_refill.set()
        if self._deps.is_master() and self._sees_cluster() and self._manifest.is_caught_up:
            now = self._clock.monotonic()
            nodes = [
                (cluster.keys[name], name in cluster.live, node.left_at)
                for name, node in cluster.nodes.items()
            ]
            if nodes != self._planned_nodes or now - self._planned_at >= MANIFEST_INTERVAL_S:
                self._planned_nodes, self._planned_at = nodes, now
                self._needs_manifest.set()

    async def _forget_live_histories(self, identity: HistoryIdentity, cluster: CopyMap) -> None:
        """Withdraw the claim to a history whose node runs: this node is its clone, and was not renamed."""
        absorbed = tuple(
            copy
            for copy in identity.absorbed
            if not (
                copy.node in cluster.live
                and cluster.keys[copy.node] == copy.key
                and cluster.live[copy.node].refreshed_at > self._started_at + ENTRY_TTL_S
            )
        )
        if absorbed != identity.absorbed:
            await self._save_identity(replace(identity, absorbed=absorbed))

    async def _save_identity(self, identity: HistoryIdentity) -> None:
        await asyncio.to_thread(save_identity, self._logs, identity)
        self._identity = identity

    async def _save_manifest(self) -> None:
        if self._deps.is_master() and self._sees_cluster():
            entries = self._manifest.entries
            planned = plan_manifest(
                entries,
                self._map_cluster(),
                self._config,
                self._get_time(),
                int(read_time_for_ages(self._clock)),
            )
            if not await self._manifest.save(planned):
                self._planned_at = -math.inf

    async def refill(self) -> None:
        """Fetch a history that this node had on another disk, once its holder has sealed it."""
        sources = self._map_cluster().list_refill_sources(self._name) if self._sees_cluster() else []
        if not sources or not sources[0][1].is_sealed:
            self._refill_error = ""
            return
        holder, copy = sources[0]
        try:
            await self._fetch_history(holder, copy)
        except (GarrisonError, OSError) as error:
            self._refill_error = printable(str(error), 200)
        else:
            self._refill_error = ""
            log.info("This node has refilled its history from the copy at %s.", holder)

    async def _fetch_history(self, holder: str, copy: CopyInfo) -> None:
        client = SegmentClient(self._deps.link, holder, self._name, copy.key)
        for kind, pruned_until in zip(
            KINDS, (copy.alerts_pruned_until, copy.events_pruned_until), strict=True
        ):
            folder = SegmentFolder(self._logs, kind)
            await client.refill(folder)
            await asyncio.to_thread(folder.record_retention_deletion_time, pruned_until * 1000)
        self.source.forget_open_files()
        assert self._identity is not None
        await self._save_identity(self._identity.with_absorbed(copy))
        self._absorbed_at = self._get_time() + 1
        self.announce()

    # -- searches and status

    def _find_gaps(self, cluster: CopyMap) -> list[Gap]:
        age_at = int(read_time_for_ages(self._clock))
        entries = plan_manifest(self._manifest.entries, cluster, self._config, self._get_time(), age_at)
        return find_gaps(entries, cluster, self._config, age_at)

    def plan_coverage(self) -> Coverage:
        """Return the copies that a search may read, and the records that it cannot find."""
        cluster, is_cut_off = self._map_cluster(), not self._sees_cluster()
        return msgspec.structs.replace(
            plan_coverage(cluster, self._find_gaps(cluster), is_cut_off=is_cut_off, at=self._get_time()),
            without_node_list=(self._name,) if self._deps.lacks_node_list() else (),
            unseen=tuple(name for name in cluster.live if is_cut_off and name != self._name),
        )

    def describe_state(self) -> tuple[list[str], list[str]]:
        """Return the problems and the notices for this node's status, each in the form "problem: remedy"."""
        cluster, problems, notices = self._map_cluster(), self._holder.list_problems(), list[str]()
        if self._disk_error:
            problems.append(
                f"the copies of histories are not up to date: check the disk ({self._disk_error})"
            )
        for holder, _ in cluster.list_refill_sources(self._name)[:1]:
            remedy = f"check both nodes ({self._refill_error})" if self._refill_error else "wait for its end"
            problems.append(f"it refills its history from {holder}, and searches miss the rest: {remedy}")
        single_s, holder = self._clock.monotonic() - self._copied_at, cluster.choose_holder(self._name)
        if self._config.has_copies and single_s > SINGLE_COPY_NOTICE_S:
            if holder and self._sees_cluster():
                text = f"its newest alerts have only one copy: wait until {holder} has caught up, or see its status"
                (problems if single_s > SINGLE_COPY_WARNING_S else notices).append(text)
            else:
                notices.append("its newest alerts have only one copy: start or add a node that holds copies")
        if (best := cluster.find_best_copy(self.source.key)) is not None:
            for kind, until in zip(
                KINDS, (best[1].alerts_pruned_until, best[1].events_pruned_until), strict=True
            ):
                if until > self._get_time() - get_retention_limits(self._config, kind).max_age_s:
                    notices.append(
                        f"its {kind} until {format_iso_time(until * 1000)} have only one copy: "
                        f"raise the limits of <history> on {best[0]}"
                    )
        notices += [
            f"the history of the former node {copy.node} has only one copy: start or add a node that holds copies"
            for holder, copy in cluster.list_lone_former_copies()
            if holder == self._name and not cluster.choose_holder(holder)
        ]
        if self._deps.is_master():
            self._describe_gaps(cluster, problems, notices)
        return problems, notices

    def _describe_gaps(self, cluster: CopyMap, problems: list[str], notices: list[str]) -> None:
        planned = plan_manifest(self._manifest.entries, cluster, self._config, self._get_time())
        for node in list_unlisted_nodes(planned, cluster)[:MAX_SHOWN_GAPS]:
            problems.append(
                f"the list of histories is full, so a loss of {node}'s disk and its copy would not be noticed: "
                "find the node that often starts with an empty disk; old entries end with the retention"
            )
        gaps = sorted(self._find_gaps(cluster), key=lambda gap: (gap.kind, -gap.until))
        for gap in gaps[:MAX_SHOWN_GAPS]:
            # An operator who dismisses a node accepts its loss.
            is_urgent = (
                gap.kind == "alerts"
                and gap.node in cluster.nodes
                and gap.until > self._get_time() - GAP_WARNING_S
            )
            (problems if is_urgent else notices).append(
                f"no running node has {gap.node}'s {gap.describe()}: "
                "start the holder of their copy if it is down, else they are lost; searches of this period are partial"
            )
        if len(gaps) > MAX_SHOWN_GAPS:
            notices.append(
                f"the history has {len(gaps) - MAX_SHOWN_GAPS} more gaps: a search names those of its period"
            )
