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
"""Restricted nodes of a cluster. Each has an entry in the engine's configuration."""


_ID = re.compile(r"[0-9a-f]{16}")
_NODE = re.compile(r"[A-Za-z0-9_-]{1,64}")


@dataclass(frozen=True, slots=True, kw_only=True)
class RestrictedNode:
    """One valid identity. `issued_at` is seconds since 1970, `by` the node that issued it."""

    id: str
    node: str
    role: str
    issued_at: float = 0.0
    by: StoredName = ""


def engine_user_name(identity: str) -> str:
    """The name in the certificate. The engine selects the rights of the identity by it."""
    return f"issued-{identity}.garrison"


def is_issuable_name(node: str) -> bool:
    """True when a certificate can carry the node's name."""
    return _NODE.fullmatch(node) is not None


def encode_issued(issued: RestrictedNode) -> bytes:
    """The entry's text. The id is its key."""
    return encode_record(issued, key="id")


def decode_issued(identity: str, text: bytes) -> RestrictedNode:
    """The identity; `PeerError` for anything else."""
    return _validate_identity(decode_record(text, RestrictedNode, id=identity))


def encode_view(issued: Iterable[RestrictedNode]) -> bytes:
    """All identities as one text, for this node's disk."""
    rows = [asdict(identity) for identity in sorted(issued, key=lambda identity: identity.id)]
    return json.dumps(rows, indent=1).encode() + b"\n"


def decode_view(text: bytes) -> tuple[RestrictedNode, ...]:
    """The identities of `encode_view`; `PeerError` when the text is damaged."""
    return tuple(map(_validate_identity, decode(text, list[RestrictedNode])))


def _validate_identity(issued: RestrictedNode) -> RestrictedNode:
    if not (
        _ID.fullmatch(issued.id) and is_issuable_name(issued.node) and issued.role in ("worker", "master")
    ):
        raise PeerError("an identity's entry without an id, a node and its role")
    return issued
