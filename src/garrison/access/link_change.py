"""Adds and removes the links between users, roles, policies and security rules.

Pure. Source: docs/protocol/http-api.md 2.9.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Literal

from garrison.access.change import (
    NOT_FOUND_CODES,
    copy_security_with_entity,
    copy_user_without_roles,
    copy_with_field,
    filter_existing_ids,
)
from garrison.access.model import Security, revoke_tokens
from garrison.access.rights import FailedItems


def add_roles_to_user(
    security: Security, user_id: int, role_ids: Sequence[int], position: int | None, failures: FailedItems
) -> tuple[Security, int]:
    """Insert roles into the user's role list at `position`.

    Returns the updated `Security` value and the number of roles added.

    Roles that the user already has are recorded in `failures` with error code 4017.
    """
    user = security.users[user_id]
    linked_ids, count = _insert_linked_ids(
        user.roles, filter_existing_ids(security, "roles", role_ids, failures), position, 4017, failures
    )
    if not count:
        return security, 0
    return revoke_tokens(
        copy_security_with_entity(security, "users", user_id, replace(user, roles=linked_ids)),
        users=(user_id,),
    ), count


def remove_roles_from_user(
    security: Security, user_id: int, role_ids: Sequence[int], failures: FailedItems
) -> tuple[Security, int]:
    """Remove roles from the user. Returns the updated `Security` value and the number of roles removed.

    Unknown roles (code 4002) and roles that the user lacks (4016) go into `failures`.
    """
    user = security.users[user_id]
    removed_ids = _find_links_to_remove(user.roles, security.roles, role_ids, 4002, 4016, failures)
    if not removed_ids:
        return security, 0
    changed = copy_security_with_entity(
        security, "users", user_id, copy_user_without_roles(user, set(removed_ids))
    )
    return revoke_tokens(changed, users=(user_id,)), len(removed_ids)


def add_policies_or_rules_to_role(
    security: Security,
    role_id: int,
    entity_type: Literal["policies", "rules"],
    entity_ids: Sequence[int],
    position: int | None,
    failures: FailedItems,
) -> tuple[Security, int]:
    """Link policies or security rules to a role. Returns the updated `Security` value and the number of links added.

    Ids that are already linked are recorded in `failures` with error code 4011 (policy) or 4023 (rule).
    """
    role = security.roles[role_id]
    already_linked_code = 4011 if entity_type == "policies" else 4023
    linked_ids, count = _insert_linked_ids(
        getattr(role, entity_type),
        filter_existing_ids(security, entity_type, entity_ids, failures),
        position,
        already_linked_code,
        failures,
    )
    if not count:
        return security, 0
    return revoke_tokens(
        copy_security_with_entity(security, "roles", role_id, copy_with_field(role, entity_type, linked_ids)),
        roles=(role_id,),
    ), count


def remove_policies_or_rules_from_role(
    security: Security,
    role_id: int,
    entity_type: Literal["policies", "rules"],
    entity_ids: Sequence[int],
    failures: FailedItems,
) -> tuple[Security, int]:
    """Unlink policies or security rules from a role.

    Returns the updated `Security` value and the number of links removed.

    Unknown ids (error code 4007 or 4022) and ids that are not linked (4010 or 4024) are recorded in `failures`.
    """
    role = security.roles[role_id]
    not_linked_code = 4010 if entity_type == "policies" else 4024
    removed_ids = _find_links_to_remove(
        getattr(role, entity_type),
        getattr(security, entity_type),
        entity_ids,
        NOT_FOUND_CODES[entity_type],
        not_linked_code,
        failures,
    )
    if not removed_ids:
        return security, 0
    remaining = tuple(linked_id for linked_id in getattr(role, entity_type) if linked_id not in removed_ids)
    return revoke_tokens(
        copy_security_with_entity(security, "roles", role_id, copy_with_field(role, entity_type, remaining)),
        roles=(role_id,),
    ), len(removed_ids)


def _insert_linked_ids(
    linked_ids: tuple[int, ...],
    ids_to_add: Sequence[int],
    position: int | None,
    duplicate_code: int,
    failures: FailedItems,
) -> tuple[tuple[int, ...], int]:
    new = [linked_id for linked_id in ids_to_add if linked_id not in linked_ids]
    for linked_id in ids_to_add:
        if linked_id in linked_ids:
            failures.add(str(linked_id), duplicate_code)
    place = len(linked_ids) if position is None else min(position, len(linked_ids))
    return (*linked_ids[:place], *new, *linked_ids[place:]), len(new)


def _find_links_to_remove(
    linked_ids: tuple[int, ...],
    existing_entities: Any,
    ids_to_remove: Sequence[int],
    not_found_code: int,
    not_linked_code: int,
    failures: FailedItems,
) -> list[int]:
    removable = []
    for linked_id in dict.fromkeys(ids_to_remove):
        if linked_id not in existing_entities:
            failures.add(str(linked_id), not_found_code)
        elif linked_id not in linked_ids:
            failures.add(str(linked_id), not_linked_code)
        else:
            removable.append(linked_id)
    return removable
