"""Stores the list of known nodes (see `known_nodes`): the master writes it, and every node follows it."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from pathlib import Path

from garrison.cluster.status.known_nodes import decode_nodes, find_absent_nodes, find_node_records_to_update
from garrison.coordination.identity.node_info import NodeInfo, encode_node_info
from garrison.coordination.kept_mirror import CHECK_INTERVAL_S
from garrison.coordination.link import ClusterLink
from garrison.coordination.mirror import Mirror
from garrison.coordination.presence import Presence, decode_node_entry
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.core.rpc import encode
from garrison.core.tasks import Stop, run_concurrently, run_periodically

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
        self._presence = presence
        self._clock = clock
        self._cache_path = cache_path
        self._is_master = is_master
        self._is_unsaved = self._has_cache = False
        self._mirror = Mirror(link, clock, BUCKET, decode_node_entry, self._save_cache)

    @property
    def is_caught_up(self) -> bool:
        """True once the list was read from the cluster engine."""
        return self._mirror.caught_up.is_set()

    @property
    def is_unknown(self) -> bool:
        """True while neither the cluster engine nor the local file has given the list."""
        return not (self._has_cache or self.is_caught_up)

    def get_all(self) -> Mapping[str, NodeInfo]:
        """Return all known nodes, running or not, keyed by name."""
        return self._mirror.items

    def list_absent(self) -> tuple[NodeInfo, ...]:
        """Return the known nodes that are not running, sorted by name."""
        return find_absent_nodes(
            self._mirror.items, (node_info.name for node_info in self._presence.list_live_nodes())
        )

    async def remove_node(self, node: str) -> bool:
        """Remove a node from the list of known nodes; return True if it was listed.

        If the node is still running, the master soon adds it again.
        """
        bucket = await self._mirror.open_bucket()
        was_known = await bucket.get(node) is not None
        if was_known:
            await bucket.delete(node)
        self._mirror.items.pop(node, None)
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
            bucket = await self._mirror.open_bucket()
            for node in find_node_records_to_update(
                self._mirror.items, self._presence.list_live_nodes(), wall_time
            ):
                await bucket.put(node.name, encode_node_info(node))
                self._mirror.items[node.name] = node
        except CoordinationError as error:
            log.debug("known nodes are written later: %s", error)

    async def run(self, stop: Stop) -> None:
        """Load the cached list of known nodes from disk, then watch its bucket until `stop` is set."""
        self._load_cache()
        saving = run_periodically(self._clock, CHECK_INTERVAL_S, self._repeat_failed_save, stop, name=BUCKET)
        await run_concurrently(self._mirror.run(stop), saving, name=BUCKET)

    async def _repeat_failed_save(self) -> None:
        if self._is_unsaved:
            self._save_cache()

    def _load_cache(self) -> None:
        try:
            self._mirror.items = decode_nodes(self._cache_path.read_bytes())
            self._has_cache = True
        except FileNotFoundError:
            return
        except (OSError, PeerError) as error:
            log.warning("%s cannot be read and is ignored: %s", self._cache_path, error)

    def _save_cache(self) -> None:
        try:
            write_atomic(self._cache_path, encode(list(self._mirror.items.values())), durable=False)
            self._is_unsaved = False
        except StoreError as error:
            self._is_unsaved = True
            log.debug("the copy of the known nodes is written later: %s", error)
