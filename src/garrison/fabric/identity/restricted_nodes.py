"""Issued identities: nodes with a certificate of their own instead of the cluster's key. Pure.

    bucket `identities`, key: the identity's id, value {"node", "role", "issued_at", "by"}

A revoked identity has no entry. Source of the choice: docs/decisions/013-issued-identities.md.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from dataclasses import asdict, dataclass

from garrison.ground.errors import PeerError

MAX_ISSUED = 1000
"""Halved: large clusters cannot add workers. Doubled: the engine's configuration file is longer."""


_ID = re.compile(r"[0-9a-f]{16}")
_NODE = re.compile(r"[A-Za-z0-9_-]{1,64}")


@dataclass(frozen=True, slots=True, kw_only=True)
class RestrictedNode:
    """One valid identity. `issued_at` is seconds since 1970, `by` the node that issued it."""

    id: str
    node: str
    role: str
    issued_at: float = 0.0
    by: str = ""


def user_of(identity: str) -> str:
    """The name in the certificate. The engine selects the rights of the identity by it."""
    return f"issued-{identity}.garrison"


def is_issuable_name(node: str) -> bool:
    """True when a certificate can carry the node's name."""
    return _NODE.fullmatch(node) is not None


def encode_issued(issued: RestrictedNode) -> bytes:
    """The entry's text. The id is its key."""
    values = asdict(issued)
    del values["id"]
    return json.dumps(values, separators=(",", ":")).encode()


def decode_issued(identity: str, text: bytes) -> RestrictedNode:
    """The identity; `PeerError` for anything else."""
    try:
        values = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise PeerError("an identity's entry is not JSON") from error
    if not isinstance(values, dict) or not _ID.fullmatch(identity):
        raise PeerError("an identity's entry in another form")
    node, role, by, at = (values.get(name) for name in ("node", "role", "by", "issued_at"))
    if not isinstance(node, str) or not is_issuable_name(node) or role not in ("worker", "master"):
        raise PeerError("an identity's entry without a node and its role")
    if not isinstance(by, str) or len(by) > 128 or not isinstance(at, (int, float)):
        raise PeerError("an identity's entry with members of another type")
    return RestrictedNode(id=identity, node=node, role=role, issued_at=at, by=by)


def encode_view(issued: Iterable[RestrictedNode]) -> bytes:
    """All identities as one text, for this node's disk."""
    rows = [asdict(each) for each in sorted(issued, key=lambda each: each.id)]
    return json.dumps(rows, indent=1).encode() + b"\n"


def decode_view(text: bytes) -> tuple[RestrictedNode, ...]:
    """The identities of `encode_view`; `PeerError` when the text is damaged."""
    try:
        rows = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise PeerError("the list of identities is not JSON") from error
    if not isinstance(rows, list) or not all(isinstance(row, dict) for row in rows):
        raise PeerError("the list of identities has another form")
    return tuple(decode_issued(str(row.get("id")), json.dumps(row).encode()) for row in rows)
