"""A marker by which a node announces that its local copy of the API users is newer than the cluster engine's. Pure.

After the engine lost its data, a master may fill it from an old copy. A node with a newer copy then stores this marker.
Until `garrison cluster recover` gives the table a new id, all nodes admit only the users that the marker confirms.
"""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass, replace

import msgspec

from garrison.access.model import Security, User, token_to_user
from garrison.coordination.table_id import TableCopy
from garrison.core.errors import PeerError
from garrison.core.rpc import decode


@dataclass(frozen=True, slots=True, kw_only=True)
class NewerCopy:
    """A marker which announces that a node's local copy of the API users is newer than the copy in NATS JetStream.

    `table` is the id of the outdated key-value bucket. `users` holds a digest of each user in the newer `copy`.
    """

    table: str
    copy: TableCopy
    users: frozenset[str]

    def has_identical_user(self, security: Security, user: User) -> bool:
        """Return True if the node with newer API users has this user too, with the same password and permissions."""
        return _user_digest(security, user) in self.users


def build_newer_copy_marker(security: Security, local_copy: TableCopy, outdated_table_id: str) -> NewerCopy:
    """Build the marker which announces that this node has newer API users than NATS JetStream."""
    accounts = [*security.users.values(), *map(token_to_user, security.tokens.values())]
    users = frozenset(_user_digest(security, user) for user in accounts)
    return NewerCopy(table=outdated_table_id, copy=local_copy, users=users)


def encode_newer_copy_marker(marker: NewerCopy) -> bytes:
    """Encode the marker as JSON for the NATS key-value bucket."""
    return msgspec.json.encode(marker)


def decode_newer_copy_marker(text: bytes) -> NewerCopy | None:
    """Decode the JSON marker which announces that a node has newer API users.

    Returns None if the marker is withdrawn (`{}`) or damaged.
    """
    try:
        return decode(text, NewerCopy)
    except PeerError:
        return None


def drop_deleted_accounts(newer: Security, stored: Security) -> Security:
    """Return `newer` without the users and tokens that were deleted in `stored` after the engine went back in time.

    Ids are never reused, so an id that `stored` has assigned and now lacks was deleted there.
    """

    def is_kept(account_id: int) -> bool:
        return (
            account_id > stored.highest["users"] or account_id in stored.users or account_id in stored.tokens
        )

    return replace(
        newer,
        users={number: user for number, user in newer.users.items() if is_kept(number)},
        tokens={number: token for number, token in newer.tokens.items() if is_kept(number)},
        factors={number: factor for number, factor in newer.factors.items() if is_kept(number)},
    )


def end_sessions_of_both(newer: Security, stored: Security) -> Security:
    """Return `newer` with a generation that neither branch had, so that no session returns that one of them revoked."""
    return replace(newer, generation=max(newer.generation, stored.generation) + 1)


def _user_digest(security: Security, user: User) -> str:
    parts = [user.name, user.password, user.allow_run_as, security.token_validity_digest(user, user.roles)]
    return hashlib.blake2b(json.dumps(parts).encode(), digest_size=16).hexdigest()
