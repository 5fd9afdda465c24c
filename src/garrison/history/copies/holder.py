"""Runs the duties of this node for the copies that it holds. They depend on the fate of each history (`copy_map`).

live        mirror it; delete the copy when another node has taken over
down        deliver its waiting alerts, and probe whether the node still runs
refilling   deliver, and seal the mirror, so that the node can fetch it
former      deliver, seal, and let the next node make a second copy
absorbed    deliver; delete the copy when the new history has a copy
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Literal

from garrison.config.model import HistoryConfig
from garrison.coordination.identity.copy_map import CopyMap, Fate
from garrison.coordination.identity.history_info import FOREVER, MAX_COPIES, CopyInfo
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.clock_guard import read_time_for_ages
from garrison.core.errors import GarrisonError, StoreError
from garrison.core.log import printable
from garrison.core.tasks import Stop, run_with_restart_on_error, sleep_or_stop, start_task
from garrison.history.copies.copy_store import CopyStore, load_copies
from garrison.history.copies.manifest import get_history_start
from garrison.history.copies.mirror_client import MAX_LAG_S, HeldCopy, MirrorClient
from garrison.history.copies.ports import OutputPort
from garrison.history.copies.segment_client import SegmentClient
from garrison.history.folder_store import SegmentFolder
from garrison.history.keeper import run_history_child_process
from garrison.history.segments import KINDS

log = logging.getLogger(__name__)

MAX_SILENCE_S = 30.0
"""A node must leave the list of live nodes within this time after its last copied state. Else it ran on without a
copy, and the copy is incomplete. The time covers the expiry of its entry and an election."""
TAKEOVER_AFTER_S = 10.0
"""Time for which a node must be absent before its outputs are taken over, so that a restart needs no takeover."""
MAX_COPIES_OF_NODE = 8
"""Maximum number of histories of one node name, so that a restricted node cannot use up MAX_COPIES."""
SAVE_INTERVAL_S = 60
RETRY_S = 5.0
PROBE_INTERVAL_S = 2.0
STOP_TIMEOUT_S = 3.0
"""Time that a taken-over output gets to finish its batch."""

Duty = Literal["mirror", "deliver", "seal", "fetch", "probe"]
Work = Callable[[Stop], Coroutine[Any, Any, None]]


@dataclass(frozen=True, slots=True)
class _RunningDuty:
    stop: Stop
    task: asyncio.Task[None]


class CopyHolder:
    """Holds the copies of other nodes' histories."""

    def __init__(
        self,
        link: ClusterLink,
        logs: Path,
        config: HistoryConfig,
        clock: Clock,
        outputs: OutputPort,
        probe_node: Callable[[NodeInfo], Awaitable[bool | None]],
    ) -> None:
        self._link, self._name = link, link.node_name
        self._logs = logs
        self._config = config
        self._clock = clock
        self._outputs = outputs
        self._probe_node = probe_node
        self._copies = {info.key: HeldCopy(CopyStore(logs, info.key), info) for info in load_copies(logs)}
        self._running: dict[tuple[str, Duty], _RunningDuty] = {}
        self._problems: dict[tuple[str, Duty], list[str]] = {}
        self._mirrors: dict[str, MirrorClient] = {}
        self._delivered: set[str] = set()
        self._absent_since: dict[str, float] = {}
        self._cut_off_at = clock.now().timestamp()

    def list_copies(self) -> tuple[CopyInfo, ...]:
        """Return the states of the copies, for this node's entry in the list of nodes."""
        return tuple(copy.info for _, copy in sorted(self._copies.items()))[:MAX_COPIES]

    def list_problems(self) -> list[str]:
        """Return the problems of the copies, each in the form "problem: remedy"."""
        problems = [problem for problems in self._problems.values() for problem in problems]
        for key, copy in self._copies.items():
            errors = self._mirrors[key].errors if key in self._mirrors else {}
            if errors and self._is_answering(copy) and not copy.info.is_complete:
                problems.append(_describe_failure(copy.info.node, next(iter(errors.values()))))
            if copy.info.lost_until:
                reason = f" ({errors['segments']})" if "segments" in errors else ""
                problems.append(
                    f"{copy.info.node} has lost alerts that this node still has: they go back while it runs; "
                    f"if it is gone, import and delete logs/history/copies/{key}/diverged{reason}"
                )
        return problems

    async def reconcile(self, cluster: CopyMap | None) -> None:
        """Start and stop duties, and create and delete copies. Raises `OSError` or `StoreError`.

        `cluster` is None while this node is cut off. It then keeps its duties but the probes, because it cannot judge
        the others.
        """
        if cluster is None:
            self._cut_off_at = self._clock.now().timestamp()
            await self._stop_duties([name for name in self._running if name[1] == "probe"])
        else:
            work: dict[tuple[str, Duty], Work] = {}
            lone_copies = {
                info.key: (holder, info)
                for holder, info in cluster.list_lone_former_copies()
                if info.is_sealed and cluster.choose_holder(holder) == self._name
            }
            for key, copy in self._copies.items():
                await self._check_files(copy)
                self._judge_completeness(copy, cluster)
                work |= {(key, duty): job for duty, job in self._plan_duties(copy, cluster).items()}
                if key in lone_copies:
                    work[key, "fetch"] = partial(self._fetch_second_copy, copy, *lone_copies[key])
            await self._run_duties(work)
            await self._delete_needless_copies(cluster)
            await self._create_copies(cluster, [info for _, info in lone_copies.values()])
        for copy in self._copies.values():
            await self._save_state(copy)

    async def shut_down(self) -> None:
        """Stop all duties."""
        await self._run_duties({})

    # -- decisions

    def _is_answering(self, copy: HeldCopy) -> bool:
        return self._clock.monotonic() - copy.answered_at < MAX_LAG_S

    def _should_follow(self, node: str, cluster: CopyMap) -> bool:
        return node in self._config.copy_from or cluster.should_follow(self._name, node)

    async def _check_files(self, copy: HeldCopy) -> None:
        """Notice a mirror that was shortened, and lost alerts that an operator has taken care of."""
        files = copy.whole_files
        has_shrunk = await asyncio.to_thread(copy.store.has_shrunk, files) if files else False
        if has_shrunk and files is copy.whole_files:
            copy.whole_files = ()
            copy.update(is_complete=False, has_past=False)
        if copy.info.lost_until and not await asyncio.to_thread(copy.store.list_diverged_files):
            copy.update(lost_since=0, lost_until=0)

    def _judge_completeness(self, copy: HeldCopy, cluster: CopyMap) -> None:
        info, at = copy.info, self._clock.now().timestamp()
        fate = cluster.get_fate(info.key, info.node)
        if fate is Fate.LIVE or (fate is not Fate.DOWN and info.is_complete):
            copy.update(seen_at=0)
        if fate is Fate.LIVE:
            node = copy.node = cluster.live[info.node]
            events_until = info.events_until % FOREVER if node.history.keeps_events else FOREVER
            copy.update(
                since=get_history_start(node), events_until=events_until, is_sealed=False, is_absorbed=False
            )
            if at - max(info.until, self._cut_off_at) > MAX_SILENCE_S:
                copy.update(is_complete=False)
            return
        left_at = cluster.nodes[info.node].left_at if fate is Fate.DOWN else 0
        ended_at = max([left_at, *(other.until for other in cluster.list_known_copies(info.key))])
        if ended_at - info.until > MAX_SILENCE_S:
            copy.update(is_complete=False)
        # Until the heir has a copy, the loss of its disk must lead to a second refill from this one.
        if fate is not Fate.DOWN and cluster.is_absorbed(info) and self._has_heir_with_copy(info, cluster):
            copy.update(is_absorbed=True)

    def _plan_duties(self, copy: HeldCopy, cluster: CopyMap) -> dict[Duty, Work]:
        info, now = copy.info, self._clock.monotonic()
        fate = cluster.get_fate(info.key, info.node)
        if fate in (Fate.LIVE, Fate.UNKNOWN):
            self._absent_since.pop(info.key, None)
            self._delivered.discard(info.key)
            is_wanted = fate is Fate.LIVE and (
                self._should_follow(info.node, cluster) or copy.store.takeover.exists() or info.lost_until
            )
            work: dict[Duty, Work] = {"mirror": partial(self._mirror, copy)} if is_wanted else {}
            if is_wanted and not self._is_answering(copy) and cluster.live[info.node].history.holds_copies:
                work["probe"] = partial(self._probe, copy, cluster.live[info.node])
            return work
        absent_s = now - self._absent_since.setdefault(info.key, now)
        if fate is Fate.DOWN and self._is_answering(
            copy
        ):  # a stopping node leaves the list before its last alerts
            return {"mirror": partial(self._mirror, copy)}
        duties: dict[Duty, Work] = {}
        # A restricted node chooses its address itself, so it is not probed.
        if fate is Fate.DOWN and cluster.nodes[info.node].history.holds_copies:
            duties["probe"] = partial(self._probe, copy, cluster.nodes[info.node])
        is_due = absent_s >= TAKEOVER_AFTER_S or fate is Fate.REFILLING or copy.info.is_sealed
        if is_due and cluster.is_newest_copy(info):
            duties["deliver"] = partial(self._deliver, copy)
        if fate in (Fate.REFILLING, Fate.FORMER) and not info.is_sealed:
            duties["seal"] = partial(self._seal, copy)
        return duties

    async def _create_copies(self, cluster: CopyMap, second_copies: list[CopyInfo]) -> None:
        wanted = [
            CopyInfo(key=info.key, node=info.node, since=info.since, is_sealed=True) for info in second_copies
        ]
        wanted += [
            CopyInfo(key=cluster.keys[name], node=name, since=get_history_start(node))
            for name, node in cluster.live.items()
            if name != self._name and cluster.keys[name] and self._should_follow(name, cluster)
        ]
        for info in wanted:
            of_node = sum(copy.info.node == info.node for copy in self._copies.values())
            if (
                info.key not in self._copies
                and len(self._copies) < MAX_COPIES
                and of_node < MAX_COPIES_OF_NODE
            ):
                store = CopyStore(self._logs, info.key)
                await asyncio.to_thread(store.create, info)
                self._copies[info.key] = HeldCopy(store, info)
                log.info("This node holds a copy of the history of %s from now on.", info.node)

    async def _delete_needless_copies(self, cluster: CopyMap) -> None:
        expired_at = read_time_for_ages(self._clock) - max(
            self._config.alerts.max_age_s, self._config.events.max_age_s
        )
        for key, copy in list(self._copies.items()):
            info, fate = copy.info, cluster.get_fate(key, copy.info.node)
            is_delivered = key in self._delivered or not cluster.is_newest_copy(info)
            if fate is Fate.LIVE:
                is_needless = (key, "mirror") not in self._running
            elif fate is Fate.ABSORBED:
                is_needless = is_delivered and info.is_absorbed
            else:
                is_needless = fate is Fate.FORMER and is_delivered and 0 < info.until < expired_at
            if is_needless and not copy.store.list_diverged_files():
                await self._stop_duties([name for name in self._running if name[0] == key])
                if await asyncio.to_thread(copy.store.delete):
                    del self._copies[key]
                    log.info("The copy %s of the history of %s is no longer needed.", key, info.node)
            elif (
                fate is Fate.FORMER
                and is_delivered
                and info.is_sealed
                and (copy.store.mirror / "alerts").exists()
            ):
                copy.whole_files = ()
                await asyncio.to_thread(copy.store.delete_mirrored_files)

    def _has_heir_with_copy(self, info: CopyInfo, cluster: CopyMap) -> bool:
        """Return True if the node that has absorbed a history has a complete copy that includes it."""
        for name, node in cluster.live.items():
            if any(absorbed.key == info.key for absorbed in node.history.absorbed):
                best = cluster.find_best_copy(cluster.keys[name])
                is_copied = (
                    best is not None and best[1].is_complete and best[1].until > node.history.absorbed_at
                )
                return is_copied or not node.history.wants_copy
        return False

    async def _save_state(self, copy: HeldCopy) -> None:
        """Store the state of a copy.

        It is stored as complete only after its node fell silent, because the node may outlive this one.
        """
        info, is_answering = copy.info, self._is_answering(copy)
        info = replace(info, is_complete=info.is_complete and not is_answering)
        is_recent = is_answering and abs(info.until - copy.saved.until) < SAVE_INTERVAL_S
        if (replace(info, until=copy.saved.until) if is_recent else info) != copy.saved:
            await asyncio.to_thread(copy.store.save_state, info)
            copy.saved = info

    # -- duties

    async def _run_duties(self, work: dict[tuple[str, Duty], Work]) -> None:
        await self._stop_duties([name for name in self._running if name not in work])
        for name in sorted(work.keys() - self._running.keys()):
            stop, label = Stop(), f"copy {name[1]}"
            job = run_with_restart_on_error(self._clock, work[name], stop, name=label)
            self._running[name] = _RunningDuty(stop, start_task(job, name=label))

    async def _stop_duties(self, names: list[tuple[str, Duty]]) -> None:
        for name in names:
            duty = self._running.pop(name)
            duty.stop.set()
            await asyncio.wait([duty.task], timeout=STOP_TIMEOUT_S if name[1] == "deliver" else 0)
            duty.task.cancel()
            await asyncio.wait([duty.task])
            self._problems.pop(name, None)

    async def _retry(
        self, copy: HeldCopy, duty: Duty, attempt: Callable[[], Awaitable[bool]], stop: Stop
    ) -> None:
        """Repeat `attempt` until it returns True. Its failures are shown in the status."""
        while not stop.is_set():
            try:
                if await attempt():
                    self._problems.pop((copy.info.key, duty), None)
                    return
            except (GarrisonError, OSError) as error:
                self._problems[copy.info.key, duty] = [_describe_failure(copy.info.node, str(error))]
            await sleep_or_stop(self._clock, RETRY_S, stop)

    async def _mirror(self, copy: HeldCopy, stop: Stop) -> None:
        client = self._mirrors[copy.info.key] = MirrorClient(
            self._link, copy, self._config, self._clock, self._outputs
        )
        try:
            await client.run(stop)
        finally:
            del self._mirrors[copy.info.key]

    async def _probe(self, copy: HeldCopy, node: NodeInfo, stop: Stop) -> None:
        """Record whether a node that counts as down still runs, and so raises alerts that the copy lacks.

        A starting node also answers, perhaps with a new disk. So the copy stays incomplete only after MAX_SILENCE_S.
        """
        silent_at = self._clock.monotonic()
        while not stop.is_set():
            is_running = await self._probe_node(node)
            if is_running is not None:
                copy.update(may_run=is_running or self._is_answering(copy))
            if is_running:
                copy.update(seen_at=int(self._clock.now().timestamp()))
                if self._clock.monotonic() - silent_at > MAX_SILENCE_S:
                    copy.update(is_complete=False)
            else:
                silent_at = self._clock.monotonic()
                if copy.info.is_complete:
                    copy.update(seen_at=0)
            await sleep_or_stop(self._clock, PROBE_INTERVAL_S, stop)

    async def _deliver(self, copy: HeldCopy, stop: Stop) -> None:
        async def deliver() -> bool:
            report = partial(self._problems.__setitem__, (copy.info.key, "deliver"))
            is_done = await self._outputs.deliver_copy(copy.store, copy.info.node, report, stop)
            if is_done:
                self._delivered.add(copy.info.key)
            return is_done

        await self._retry(copy, "deliver", deliver, stop)

    async def _seal(self, copy: HeldCopy, stop: Stop) -> None:
        async def seal() -> bool:
            if errors := await run_history_child_process("copies.sealer", self._logs, copy.info.key):
                raise StoreError("the copy cannot be sealed", errors[0])
            copy.update(is_sealed=True)
            return True

        await self._retry(copy, "seal", seal, stop)

    async def _fetch_second_copy(self, copy: HeldCopy, holder: str, original: CopyInfo, stop: Stop) -> None:
        async def fetch() -> bool:
            client = SegmentClient(self._link, holder, original.node, original.key)
            for kind in KINDS if self._config.copies_events else KINDS[:1]:
                folder = SegmentFolder(self._logs, kind, original.key)
                await client.update_copy(folder)
                await client.remove_replaced(folder)
            # The cursors of an older copy would repeat alerts that the other holder delivers.
            await asyncio.to_thread(copy.store.save_positions, ())
            copy.info = original if self._config.copies_events else replace(original, events_until=0)
            return True

        await self._retry(copy, "fetch", fetch, stop)


def _describe_failure(node: str, reason: str) -> str:
    return (
        f"the copy of {node}'s history is behind: "
        f"check that node, the network and this node's disk ({printable(reason, 200)})"
    )
