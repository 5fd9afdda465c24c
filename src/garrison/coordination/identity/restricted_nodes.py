"""Issued identities: nodes with a certificate of their own instead of the cluster's key. Pure.

    bucket `identities`, key: the identity's id, value {"node", "role", "issued_at", "by"}

A revoked identity has no entry. Source of the choice: docs/decisions/013-issued-identities.md.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from dataclasses import asdict, dataclass

from garrison.coordination.records import StoredName, decode_record, encode_record
from garrison.core.errors import PeerError
from garrison.core.rpc import decode

MAX_ISSUED = 1000
"""The maximum number of restricted nodes in a cluster. Each has an entry in the cluster engine's configuration."""


_ID = re.compile(r"[0-9a-f]{16}")
_NODE = re.compile(r"[A-Za-z0-9_-]{1,64}")


@dataclass(frozen=True, slots=True, kw_only=True)
class RestrictedNode:
    """An identity that was issued to a node in place of the cluster key.

    `issued_at` is a Unix timestamp, and `by` is the issuing node.
    """

    id: str
    node: str
    role: str
    issued_at: float = 0.0
    by: StoredName = ""


def engine_user_name(identity_id: str) -> str:
    """Return the NATS user name for an issued identity.

    The certificate carries this name, and NATS selects the permissions by it.
    """
    return f"issued-{identity_id}.garrison"


def is_valid_certificate_node_name(node: str) -> bool:
    """Return True if the node name is allowed in a certificate: 1 to 64 letters, digits, `_` or `-`."""
    return _NODE.fullmatch(node) is not None


def encode_identity_entry(identity: RestrictedNode) -> bytes:
    """Serialize an issued identity as the value of a bucket entry. The ID is omitted, because it is the entry's key."""
    return encode_record(identity, key_field="id")


def decode_identity_entry(identity_id: str, text: bytes) -> RestrictedNode:
    """Parse an issued identity from its bucket entry. Raises `PeerError` if the entry is invalid."""
    return _validate_identity(decode_record(text, RestrictedNode, id=identity_id))


def encode_identity_list(identities: Iterable[RestrictedNode]) -> bytes:
    """Serialize all issued identities as JSON, for the local copy on this node's disk."""
    rows = [asdict(identity) for identity in sorted(identities, key=lambda identity: identity.id)]
    return json.dumps(rows, indent=1).encode() + b"\n"


def decode_identity_list(text: bytes) -> tuple[RestrictedNode, ...]:
    """Parse the issued identities that `encode_identity_list` wrote. Raises `PeerError` if the data is damaged."""
    return tuple(map(_validate_identity, decode(text, list[RestrictedNode])))


def _validate_identity(identity: RestrictedNode) -> RestrictedNode:
    if not (
        _ID.fullmatch(identity.id)
        and is_valid_certificate_node_name(identity.node)
        and identity.role in ("worker", "master")
    ):
        raise PeerError("an identity's entry without an id, a node and its role")
    return identity
