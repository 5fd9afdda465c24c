"""Tracks the live nodes of the cluster.

Each node refreshes an entry in a NATS key-value bucket, which expires when the node dies.

bucket `list_live_nodes`, key: the node's name, time to live ENTRY_TTL_S, refreshed every REFRESH_INTERVAL_S
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from garrison.coordination.identity.node_info import NodeInfo, decode_node_info, encode_node_info
from garrison.coordination.link import Bucket, BucketEntry, ClusterLink
from garrison.coordination.mirror import Mirror
from garrison.core import version
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, KeyTaken, PeerError, Refused, WrongRevision
from garrison.core.log import printable
from garrison.core.tasks import (
    Stop,
    TaskSet,
    run_with_restart_on_error,
    sleep_or_stop,
    wait_for_first,
)

log = logging.getLogger(__name__)

ENTRY_TTL_S = 10.0
"""Time without a refresh after which a node counts as down."""

REFRESH_INTERVAL_S = 2.5
"""Time between two refreshes of the presence entry. A node may miss two refreshes within ENTRY_TTL_S."""

CUT_OFF_AFTER_S = 6.0
"""A node that could not refresh its entry for this time counts itself as cut off, and balancers send it no new agents.
It is longer than two refreshes."""

RETRY_S = 1.0

LEAVE_TIMEOUT_S = 2.0
"""How long a stopping node waits for the last refresh of its presence entry, and again for the entry's deletion."""


class Presence:
    """Publishes this node's liveness entry, and tracks the entries of the other nodes."""

    def __init__(self, link: ClusterLink, clock: Clock, node_info: NodeInfo) -> None:
        self._link = link
        self._clock = clock
        self._node_info = node_info
        self._others: dict[str, NodeInfo] = {}
        self._revision = 0
        self._refreshed_at = clock.monotonic()
        """Monotonic time of the last successful refresh, or the start time before the first refresh."""
        self._present_since = math.inf
        """Monotonic time of the first refresh since the start, or since this node was last cut off."""
        self._listeners: list[Callable[[], None]] = []
        self.refusal: str | None = None
        self._rival: tuple[str, int] | None = None
        """Instance id and revision of the last entry that another process wrote under this node's name."""
        self.entered = asyncio.Event()
        """Set once this node has written its presence entry, which proves that no other live node has its name."""
        self._mirror = Mirror(link, clock, "nodes", decode_node_entry, self._adopt_nodes, ttl_s=ENTRY_TTL_S)
        self.settled = self._mirror.caught_up
        """Set once the entries of all live nodes were read."""

    def node_info(self) -> NodeInfo:
        """The metadata that this node publishes about itself."""
        return self._node_info

    def update_node_info(self, **values: Any) -> None:
        """Update fields of this node's metadata. Other nodes see the change after the next refresh."""
        self._node_info = replace(self._node_info, **values)

    def list_live_nodes(self) -> tuple[NodeInfo, ...]:
        """Return the metadata of all live nodes, including this node, ordered by join time."""
        node_infos = {**self._others, self._node_info.name: self._node_info}
        return tuple(sorted(node_infos.values(), key=lambda node_info: (node_info.joined_at, node_info.name)))

    def rank_and_node_count(self) -> tuple[int, int]:
        """Return this node's zero-based index among the live nodes sorted by name, and the number of live nodes."""
        names = sorted({self._node_info.name, *self._others})
        return names.index(self._node_info.name), len(names)

    def is_live(self, name: str) -> bool:
        """Return True if the named node is alive."""
        return name == self._node_info.name or name in self._others

    def is_cut_off_from_cluster(self) -> bool:
        """Return True while this node cannot reach the cluster engine or a majority of its members."""
        return not self._link.is_connected() or self._clock.monotonic() - self._refreshed_at > CUT_OFF_AFTER_S

    def knows_all_live_nodes(self) -> bool:
        """Return True if each node that reaches the engine has had the time to show up in `list_live_nodes`.

        Each bucket elects its own leader. So after an outage, the lease may work seconds before any presence does.
        """
        is_present = self.settled.is_set() and not self.is_cut_off_from_cluster()
        return is_present and self._clock.monotonic() - self._present_since >= ENTRY_TTL_S

    def add_change_listener(self, listener: Callable[[], None]) -> None:
        """Register `listener` to be called when a node joins, leaves or changes metadata other than `history`."""
        self._listeners.append(listener)

    async def run(self, stop: Stop) -> None:
        """Refresh this node's presence entry and watch the other nodes' entries until `stop` is set, then delete the
        entry.

        Raises `Refused` if another live node has this name, or if the versions of two nodes are too far apart.
        """
        task_set = TaskSet("presence")
        task_set.start(
            run_with_restart_on_error(self._clock, self._mirror.run, stop, name="presence"),
            name="follow",
        )
        try:
            (
                await wait_for_first(
                    self._refresh_periodically(stop), self._wait_for_stop_plus_grace_period(stop)
                )
            ).result()
        finally:
            (
                await wait_for_first(self._delete_own_presence_entry(), self._clock.sleep(LEAVE_TIMEOUT_S))
            ).result()
            await task_set.cancel_all()

    async def _refresh_periodically(self, stop: Stop) -> None:
        while True:
            is_refreshed = await self._write_own_presence_entry()
            if not await sleep_or_stop(self._clock, REFRESH_INTERVAL_S if is_refreshed else RETRY_S, stop):
                return

    async def _wait_for_stop_plus_grace_period(self, stop: Stop) -> None:
        await stop.wait()
        await self._clock.sleep(LEAVE_TIMEOUT_S)

    async def _write_own_presence_entry(self) -> bool:
        node_info = replace(self._node_info, refreshed_at=self._clock.now().timestamp())
        try:
            bucket = await self._mirror.open_bucket()
            if self._revision:
                try:
                    self._revision = await bucket.update(
                        node_info.name, encode_node_info(node_info), self._revision
                    )
                except WrongRevision:
                    self._revision = 0
                    return False
            else:
                self._revision = await self._create_own_presence_entry(bucket, node_info)
        except CoordinationError as error:
            log.debug("presence not refreshed: %s", error)
            return False
        if not self._revision:
            return False
        if not self.entered.is_set() or self.is_cut_off_from_cluster():
            self._present_since = self._clock.monotonic()
        self.entered.set()
        self._node_info = replace(self._node_info, refreshed_at=node_info.refreshed_at)
        self._refreshed_at = self._clock.monotonic()
        return True

    async def _create_own_presence_entry(self, bucket: Bucket, node_info: NodeInfo) -> int:
        """Create this node's presence entry and return its revision.

        Return 0 if an earlier process with this node name at another address still has an unexpired entry.

        An old entry with this node's own address is replaced at once, so that a restart is fast. If the process that
        wrote the old entry is still alive, that process takes the entry back.
        """
        await self._require_compatible_versions(bucket, node_info)
        try:
            return await bucket.create(node_info.name, encode_node_info(node_info))
        except KeyTaken:
            entry = await bucket.get(node_info.name)
        if entry is None:
            return await bucket.create(node_info.name, encode_node_info(node_info))
        other = decode_node_info(entry.value)
        if other.instance != node_info.instance:
            former, self._rival = self._rival, (other.instance, entry.revision)
            address = printable(other.address, 60)
            if former is not None and former[0] == other.instance and former[1] != entry.revision:
                self.refusal = f"the node name '{node_info.name}' is already in use by {address}"
                raise Refused(self.refusal, 3028)
            if other.address != node_info.address:
                if former != self._rival:
                    log.warning(
                        "A node of this name ran at %s: this node waits until its entry expires", address
                    )
                return 0
        return await bucket.update(node_info.name, encode_node_info(node_info), entry.revision)

    async def _require_compatible_versions(self, bucket: Bucket, node_info: NodeInfo) -> None:
        for entry in await bucket.list_entries():
            try:
                other = decode_node_info(entry.value)
            except PeerError:
                continue
            if other.name == node_info.name or version.are_node_protocols_compatible(
                node_info.protocol, other.protocol
            ):
                continue
            older, newer = sorted((node_info, other), key=lambda node: node.protocol)
            self.refusal = (
                f"this node and {printable(other.name, 60)} are more than one version apart ({newer.name} speaks "
                f"version {newer.protocol} between nodes, {older.name} version {older.protocol}): upgrade by one minor "
                "version at a time, every node before the next one"
            )
            raise Refused(self.refusal, 3031)

    async def _delete_own_presence_entry(self) -> None:
        if self._revision:
            try:
                bucket = await self._mirror.open_bucket()
                await bucket.delete(self._node_info.name, self._revision)
            except CoordinationError as error:
                log.debug("presence not deleted, it expires: %s", error)

    def _adopt_nodes(self) -> None:
        former = self._others
        self._others = {
            name: node for name, node in self._mirror.items.items() if name != self._node_info.name
        }
        if former.keys() != self._others.keys() or any(
            _has_changed(former[name], node) for name, node in self._others.items()
        ):
            for listener in self._listeners:
                listener()


def _has_changed(before: NodeInfo, after: NodeInfo) -> bool:
    """Return True for a change other than the times, which advance with each refresh."""
    return before is not after and after != replace(
        before, refreshed_at=after.refreshed_at, history=after.history
    )


def decode_node_entry(entry: BucketEntry) -> NodeInfo:
    """Return the node of a bucket entry. Raises `PeerError` if it is invalid, or stored under another node's name."""
    node_info = decode_node_info(entry.value)
    if node_info.name != entry.key:
        raise PeerError("a node's data under another name")
    return node_info
