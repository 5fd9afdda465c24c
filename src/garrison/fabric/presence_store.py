"""The live nodes of the cluster: each node keeps an entry with its data, which expires when it ends.

bucket `nodes`, key: the node's name, time to live ENTRY_S, refreshed every REFRESH_S
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Callable
from dataclasses import asdict, dataclass, fields, replace
from typing import Any

from garrison.fabric.link import Bucket, BucketEntry, CaughtUp, ClusterLink
from garrison.ground import version
from garrison.ground.clock import Clock
from garrison.ground.errors import FabricError, KeyTaken, PeerError, Refused, WrongRevision
from garrison.ground.log import printable
from garrison.ground.tasks import Stop, TaskSet, follow, keep_running, pause

log = logging.getLogger(__name__)

ENTRY_S = 10.0
"""Halved: two missed refreshes make a node look dead. Doubled: a dead node looks alive for longer."""

REFRESH_S = 2.5
"""Halved: twice as many writes. Doubled: one missed refresh may make a node look dead."""

RETRY_S = 1.0
"""Halved: more load on an engine that is away. Doubled: the node returns later."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeInfo:
    """The data of a node. `instance` distinguishes two processes with one name. Times are seconds since 1970."""

    name: str
    instance: str
    type: str
    version: str
    address: str
    joined_at: float
    refreshed_at: float = 0.0
    agents: int = 0
    agent_port: int = 1514
    enroll_port: int = 1515
    can_enroll: bool = True
    is_member: bool = False
    config_digest: str = ""
    closed: str = ""
    """The reason why the node accepts no agents; empty when it does."""
    most_agents: int = -1
    """The number of agents that it can serve; 0 for a node that serves none, -1 when it is unknown."""
    events_per_s: float = 0.0
    host_name: str = ""
    kept_agents: int = 0
    """The number of agents that the node keeps from an engine that lost them."""
    protocol: int = 1
    """The node's `version.NODE_PROTOCOL`. Older nodes without this member use 1."""


_TYPES: dict[str, type | tuple[type, ...]] = {
    "joined_at": (int, float),
    "refreshed_at": (int, float),
    "agents": int,
    "most_agents": int,
    "events_per_s": (int, float),
    "protocol": int,
    "kept_agents": int,
    "agent_port": int,
    "enroll_port": int,
    "can_enroll": bool,
    "is_member": bool,
}


def encode_node_info(node_info: NodeInfo) -> bytes:
    """The entry's text."""
    return json.dumps(asdict(node_info), separators=(",", ":")).encode()


def decode_node_info(text: bytes) -> NodeInfo:
    """The node's data; `PeerError` for a member of another type or with control characters. Unknown members are
    ignored."""
    try:
        values: Any = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise PeerError("a node's data is not JSON") from error
    if not isinstance(values, dict):
        raise PeerError("a node's data is not an object")
    known = {field.name: values[field.name] for field in fields(NodeInfo) if field.name in values}
    for name, value in known.items():
        if not isinstance(value, _TYPES.get(name, str)) or (isinstance(value, str) and len(value) > 256):
            raise PeerError(f"a node's data with a member '{name}' of another type")
        if isinstance(value, str) and not value.isprintable():
            raise PeerError(f"a node's data with control characters in its member '{name}'")
    try:
        return NodeInfo(**known)
    except TypeError as error:
        raise PeerError("a node's data without a required member") from error


class Presence:
    """This node's entry, and those of the others."""

    def __init__(self, link: ClusterLink, clock: Clock, node_info: NodeInfo) -> None:
        self._link = link
        self._clock = clock
        self._node_info = node_info
        self._others: dict[str, NodeInfo] = {}
        self._revision = 0
        self._listeners: list[Callable[[], None]] = []
        self.refusal: str | None = None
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
            while True:
                done = await self._refresh()
                if not await pause(self._clock, REFRESH_S if done else RETRY_S, stop):
                    break
        finally:
            await self._leave()
            await task_set.end()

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
                self._revision = await self._enter(bucket, node_info)
        except FabricError as error:
            log.debug("presence not refreshed: %s", error)
            return False
        self._node_info = replace(self._node_info, refreshed_at=node_info.refreshed_at)
        return True

    async def _enter(self, bucket: Bucket, node_info: NodeInfo) -> int:
        await self._demand_common_version(bucket, node_info)
        try:
            return await bucket.create(node_info.name, encode_node_info(node_info))
        except KeyTaken:
            entry = await bucket.get(node_info.name)
        if entry is None:
            return await bucket.create(node_info.name, encode_node_info(node_info))
        other = decode_node_info(entry.value)
        if other.instance == node_info.instance or other.address == node_info.address:
            return await bucket.update(node_info.name, encode_node_info(node_info), entry.revision)
        self.refusal = f"the node name '{node_info.name}' is already in use by {printable(other.address, 60)}"
        raise Refused(self.refusal, 3028)

    async def _demand_common_version(self, bucket: Bucket, node_info: NodeInfo) -> None:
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

    async def _leave(self) -> None:
        if self._revision:
            try:
                bucket = await self._link.bucket("nodes", ttl_s=ENTRY_S)
                await bucket.delete(self._node_info.name, self._revision)
            except FabricError as error:
                log.debug("presence not deleted, it expires: %s", error)

    async def _follow(self, stop: Stop) -> None:
        await follow(self._clock, self._watch_table, stop, name="presence")

    async def _watch_table(self, stop: Stop) -> None:
        bucket = await self._link.bucket("nodes", ttl_s=ENTRY_S)
        async for change in bucket.watch(stop):
            if isinstance(change, CaughtUp):
                self.settled.set()
            elif isinstance(change, BucketEntry):
                self._take(change)
            elif change.key in self._others:
                del self._others[change.key]
                self._notify()

    def _take(self, entry: BucketEntry) -> None:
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
