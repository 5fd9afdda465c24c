"""The live nodes of the cluster: each node keeps an entry with its data, which expires when it ends.

bucket `nodes`, key: the node's name, time to live ENTRY_S, refreshed every REFRESH_S
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from garrison.coordination.identity.node_info import NodeInfo, decode_node_info, encode_node_info
from garrison.coordination.link import Bucket, BucketEntry, CaughtUp, ClusterLink
from garrison.core import version
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, KeyTaken, PeerError, Refused, WrongRevision
from garrison.core.log import printable
from garrison.core.tasks import Stop, TaskSet, first_of, follow, keep_running, pause

log = logging.getLogger(__name__)

ENTRY_S = 10.0
"""Time without a refresh after which a node counts as down."""

REFRESH_S = 2.5
"""Time between two refreshes. A node may miss two of them within ENTRY_S."""

CUT_OFF_AFTER_S = 6.0
"""A node that could not refresh its entry for this time counts itself as cut off, and balancers send it no new agents.
It is longer than two refreshes."""

RETRY_S = 1.0

LEAVE_WITHIN_S = 2.0
"""A node that stops waits this long for its last refresh, and then for the deletion."""


class Presence:
    """This node's entry, and those of the others."""

    def __init__(self, link: ClusterLink, clock: Clock, node_info: NodeInfo) -> None:
        self._link = link
        self._clock = clock
        self._node_info = node_info
        self._others: dict[str, NodeInfo] = {}
        self._revision = 0
        self._refreshed_at = clock.monotonic()
        """Monotonic time of the last refresh that the engine took, or of the start."""
        self._listeners: list[Callable[[], None]] = []
        self.refusal: str | None = None
        self._rival: tuple[str, int] | None = None
        """The instance and the revision of the last entry that another process had under this name."""
        self.entered = asyncio.Event()
        """Set once this node has its entry, so that no other live node has its name."""
        self.settled = asyncio.Event()
        """Set once the entries of all live nodes were read."""

    def node_info(self) -> NodeInfo:
        """The data of this node."""
        return self._node_info

    def change(self, **values: Any) -> None:
        """Changes this node's data. The others see it after the next refresh."""
        self._node_info = replace(self._node_info, **values)

    def nodes(self) -> tuple[NodeInfo, ...]:
        """The data of all live nodes including this one, in the order of joining."""
        node_infos = {**self._others, self._node_info.name: self._node_info}
        return tuple(sorted(node_infos.values(), key=lambda node_info: (node_info.joined_at, node_info.name)))

    def turn(self) -> tuple[int, int]:
        """This node's place among the live nodes, from 0, and their number. All nodes sort them by name."""
        names = sorted({self._node_info.name, *self._others})
        return names.index(self._node_info.name), len(names)

    def is_live(self, name: str) -> bool:
        """True when the node of that name is alive."""
        return name == self._node_info.name or name in self._others

    def is_cut_off(self) -> bool:
        """True while this node reaches no member of the engine, or no majority of them."""
        return not self._link.is_connected() or self._clock.monotonic() - self._refreshed_at > CUT_OFF_AFTER_S

    def on_change(self, listener: Callable[[], None]) -> None:
        """Calls `listener` when a node came, went or changed its data."""
        self._listeners.append(listener)

    async def run(self, stop: Stop) -> None:
        """Refreshes this node's entry and follows the others until `stop`, then deletes the entry.

        `Refused` when another live node has this name, or when the versions of two nodes are too far apart.
        """
        task_set = TaskSet("presence")
        task_set.start(keep_running(self._clock, self._follow, stop, name="presence"), name="follow")
        try:
            (await first_of(self._refresh_periodically(stop), self._wait_for_leave_timeout(stop))).result()
        finally:
            (await first_of(self._delete_entry(), self._clock.sleep(LEAVE_WITHIN_S))).result()
            await task_set.end()

    async def _refresh_periodically(self, stop: Stop) -> None:
        while True:
            done = await self._refresh()
            if not await pause(self._clock, REFRESH_S if done else RETRY_S, stop):
                return

    async def _wait_for_leave_timeout(self, stop: Stop) -> None:
        await stop.wait()
        await self._clock.sleep(LEAVE_WITHIN_S)

    async def _refresh(self) -> bool:
        node_info = replace(self._node_info, refreshed_at=self._clock.now().timestamp())
        try:
            bucket = await self._link.bucket("nodes", ttl_s=ENTRY_S)
            if self._revision:
                try:
                    self._revision = await bucket.update(
                        node_info.name, encode_node_info(node_info), self._revision
                    )
                except WrongRevision:
                    self._revision = 0
                    return False
            else:
                self._revision = await self._create_entry(bucket, node_info)
        except CoordinationError as error:
            log.debug("presence not refreshed: %s", error)
            return False
        if not self._revision:
            return False
        self.entered.set()
        self._node_info = replace(self._node_info, refreshed_at=node_info.refreshed_at)
        self._refreshed_at = self._clock.monotonic()
        return True

    async def _create_entry(self, bucket: Bucket, node_info: NodeInfo) -> int:
        """Return the revision of the new entry; 0 while the entry of a former process must expire first.

        Only a live process refreshes its entry. One at this node's own address is replaced at once, so that a restart
        is fast; if it lives, it takes the entry back.
        """
        await self._require_common_version(bucket, node_info)
        try:
            return await bucket.create(node_info.name, encode_node_info(node_info))
        except KeyTaken:
            entry = await bucket.get(node_info.name)
        if entry is None:
            return await bucket.create(node_info.name, encode_node_info(node_info))
        other = decode_node_info(entry.value)
        if other.instance != node_info.instance:
            former, self._rival = self._rival, (other.instance, entry.revision)
            where = printable(other.address, 60)
            if former is not None and former[0] == other.instance and former[1] != entry.revision:
                self.refusal = f"the node name '{node_info.name}' is already in use by {where}"
                raise Refused(self.refusal, 3028)
            if other.address != node_info.address:
                if former != self._rival:
                    log.warning(
                        "A node of this name ran at %s: this node waits until its entry expires", where
                    )
                return 0
        return await bucket.update(node_info.name, encode_node_info(node_info), entry.revision)

    async def _require_common_version(self, bucket: Bucket, node_info: NodeInfo) -> None:
        for entry in await bucket.entries():
            try:
                other = decode_node_info(entry.value)
            except PeerError:
                continue
            if other.name == node_info.name or version.are_compatible(node_info.protocol, other.protocol):
                continue
            older, newer = sorted((node_info, other), key=lambda each: each.protocol)
            self.refusal = (
                f"this node and {printable(other.name, 60)} are more than one version apart ({newer.name} speaks "
                f"version {newer.protocol} between nodes, {older.name} version {older.protocol}): upgrade by one minor "
                "version at a time, every node before the next one"
            )
            raise Refused(self.refusal, 3031)

    async def _delete_entry(self) -> None:
        if self._revision:
            try:
                bucket = await self._link.bucket("nodes", ttl_s=ENTRY_S)
                await bucket.delete(self._node_info.name, self._revision)
            except CoordinationError as error:
                log.debug("presence not deleted, it expires: %s", error)

    async def _follow(self, stop: Stop) -> None:
        await follow(self._clock, self._watch_table, stop, name="presence")

    async def _watch_table(self, stop: Stop) -> None:
        bucket = await self._link.bucket("nodes", ttl_s=ENTRY_S)
        async for change in bucket.watch(stop):
            if isinstance(change, CaughtUp):
                self.settled.set()
            elif isinstance(change, BucketEntry):
                self._apply_entry(change)
            elif change.key in self._others:
                del self._others[change.key]
                self._notify()

    def _apply_entry(self, entry: BucketEntry) -> None:
        try:
            node_info = decode_node_info(entry.value)
        except PeerError as error:
            log.warning("Presence of %s ignored: %s", printable(entry.key), error.reason)
            return
        if node_info.name != entry.key or node_info.name == self._node_info.name:
            return
        known = self._others.get(node_info.name)
        self._others[node_info.name] = node_info
        if known is None or replace(known, refreshed_at=0) != replace(node_info, refreshed_at=0):
            self._notify()

    def _notify(self) -> None:
        for listener in self._listeners:
            listener()
