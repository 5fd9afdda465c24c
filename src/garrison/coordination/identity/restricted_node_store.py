"""Adds and revokes issued identities, and passes them to this node's engine member.

Every member follows the bucket `identities` and accepts only these nodes; see `restricted_nodes` and
`gateway.server`.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from pathlib import Path

from garrison.coordination.identity.restricted_nodes import (
    RestrictedNode,
    decode_identity_entry,
    encode_identity_entry,
)
from garrison.coordination.kept_mirror import KeptMirror
from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import StoreError
from garrison.core.tasks import Stop, run_concurrently, run_periodically

log = logging.getLogger(__name__)

BUCKET = "identities"
RETRY_INTERVAL_S = 5.0

Admit = Callable[[Sequence[RestrictedNode]], None]


class RestrictedNodeStore:
    """Stores the certificate identities of restricted nodes, which lack the cluster key, in a NATS key-value bucket.

    It also holds a local copy of the bucket.

    After every change, the `admit` callback receives all valid identities, so that the local NATS server can accept
    their nodes.
    """

    def __init__(self, link: ClusterLink, clock: Clock, admit: Admit, copy_path: Path | None = None) -> None:
        self._clock = clock
        self._admit = admit
        self.problem = ""
        """A text for the status while the engine member lacks a change, because its files could not be written."""
        self.mirror = KeptMirror(
            link,
            clock,
            BUCKET,
            lambda entry: decode_identity_entry(entry.key, entry.value),
            self._send_allowed_nodes_to_nats_server,
            path=copy_path,
            title="issued identities",
        )

    @property
    def is_caught_up(self) -> bool:
        """True once all identities were read."""
        return self.mirror.caught_up.is_set()

    def list_identities(self) -> tuple[RestrictedNode, ...]:
        """Return all identities (certificates) that were issued to nodes and are not revoked, oldest first."""
        return tuple(
            sorted(self.mirror.items.values(), key=lambda identity: (identity.issued_at, identity.id))
        )

    def list_node_identities(self, node: str) -> tuple[RestrictedNode, ...]:
        """Return the identities issued to `node` that are not revoked."""
        return tuple(identity for identity in self.list_identities() if identity.node == node)

    def is_restricted(self, node: str) -> bool:
        """Return True if `node` has a worker certificate instead of the cluster key.

        Other nodes validate the reports of such a node.
        """
        return any(
            identity.node == node and identity.role == "worker" for identity in self.mirror.items.values()
        )

    async def add(self, identity: RestrictedNode) -> None:
        """Store a newly issued identity, so that all cluster engine members accept its node."""
        await (await self.mirror.open_bucket()).create(identity.id, encode_identity_entry(identity))
        self.mirror.items[identity.id] = identity
        self._send_allowed_nodes_to_nats_server()

    async def revoke(self, identity_id: str) -> None:
        """Delete an issued identity, so that every cluster engine member disconnects its node."""
        await (await self.mirror.open_bucket()).delete(identity_id)
        if self.mirror.items.pop(identity_id, None) is not None:
            self._send_allowed_nodes_to_nats_server()

    async def run(self, stop: Stop) -> None:
        """Keep the local copy of the issued identities up to date until `stop` is set."""
        retries = run_periodically(
            self._clock, RETRY_INTERVAL_S, self._repeat_admission, stop, name="identities"
        )
        await run_concurrently(self.mirror.run(stop), retries, name="identities")

    async def _repeat_admission(self) -> None:
        if self.problem:
            self._send_allowed_nodes_to_nats_server()

    def _send_allowed_nodes_to_nats_server(self) -> None:
        try:
            self._admit(self.list_identities())
            self.problem = ""
        except StoreError as error:
            if not self.problem:
                log.error("The engine member gets the issued identities later: %s", error)
            self.problem = f"its engine lacks a change of the issued identities: check the disk ({error})"
