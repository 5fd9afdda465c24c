"""Adds and revokes issued identities, and passes them to this node's engine member.

Every member follows the bucket `identities` and accepts only these nodes; see `restricted_nodes` and
`gateway.server`.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence

from garrison.coordination.identity.restricted_nodes import (
    RestrictedNode,
    decode_identity_entry,
    encode_identity_entry,
)
from garrison.coordination.link import Bucket, BucketEntry, CaughtUp, ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, PeerError, Refused, StoreError
from garrison.core.log import printable
from garrison.core.tasks import Stop, keep_bucket_watch_running

log = logging.getLogger(__name__)

BUCKET = "identities"

Admit = Callable[[Sequence[RestrictedNode]], None]


class RestrictedNodeStore:
    """Stores the certificate identities of restricted nodes, which lack the cluster key, in a NATS key-value bucket.

    It also holds a local copy of the bucket.

    After every change, the `admit` callback receives all valid identities, so that the local NATS server can accept
    their nodes.
    """

    def __init__(self, link: ClusterLink, clock: Clock, admit: Admit) -> None:
        self._link = link
        self._clock = clock
        self._admit = admit
        self._identities: dict[str, RestrictedNode] = {}
        self.is_caught_up = False
        """True once all identities were read."""

    def list_identities(self) -> tuple[RestrictedNode, ...]:
        """Return all identities (certificates) that were issued to nodes and are not revoked, oldest first."""
        return tuple(
            sorted(self._identities.values(), key=lambda identity: (identity.issued_at, identity.id))
        )

    def list_node_identities(self, node: str) -> tuple[RestrictedNode, ...]:
        """Return the identities issued to `node` that are not revoked."""
        return tuple(identity for identity in self.list_identities() if identity.node == node)

    def is_restricted(self, node: str) -> bool:
        """Return True if `node` has a worker certificate instead of the cluster key.

        Other nodes validate the reports of such a node.
        """
        return any(
            identity.node == node and identity.role == "worker" for identity in self._identities.values()
        )

    async def add(self, identity: RestrictedNode) -> None:
        """Store a newly issued identity, so that all cluster engine members accept its node."""
        await (await self._open_bucket()).create(identity.id, encode_identity_entry(identity))
        self._add_identity_to_local_copy(identity)

    async def revoke(self, identity_id: str) -> None:
        """Delete an issued identity, so that every cluster engine member disconnects its node."""
        await (await self._open_bucket()).delete(identity_id)
        if self._identities.pop(identity_id, None) is not None:
            self._send_allowed_nodes_to_nats_server()

    async def run(self, stop: Stop) -> None:
        """Keep the local copy of the issued identities up to date until `stop` is set."""
        await keep_bucket_watch_running(self._clock, self._watch_bucket, stop, name="identities")

    async def _watch_bucket(self, stop: Stop) -> None:
        try:
            await self._apply_bucket_changes(await self._open_bucket(), stop)
        except Refused as error:  # a gateway of an earlier version refuses this
            raise CoordinationError(str(error)) from error

    async def _open_bucket(self) -> Bucket:
        return await self._link.open_bucket(BUCKET)

    async def _apply_bucket_changes(self, bucket: Bucket, stop: Stop) -> None:
        initial_snapshot: dict[str, RestrictedNode] | None = {}
        async for change in bucket.watch(stop):
            if isinstance(change, CaughtUp):
                if initial_snapshot is not None:
                    self._identities, initial_snapshot = initial_snapshot, None
                self.is_caught_up = True
                self._send_allowed_nodes_to_nats_server()
            elif isinstance(change, BucketEntry):
                self._decode_and_cache_identity(change, initial_snapshot)
            elif initial_snapshot is None and self._identities.pop(change.key, None) is not None:
                self._send_allowed_nodes_to_nats_server()

    def _decode_and_cache_identity(
        self, entry: BucketEntry, initial_snapshot: dict[str, RestrictedNode] | None
    ) -> None:
        try:
            issued = decode_identity_entry(entry.key, entry.value)
        except PeerError as error:
            log.warning("Identity %s ignored: %s", printable(entry.key, 40), error.reason)
            return
        if initial_snapshot is not None:
            initial_snapshot[issued.id] = issued
        else:
            self._add_identity_to_local_copy(issued)

    def _add_identity_to_local_copy(self, identity: RestrictedNode) -> None:
        if self._identities.get(identity.id) != identity:
            self._identities[identity.id] = identity
            self._send_allowed_nodes_to_nats_server()

    def _send_allowed_nodes_to_nats_server(self) -> None:
        try:
            self._admit(self.list_identities())
        except StoreError as error:
            log.error("The engine member did not get the issued identities: %s", error)
