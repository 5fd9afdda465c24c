"""Decides which users, roles, policies and rules of a backup a cluster takes. Pure.

A cluster that never had any of its own takes all of them. Any other cluster keeps its own, because a restore must not
bring back a deleted user or a former password, unless the operator asks for that.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from garrison.access.model import KINDS, Security
from garrison.access.rights_table import RESERVED_BELOW
from garrison.cluster.rpc.recovery import ImportedUsers


def import_users(present: Security, saved: Security, *, is_replacing: bool) -> tuple[Security, ImportedUsers]:
    """Return the data after the import, and the report. An import ends all tokens."""
    differences = _list_differences(present, saved)
    if not differences:
        return present, ImportedUsers()
    is_new = all(present.highest[kind] < RESERVED_BELOW for kind in KINDS)
    if not is_new and not is_replacing:
        return present, ImportedUsers(differences=differences)
    changed_here = (
        {} if is_replacing else {user.id: user for user in present.users.values() if user.generation}
    )
    imported = replace(
        saved,
        users={**saved.users, **changed_here},
        highest={kind: max(present.highest[kind], saved.highest[kind]) for kind in KINDS},
        generation=max(present.generation, saved.generation) + 1,
    )
    return imported, ImportedUsers(
        users=len(saved.users), roles=len(saved.roles), kept=[user.name for user in changed_here.values()]
    )


def _list_differences(present: Security, saved: Security) -> list[str]:
    """Return the names of all that differs, such as `users 'alice'`. A log-out is no difference."""
    names = []
    for kind, here, there in zip(KINDS, _tables_of(present), _tables_of(saved), strict=True):
        for number in sorted({*here, *there}):
            one, other = here.get(number), there.get(number)
            if kind in ("users", "roles") and one is not None and other is not None:
                other = replace(other, generation=one.generation)
            if one != other:
                names.append(f"{kind} '{(there if number in there else here)[number].name}'")
    if (present.token_s, present.mode) != (saved.token_s, saved.mode):
        names.append("the lifetime of tokens or the mode of rights")
    return names


def _tables_of(security: Security) -> tuple[Mapping[int, Any], ...]:
    return security.users, security.roles, security.policies, security.rules
