"""Adds and revokes issued identities, and passes them to this node's engine member.

Every member follows the bucket `identities` and accepts only these nodes; see `restricted_nodes` and
`gateway.server`.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence

from garrison.coordination.identity.restricted_nodes import RestrictedNode, decode_issued, encode_issued
from garrison.coordination.link import Bucket, BucketEntry, CaughtUp, ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, PeerError, Refused, StoreError
from garrison.core.log import printable
from garrison.core.tasks import Stop, follow

log = logging.getLogger(__name__)

BUCKET = "identities"

Admit = Callable[[Sequence[RestrictedNode]], None]


class RestrictedNodeStore:
    """The issued identities as this node knows them. `admit` gets all of them after every change."""

    def __init__(self, link: ClusterLink, clock: Clock, admit: Admit) -> None:
        self._link = link
        self._clock = clock
        self._admit = admit
        self._known: dict[str, RestrictedNode] = {}
        self.is_caught_up = False
        """True once all identities were read."""

    def all(self) -> tuple[RestrictedNode, ...]:
        """All valid identities, the oldest first."""
        return tuple(sorted(self._known.values(), key=lambda each: (each.issued_at, each.id)))

    def of_node(self, node: str) -> tuple[RestrictedNode, ...]:
        """The valid identities of one node."""
        return tuple(identity for identity in self.all() if identity.node == node)

    def is_restricted(self, node: str) -> bool:
        """True when the node has a worker's identity. Other nodes then check its reports."""
        return any(identity.node == node and identity.role == "worker" for identity in self._known.values())

    async def add(self, issued: RestrictedNode) -> None:
        """Makes the identity valid."""
        await (await self._open_bucket()).create(issued.id, encode_issued(issued))
        self._remember_identity(issued)

    async def revoke(self, identity: str) -> None:
        """Revokes the identity. Every member disconnects its node."""
        await (await self._open_bucket()).delete(identity)
        if self._known.pop(identity, None) is not None:
            self._update_engine_member()

    async def run(self, stop: Stop) -> None:
        """Follows the identities until `stop`."""
        await follow(self._clock, self._watch_table, stop, name="identities")

    async def _watch_table(self, stop: Stop) -> None:
        try:
            await self._follow_bucket(await self._open_bucket(), stop)
        except Refused as error:  # a gateway of an earlier version refuses this
            raise CoordinationError(str(error)) from error

    async def _open_bucket(self) -> Bucket:
        return await self._link.bucket(BUCKET)

    async def _follow_bucket(self, bucket: Bucket, stop: Stop) -> None:
        fresh: dict[str, RestrictedNode] | None = {}
        async for change in bucket.watch(stop):
            if isinstance(change, CaughtUp):
                if fresh is not None:
                    self._known, fresh = fresh, None
                self.is_caught_up = True
                self._update_engine_member()
            elif isinstance(change, BucketEntry):
                self._apply_entry(change, fresh)
            elif fresh is None and self._known.pop(change.key, None) is not None:
                self._update_engine_member()

    def _apply_entry(self, entry: BucketEntry, fresh: dict[str, RestrictedNode] | None) -> None:
        try:
            issued = decode_issued(entry.key, entry.value)
        except PeerError as error:
            log.warning("Identity %s ignored: %s", printable(entry.key, 40), error.reason)
            return
        if fresh is not None:
            fresh[issued.id] = issued
        else:
            self._remember_identity(issued)

    def _remember_identity(self, issued: RestrictedNode) -> None:
        if self._known.get(issued.id) != issued:
            self._known[issued.id] = issued
            self._update_engine_member()

    def _update_engine_member(self) -> None:
        try:
            self._admit(self.all())
        except StoreError as error:
            log.error("The engine member did not get the issued identities: %s", error)
