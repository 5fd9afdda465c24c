"""Checks at a node's start whether it has joined another cluster (see `plan`), and records the origin of its copies.

The check has a connection of its own. The node's other parts get theirs only afterwards, so no data of a former cluster
reaches the new one, and `garrison cluster recover` never sees it. Until then the node serves its former agents.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, replace

from garrison.cluster.joining.origin_store import list_former_cluster_notices, load_lineage, save_origin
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
    may_bootstrap_cluster,
    may_have_moved,
)
from garrison.cluster.members.plan import BUCKET, KEY
from garrison.cluster.recovery.stores import list_unrecoverable_stores
from garrison.cluster.status import known_nodes_store
from garrison.config.home import Home
from garrison.coordination.client import EngineLink
from garrison.coordination.identity.node_info import NodeInfo, decode_node_info
from garrison.coordination.link import Bucket, BucketEntry, CaughtUp, ClusterLink
from garrison.coordination.presence import ENTRY_S
from garrison.coordination.records import decode_record, encode_record
from garrison.coordination.table_id import stored_table_id
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, GarrisonError, KeyTaken, PeerError, StoreError
from garrison.core.tasks import Stop, TaskSet, first_of, pause
from garrison.filesync.manifest import COMPLETE
from garrison.registry.sync import TABLE_KEY

log = logging.getLogger(__name__)

CHECK_EVERY_S = 0.5
"""Interval at which a joining node asks the engine again, and at which a node compares its place with the record."""

FOUNDING = "it fills the new engine with its data: wait; if this lasts, see garrison cluster doctor"


@dataclass(frozen=True, slots=True, kw_only=True)
class JoiningDependencies:
    """The other parts of the node."""

    link: EngineLink
    make_link: Callable[[], EngineLink]
    place: Callable[[], Place]
    has_other_nodes: Callable[[], bool]
    has_seen_all_members: Callable[[], bool]
    is_following: Callable[[], bool]
    """True while the node has the data of its cluster, knows the master, and shows no alarm."""
    restore_own: Callable[[], Awaitable[bool]]
    """Writes this node's copies to the engine. Returns True when the engine has them all."""
    rename: Callable[[str], Awaitable[bool]]
    """Takes over the cluster's entries of a former name. Returns True when nothing is left to do."""
    restart: Callable[[], None]


class Joining:
    """The node's way from the cluster of its last run to the present one."""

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
        self._is_marked = False
        self._stepping = asyncio.Lock()
        self._notices = list_former_cluster_notices(home)
        is_renamed = origin is not None and origin.place.node_name != deps.place().node_name
        self._former_name = origin.place.node_name if origin is not None and is_renamed else ""
        self.problem = ""
        """The reason why the node waits, as "fault: remedy"; empty when it does not wait."""

    def refusal(self) -> str:
        """Return why the cluster rejects this node, with the remedy; empty when it does not."""
        return (self._probe or self._deps.link).refusal

    def notices(self) -> list[str]:
        """Return a text for each folder with the data of a former cluster."""
        return [text for folder, text in self._notices.items() if folder.exists()]

    def is_founding(self) -> bool:
        """Return True while this node fills a new engine."""
        return self._founder is not None

    async def run(self, stop: Stop) -> None:
        """Run the node's connection to the engine until `stop`, unless the node must restart without its copies."""
        origin, place = self._origin, self._deps.place()
        if origin is not None and may_have_moved(origin.place, place):
            verdict = await self._check_origin(origin, stop)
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
                await self._save_origin(
                    replace(origin, place=replace(place, node_name=origin.place.node_name))
                )
        await self._deps.link.run(stop)

    async def _check_origin(self, origin: Origin, stop: Stop) -> Verdict:
        lineage = await asyncio.to_thread(load_lineage, self._home)
        if not lineage:
            return Verdict.KEEP
        task_set, checked = TaskSet("joining"), Stop()
        self._probe = probe = self._deps.make_link()
        connection = task_set.start(probe.run(checked), name="link")
        try:
            done = await first_of(self._decide(probe, origin, lineage, stop), stop.wait())
            return Verdict.KEEP if stop.is_set() else Verdict(done.result())
        finally:
            checked.set()
            await asyncio.wait([connection])
            self._probe, self.problem = None, ""

    async def _decide(
        self, probe: EngineLink, origin: Origin, lineage: frozenset[str], stop: Stop
    ) -> Verdict:
        while await probe.wait_session(stop):
            try:
                verdict = await self._evaluate_cluster(probe, origin, lineage)
            except (CoordinationError, PeerError) as error:
                verdict = Undecided(f"it cannot read its new cluster yet: start all members ({error})")
            if isinstance(verdict, Verdict):
                return verdict
            if verdict.reason != self.problem:
                log.info("This node does not use the cluster yet, because %s", verdict.reason)
            self.problem = verdict.reason
            await pause(self._clock, CHECK_EVERY_S, stop)
        return Verdict.KEEP

    async def _evaluate_cluster(
        self, link: ClusterLink, origin: Origin, lineage: frozenset[str]
    ) -> Verdict | Undecided:
        place, engine = self._deps.place(), await read_engine(link)
        verdict = decide_join_action(origin, lineage, place, engine, is_candidate=self._is_candidate)
        if verdict is Verdict.FOUND:
            founder = Founder(address=str(place.own), lineage=lineage)
            if engine.founder is None:
                try:
                    await (await link.bucket(BUCKET)).create(FOUNDER_KEY, encode_record(founder))
                except KeyTaken:
                    return await self._evaluate_cluster(link, origin, lineage)
            self._founder = founder
            log.info("This node founds the cluster: its agents, files and users fill the new engine")
        elif isinstance(verdict, Undecided) and place.own is not None and place.own not in engine.declined:
            if not may_bootstrap_cluster(origin.place, place, is_candidate=self._is_candidate):
                await (await link.bucket(BUCKET)).put(DECLINED_PREFIX + place.own, b"{}")
        return verdict

    async def settle(self, stop: Stop) -> None:
        """Finish the founding and a change of name, and keep the record of the origin up to date until `stop`."""
        while True:
            await self.step()
            if not await pause(self._clock, CHECK_EVERY_S, stop):
                break
        await self._update_origin(is_last=True)

    async def step(self) -> None:
        """Do what is due now. A failure is logged and shown, and the next step tries again."""
        if self._deps.link.is_connected():
            async with self._stepping:
                await self._finish_changes()
                await self._update_origin(is_last=False)
                await self._mark_formed()

    async def _mark_formed(self) -> None:
        """Record that nobody may found this engine, because the list of known nodes forgets a dismissed member."""
        deps, place = self._deps, self._deps.place()
        if self._is_marked or place.own is None or place.is_only_member or not deps.has_seen_all_members():
            return
        try:
            await (await deps.link.bucket(BUCKET)).put(FORMED_KEY, b"{}")
            self._is_marked = True
        except CoordinationError as error:
            log.debug("the cluster is marked as formed later: %s", error)

    async def _finish_changes(self) -> None:
        try:
            if self._founder is not None and await self._deps.restore_own():
                done = encode_record(replace(self._founder, is_done=True))
                await (await self._deps.link.bucket(BUCKET)).put(FOUNDER_KEY, done)
                self._founder = None
                left = ", ".join(store.name for store in list_unrecoverable_stores())
                log.info("The new engine has the data of this node. These begin empty: %s", left)
            if self._former_name and self._deps.is_following() and await self._deps.rename(self._former_name):
                self._former_name = ""
            self.problem = FOUNDING if self.is_founding() else ""
        except GarrisonError as error:
            problem = f"the change of its <cluster> is not finished: it keeps trying ({error})"
            if problem != self.problem:
                log.warning("%s", problem)
            self.problem = problem

    async def _update_origin(self, *, is_last: bool) -> None:
        deps, former = self._deps, self._origin
        if self._founder is not None or not deps.is_following():
            return
        place = replace(deps.place(), node_name=self._former_name or deps.place().node_name)
        origin = Origin(
            place=place, has_other_nodes=deps.has_other_nodes(), seen_at=self._clock.now().timestamp()
        )
        if is_last or former is None or replace(former, seen_at=origin.seen_at) != origin:
            await self._save_origin(origin)

    async def _save_origin(self, origin: Origin) -> None:
        self._origin = origin
        try:
            await asyncio.to_thread(save_origin, self._home, origin)
        except StoreError as error:
            log.warning("The origin of this node's data is not recorded: %s", error)


async def read_engine(link: ClusterLink) -> EngineFacts:
    """Return the facts for `plan.decide_join_action`. `CoordinationError`, or `PeerError` for a damaged entry."""
    agents, manifest = await link.bucket("agents"), await link.bucket("manifest")
    live = await _read_nodes(await link.bucket("nodes", ttl_s=ENTRY_S))
    known = await _read_nodes(await link.bucket(known_nodes_store.BUCKET))
    # This comes after the nodes, because a founder writes its entry before it enters their list.
    marks = {entry.key: entry for entry in await (await link.bucket(BUCKET)).entries()}
    founder = marks.get(FOUNDER_KEY)
    return EngineFacts(
        lineage=collect_lineage_ids(
            [await stored_table_id(agents, TABLE_KEY), await stored_table_id(manifest, COMPLETE)]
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
    """Read the table only up to its first agent."""
    stop, has_agents = Stop(), False
    async for change in bucket.watch(stop):
        has_agents |= isinstance(change, BucketEntry) and change.key.startswith("agent.")
        if has_agents or isinstance(change, CaughtUp):
            stop.set()
    return has_agents


async def _read_nodes(bucket: Bucket) -> list[NodeInfo]:
    nodes = []
    for entry in await bucket.entries():
        with suppress(PeerError):  # the parts that follow these buckets log a damaged entry
            nodes.append(decode_node_info(entry.value))
    return nodes
