"""Checks at startup whether the node has joined a different cluster (see `plan`), and records which cluster its local
data came from.

The check uses a separate NATS connection. The node's other components connect only afterwards, so no data of a former
cluster reaches the new one, and `garrison cluster recover` never sees it. Until then the node serves its former agents.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, replace

from garrison.cluster.joining.origin_store import (
    list_former_cluster_warnings,
    load_local_data_table_ids,
    save_origin,
)
from garrison.cluster.joining.plan import (
    DECLINED_PREFIX,
    FORMED_KEY,
    FOUNDER_KEY,
    EngineFacts,
    Founder,
    Origin,
    Place,
    Undecided,
    Verdict,
    collect_lineage_ids,
    decide_join_action,
    may_have_changed_cluster,
    may_seed_new_cluster,
)
from garrison.cluster.members.plan import BUCKET, KEY
from garrison.cluster.recovery.stores import list_unrecoverable_stores
from garrison.cluster.status import known_nodes_store
from garrison.config.home import Home
from garrison.coordination.client import EngineLink
from garrison.coordination.identity.node_info import NodeInfo, decode_node_info
from garrison.coordination.link import Bucket, BucketEntry, CaughtUp, ClusterLink
from garrison.coordination.presence import ENTRY_TTL_S
from garrison.coordination.records import decode_record, encode_record
from garrison.coordination.table_id import get_stored_table_id
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, GarrisonError, KeyTaken, PeerError, StoreError
from garrison.core.tasks import Stop, TaskSet, sleep_or_stop, wait_for_first
from garrison.filesync.manifest import COMPLETE
from garrison.registry.sync import TABLE_KEY

log = logging.getLogger(__name__)

CHECK_INTERVAL_S = 0.5
"""Interval at which a joining node queries the cluster engine again, and at which a node refreshes its origin record."""

FOUNDING_MESSAGE = "it fills the new engine with its data: wait; if this lasts, see garrison cluster doctor"


@dataclass(frozen=True, slots=True, kw_only=True)
class JoiningDependencies:
    """The node components and callbacks that joining a cluster needs."""

    link: EngineLink
    make_link: Callable[[], EngineLink]
    place: Callable[[], Place]
    has_other_nodes: Callable[[], bool]
    has_seen_all_members: Callable[[], bool]
    is_following: Callable[[], bool]
    """Returns True while the node has its cluster's data, knows the master, and shows no alarm."""
    restore_own: Callable[[], Awaitable[bool]]
    """Writes this node's local data to the cluster engine. Returns True once all of it is stored."""
    rename: Callable[[str], Awaitable[bool]]
    """Migrates the cluster's records from this node's former name. Returns True when nothing is left to migrate."""
    restart: Callable[[], None]


class ClusterJoiner:
    """Manages a node's transition from the cluster of its last run to the configured one, including seeding a new
    cluster and a change of node name.
    """

    def __init__(
        self,
        home: Home,
        origin: Origin | None,
        deps: JoiningDependencies,
        clock: Clock,
        *,
        is_candidate: bool,
    ) -> None:
        self._home = home
        self._origin = origin
        self._deps = deps
        self._clock = clock
        self._is_candidate = is_candidate
        self._probe: EngineLink | None = None
        self._founder: Founder | None = None
        self._is_marked_formed = False
        self._is_origin_unsaved = False
        self._step_lock = asyncio.Lock()
        self._former_data_warnings = list_former_cluster_warnings(home)
        is_renamed = origin is not None and origin.place.node_name != deps.place().node_name
        self._former_name = origin.place.node_name if origin is not None and is_renamed else ""
        self.problem = ""
        """The reason why the node has not finished joining, as "problem: remedy"; empty if there is none."""

    def rejection_reason(self) -> str:
        """Return why the cluster rejects this node, with the remedy; empty when it does not."""
        return (self._probe or self._deps.link).refusal

    def list_former_data_warnings(self) -> list[str]:
        """Return an operator warning for each folder that still holds a former cluster's data."""
        return [text for folder, text in self._former_data_warnings.items() if folder.exists()]

    def is_seeding_new_cluster(self) -> bool:
        """Return True while this node seeds a new cluster engine with its local data."""
        return self._founder is not None

    async def run(self, stop: Stop) -> None:
        """Check that the local data belongs to the configured cluster, then run the cluster engine connection until
        `stop`.

        If the data belongs to another cluster, restart the node so that the data is archived.
        """
        origin, place = self._origin, self._deps.place()
        if origin is not None and may_have_changed_cluster(origin.place, place):
            verdict = await self._decide_whether_to_keep_local_data(origin, stop)
            if stop.is_set():
                return
            if verdict is Verdict.SET_ASIDE:
                save_origin(
                    self._home, replace(origin, place=place, aside=f"{self._clock.now():%Y%m%dT%H%M%S}")
                )
                log.warning("The data of this node belongs to another cluster: the node restarts without it")
                self._deps.restart()
                return
            if verdict is Verdict.KEEP:  # for good, also while the node shows an alarm
                await self._save_data_origin_record(
                    replace(origin, place=replace(place, node_name=origin.place.node_name))
                )
        await self._deps.link.run(stop)

    async def _decide_whether_to_keep_local_data(self, origin: Origin, stop: Stop) -> Verdict:
        lineage = await asyncio.to_thread(load_local_data_table_ids, self._home)
        if not lineage:
            return Verdict.KEEP
        task_set, stop_probe = TaskSet("joining"), Stop()
        self._probe = probe = self._deps.make_link()
        connection = task_set.start(probe.run(stop_probe), name="link")
        try:
            done = await wait_for_first(
                self._poll_until_join_decision(probe, origin, lineage, stop), stop.wait()
            )
            return Verdict.KEEP if stop.is_set() else Verdict(done.result())
        finally:
            stop_probe.set()
            await asyncio.wait([connection])
            self._probe, self.problem = None, ""

    async def _poll_until_join_decision(
        self, probe: EngineLink, origin: Origin, lineage: frozenset[str], stop: Stop
    ) -> Verdict:
        while await probe.wait_until_connected(stop):
            try:
                verdict = await self._decide_and_publish_join_action(probe, origin, lineage)
            except (CoordinationError, PeerError) as error:
                verdict = Undecided(f"it cannot read its new cluster yet: start all members ({error})")
            if isinstance(verdict, Verdict):
                return verdict
            if verdict.reason != self.problem:
                log.info("This node does not use the cluster yet, because %s", verdict.reason)
            self.problem = verdict.reason
            await sleep_or_stop(self._clock, CHECK_INTERVAL_S, stop)
        return Verdict.KEEP

    async def _decide_and_publish_join_action(
        self, link: ClusterLink, origin: Origin, lineage: frozenset[str]
    ) -> Verdict | Undecided:
        place, engine = self._deps.place(), await read_engine_state(link)
        verdict = decide_join_action(origin, lineage, place, engine, is_candidate=self._is_candidate)
        if verdict is Verdict.FOUND:
            founder = Founder(address=str(place.own), lineage=lineage)
            if engine.founder is None:
                try:
                    await (await link.open_bucket(BUCKET)).create(FOUNDER_KEY, encode_record(founder))
                except KeyTaken:
                    return await self._decide_and_publish_join_action(link, origin, lineage)
            self._founder = founder
            log.info("This node founds the cluster: its agents, files and users fill the new engine")
        elif isinstance(verdict, Undecided) and place.own is not None and place.own not in engine.declined:
            if not may_seed_new_cluster(origin.place, place, is_candidate=self._is_candidate):
                await (await link.open_bucket(BUCKET)).put(DECLINED_PREFIX + place.own, b"{}")
        return verdict

    async def run_join_steps(self, stop: Stop) -> None:
        """Call `run_join_step` periodically until `stop` is set.

        On shutdown, save the record of which cluster the local data came from.
        """
        while True:
            await self.run_join_step()
            if not await sleep_or_stop(self._clock, CHECK_INTERVAL_S, stop):
                break
        await self._refresh_data_origin_record(is_shutting_down=True)

    async def run_join_step(self) -> None:
        """Continue any unfinished work of joining: seeding a new cluster with local data, or migrating a node rename.

        Then update the record of which cluster the local data came from.

        A failure is logged and retried in the next step.
        """
        if self._deps.link.is_connected():
            async with self._step_lock:
                await self._finish_cluster_seeding_and_rename()
                await self._refresh_data_origin_record(is_shutting_down=False)
                await self._mark_cluster_formed()

    async def _mark_cluster_formed(self) -> None:
        """Store the `formed` key once all members have joined, so that no member seeds this cluster later.

        The list of known nodes cannot show that all members once joined, because removed members disappear from it.
        """
        deps, place = self._deps, self._deps.place()
        if (
            self._is_marked_formed
            or place.own is None
            or place.is_only_member
            or not deps.has_seen_all_members()
        ):
            return
        try:
            await (await deps.link.open_bucket(BUCKET)).put(FORMED_KEY, b"{}")
            self._is_marked_formed = True
        except CoordinationError as error:
            log.debug("the cluster is marked as formed later: %s", error)

    async def _finish_cluster_seeding_and_rename(self) -> None:
        try:
            if self._founder is not None and await self._deps.restore_own():
                done = encode_record(replace(self._founder, is_done=True))
                await (await self._deps.link.open_bucket(BUCKET)).put(FOUNDER_KEY, done)
                self._founder = None
                left = ", ".join(store.name for store in list_unrecoverable_stores())
                log.info("The new engine has the data of this node. These begin empty: %s", left)
            if self._former_name and self._deps.is_following() and await self._deps.rename(self._former_name):
                self._former_name = ""
            self.problem = FOUNDING_MESSAGE if self.is_seeding_new_cluster() else ""
        except GarrisonError as error:
            problem = f"the change of its <cluster> is not finished: it keeps trying ({error})"
            if problem != self.problem:
                log.warning("%s", problem)
            self.problem = problem

    async def _refresh_data_origin_record(self, *, is_shutting_down: bool) -> None:
        deps, former = self._deps, self._origin
        if self._founder is not None or not deps.is_following():
            return
        place = replace(deps.place(), node_name=self._former_name or deps.place().node_name)
        origin = Origin(
            place=place, has_other_nodes=deps.has_other_nodes(), seen_at=self._clock.now().timestamp()
        )
        is_changed = former is None or replace(former, seen_at=origin.seen_at) != origin
        if is_shutting_down or is_changed or self._is_origin_unsaved:
            await self._save_data_origin_record(origin)

    async def _save_data_origin_record(self, origin: Origin) -> None:
        self._origin = origin
        try:
            await asyncio.to_thread(save_origin, self._home, origin)
            self._is_origin_unsaved = False
        except StoreError as error:
            if not self._is_origin_unsaved:
                log.warning("The origin of this node's data is recorded later: %s", error)
            self._is_origin_unsaved = True


async def read_engine_state(link: ClusterLink) -> EngineFacts:
    """Read the state that a joining node needs from NATS JetStream: the ids that identify the cluster, the member that
    seeds it, and the node lists.

    Raises `CoordinationError`, or `PeerError` for a corrupt entry.
    """
    agents, manifest = await link.open_bucket("agents"), await link.open_bucket("manifest")
    live = await _read_node_records_from_bucket(await link.open_bucket("nodes", ttl_s=ENTRY_TTL_S))
    known = await _read_node_records_from_bucket(await link.open_bucket(known_nodes_store.BUCKET))
    # This comes after the nodes, because a founder writes its entry before it enters their list.
    marks = {entry.key: entry for entry in await (await link.open_bucket(BUCKET)).list_entries()}
    founder = marks.get(FOUNDER_KEY)
    return EngineFacts(
        lineage=collect_lineage_ids(
            [await get_stored_table_id(agents, TABLE_KEY), await get_stored_table_id(manifest, COMPLETE)]
        ),
        founder=decode_record(founder.value, Founder) if founder is not None else None,
        live=live,
        known=known,
        declined=frozenset(
            key.removeprefix(DECLINED_PREFIX) for key in marks if key.startswith(DECLINED_PREFIX)
        ),
        is_formed=FORMED_KEY in marks or KEY in marks,
        has_agents=await _has_agents(agents),
    )


async def _has_agents(bucket: Bucket) -> bool:
    """Return True if the bucket holds at least one agent; stop reading at the first."""
    stop, has_agents = Stop(), False
    async for change in bucket.watch(stop):
        has_agents |= isinstance(change, BucketEntry) and change.key.startswith("agent.")
        if has_agents or isinstance(change, CaughtUp):
            stop.set()
    return has_agents


async def _read_node_records_from_bucket(bucket: Bucket) -> list[NodeInfo]:
    nodes = []
    for entry in await bucket.list_entries():
        with suppress(PeerError):  # the parts that follow these buckets log a damaged entry
            nodes.append(decode_node_info(entry.value))
    return nodes
