"""The note of a node that has newer users than the engine. Pure.

After the engine lost its data, a master may fill it from an old copy. A node with a newer copy then stores this note.
Until `garrison cluster recover` gives the table a new id, all nodes admit only the users that the note confirms.
"""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass

import msgspec

from garrison.access.model import Security, User
from garrison.coordination.table_id import TableCopy
from garrison.core.errors import PeerError
from garrison.core.rpc import decode


@dataclass(frozen=True, slots=True, kw_only=True)
class NewerCopy:
    """`table` is the id of the engine's outdated table. `users` has a digest of each user of the newer `copy`."""

    table: str
    copy: TableCopy
    users: frozenset[str]

    def confirms(self, security: Security, user: User) -> bool:
        """True when the newer copy has this user, with the same password and rights."""
        return _user_digest(security, user) in self.users


def newer_copy_of(security: Security, copy: TableCopy, table: str) -> NewerCopy:
    """Return the note about a node's own data."""
    users = frozenset(_user_digest(security, user) for user in security.users.values())
    return NewerCopy(table=table, copy=copy, users=users)


def encode_newer_copy(note: NewerCopy) -> bytes:
    """Return the entry's text."""
    return msgspec.json.encode(note)


def decode_newer_copy(text: bytes) -> NewerCopy | None:
    """Return the note; None for a withdrawn one (`{}`) and for a damaged one."""
    try:
        return decode(text, NewerCopy)
    except PeerError:
        return None


def _user_digest(security: Security, user: User) -> str:
    parts = [user.name, user.password, user.allow_run_as, security.stamp(user, user.roles)]
    return hashlib.blake2b(json.dumps(parts).encode(), digest_size=16).hexdigest()
