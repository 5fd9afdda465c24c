"""Stores the list of known nodes (see `known_nodes`): the master writes it, and every node follows it."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from pathlib import Path

from garrison.cluster.status.known_nodes import decode_nodes, find_absent_nodes, find_node_records_to_update
from garrison.coordination.identity.node_info import NodeInfo, decode_node_info, encode_node_info
from garrison.coordination.link import BucketEntry, CaughtUp, ClusterLink
from garrison.coordination.presence import Presence
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.core.log import printable
from garrison.core.rpc import encode
from garrison.core.tasks import Stop, keep_bucket_watch_running, run_periodically

log = logging.getLogger(__name__)

BUCKET = "known_nodes"
UPDATE_INTERVAL_S = 2.0


class KnownNodes:
    """This node's copy of the list of all cluster nodes, including those that are down."""

    def __init__(
        self,
        link: ClusterLink,
        presence: Presence,
        clock: Clock,
        cache_path: Path,
        is_master: Callable[[], bool],
    ) -> None:
        """Start with an empty node list.

        `cache_path` is the file that provides the list when the node starts without the cluster engine.
        """
        self._link = link
        self._presence = presence
        self._clock = clock
        self._cache_path = cache_path
        self._is_master = is_master
        self._known: dict[str, NodeInfo] = {}
        self.is_caught_up = False

    def get_all(self) -> Mapping[str, NodeInfo]:
        """Return all known nodes, running or not, keyed by name."""
        return self._known

    def list_absent(self) -> tuple[NodeInfo, ...]:
        """Return the known nodes that are not running, sorted by name."""
        return find_absent_nodes(
            self._known, (node_info.name for node_info in self._presence.list_live_nodes())
        )

    async def remove_node(self, node: str) -> bool:
        """Remove a node from the list of known nodes; return True if it was listed.

        If the node is still running, the master soon adds it again.
        """
        bucket = await self._link.open_bucket(BUCKET)
        was_known = await bucket.get(node) is not None
        if was_known:
            await bucket.delete(node)
        self._known.pop(node, None)
        return was_known

    async def run_update_loop(self, stop: Stop) -> None:
        """While this node is the master, periodically update the stored list of known nodes, until `stop` is set."""
        await run_periodically(
            self._clock, UPDATE_INTERVAL_S, self.store_node_changes, stop, name="known nodes"
        )

    async def store_node_changes(self) -> None:
        """On the master, write new, changed and departed nodes to the bucket of known nodes."""
        if not (self.is_caught_up and self._presence.settled.is_set() and self._is_master()):
            return
        wall_time = self._clock.now().timestamp()
        try:
            bucket = await self._link.open_bucket(BUCKET)
            for node in find_node_records_to_update(self._known, self._presence.list_live_nodes(), wall_time):
                await bucket.put(node.name, encode_node_info(node))
                self._known[node.name] = node
        except CoordinationError as error:
            log.debug("known nodes are written later: %s", error)

    async def run(self, stop: Stop) -> None:
        """Load the cached list of known nodes from disk, then watch its bucket until `stop` is set."""
        self._load_cache()
        await keep_bucket_watch_running(
            self._clock, self._mirror_node_list_from_bucket, stop, name="known nodes"
        )

    async def _mirror_node_list_from_bucket(self, stop: Stop) -> None:
        fresh: dict[str, NodeInfo] = {}
        bucket = await self._link.open_bucket(BUCKET)
        async for change in bucket.watch(stop):
            if isinstance(change, CaughtUp):
                self._known = fresh
                self.is_caught_up = True
            elif isinstance(change, BucketEntry):
                self._decode_and_add_node_record(change, fresh)
            else:
                fresh.pop(change.key, None)
            if self.is_caught_up:
                self._save_cache()

    def _decode_and_add_node_record(self, entry: BucketEntry, nodes: dict[str, NodeInfo]) -> None:
        try:
            node = decode_node_info(entry.value)
        except PeerError as error:
            log.warning("Known node %s ignored: %s", printable(entry.key), error.reason)
            return
        if node.name == entry.key:
            nodes[node.name] = node

    def _load_cache(self) -> None:
        try:
            self._known = decode_nodes(self._cache_path.read_bytes())
        except FileNotFoundError:
            return
        except (OSError, PeerError) as error:
            log.warning("%s cannot be read and is ignored: %s", self._cache_path, error)

    def _save_cache(self) -> None:
        try:
            write_atomic(self._cache_path, encode(list(self._known.values())), durable=False)
        except StoreError as error:
            log.debug("the copy of the known nodes is not written: %s", error)
