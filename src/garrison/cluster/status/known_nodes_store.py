"""Stores the list of known nodes (see `known_nodes`): the master writes it, and every node follows it."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from pathlib import Path

from garrison.cluster.status.known_nodes import decode_nodes, find_absent_nodes, find_changed_entries
from garrison.coordination.identity.node_info import NodeInfo, decode_node_info, encode_node_info
from garrison.coordination.link import BucketEntry, CaughtUp, ClusterLink
from garrison.coordination.presence import Presence
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.core.log import printable
from garrison.core.rpc import encode
from garrison.core.tasks import Stop, every, follow

log = logging.getLogger(__name__)

BUCKET = "known_nodes"
CHECK_EVERY_S = 2.0


class KnownNodes:
    """All nodes of the cluster, as this node knows them."""

    def __init__(
        self, link: ClusterLink, presence: Presence, clock: Clock, copy: Path, is_master: Callable[[], bool]
    ) -> None:
        """`copy` is the file with the list for a start without the engine."""
        self._link = link
        self._presence = presence
        self._clock = clock
        self._copy = copy
        self._is_master = is_master
        self._known: dict[str, NodeInfo] = {}
        self.is_caught_up = False

    def all(self) -> Mapping[str, NodeInfo]:
        """Return name -> node."""
        return self._known

    def absent(self) -> tuple[NodeInfo, ...]:
        """Return the nodes of the cluster that do not run, by name."""
        return find_absent_nodes(self._known, (node_info.name for node_info in self._presence.nodes()))

    async def dismiss(self, node: str) -> bool:
        """Remove the node from the list; return True when it was there. A running node enters the list again."""
        bucket = await self._link.bucket(BUCKET)
        was_known = await bucket.get(node) is not None
        if was_known:
            await bucket.delete(node)
        self._known.pop(node, None)
        return was_known

    async def lead(self, stop: Stop) -> None:
        """Update the list until `stop`, while this node is the master."""
        await every(self._clock, CHECK_EVERY_S, self.check, stop, name="known nodes")

    async def check(self) -> None:
        """Write the differences between the list and the live nodes, on the master only."""
        if not (self.is_caught_up and self._presence.settled.is_set() and self._is_master()):
            return
        at = self._clock.now().timestamp()
        try:
            bucket = await self._link.bucket(BUCKET)
            for node in find_changed_entries(self._known, self._presence.nodes(), at):
                await bucket.put(node.name, encode_node_info(node))
                self._known[node.name] = node
        except CoordinationError as error:
            log.debug("known nodes are written later: %s", error)

    async def run(self, stop: Stop) -> None:
        """Follow the list until `stop`, beginning with the copy on the disk."""
        self._read_copy()
        await follow(self._clock, self._watch_bucket, stop, name="known nodes")

    async def _watch_bucket(self, stop: Stop) -> None:
        fresh: dict[str, NodeInfo] = {}
        bucket = await self._link.bucket(BUCKET)
        async for change in bucket.watch(stop):
            if isinstance(change, CaughtUp):
                self._known = fresh
                self.is_caught_up = True
            elif isinstance(change, BucketEntry):
                self._apply_entry(change, fresh)
            else:
                fresh.pop(change.key, None)
            if self.is_caught_up:
                self._write_copy()

    def _apply_entry(self, entry: BucketEntry, fresh: dict[str, NodeInfo]) -> None:
        try:
            node = decode_node_info(entry.value)
        except PeerError as error:
            log.warning("Known node %s ignored: %s", printable(entry.key), error.reason)
            return
        if node.name == entry.key:
            fresh[node.name] = node

    def _read_copy(self) -> None:
        try:
            self._known = decode_nodes(self._copy.read_bytes())
        except FileNotFoundError:
            return
        except (OSError, PeerError) as error:
            log.warning("%s cannot be read and is ignored: %s", self._copy, error)

    def _write_copy(self) -> None:
        try:
            write_atomic(self._copy, encode(list(self._known.values())), durable=False)
        except StoreError as error:
            log.debug("the copy of the known nodes is not written: %s", error)
