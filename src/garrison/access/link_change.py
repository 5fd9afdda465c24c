"""Changes of the links between users, roles, policies and security rules. Pure. Source: docs/protocol/http-api.md 2.9."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Literal

from garrison.access.change import MISSING, existing_ids, with_item, with_member, without_roles
from garrison.access.model import Security, end_tokens
from garrison.access.rights import FailedItems


def link_roles(
    security: Security, number: int, roles: Sequence[int], position: int | None, failures: FailedItems
) -> tuple[Security, int]:
    """Add roles to the user, from `position` on. Return the number of new ones. Failures 4017."""
    user = security.users[number]
    now, count = _insert_links(
        user.roles, existing_ids(security, "roles", roles, failures), position, 4017, failures
    )
    if not count:
        return security, 0
    return end_tokens(with_item(security, "users", number, replace(user, roles=now)), users=(number,)), count


def unlink_roles(
    security: Security, number: int, roles: Sequence[int], failures: FailedItems
) -> tuple[Security, int]:
    """Remove roles from the user. Return the number of removed ones. Failures 4002, 4016."""
    user = security.users[number]
    gone = _find_links_to_remove(user.roles, security.roles, roles, 4002, 4016, failures)
    if not gone:
        return security, 0
    changed = with_item(security, "users", number, without_roles(user, set(gone)))
    return end_tokens(changed, users=(number,)), len(gone)


def link_role(
    security: Security,
    number: int,
    kind: Literal["policies", "rules"],
    things: Sequence[int],
    position: int | None,
    failures: FailedItems,
) -> tuple[Security, int]:
    """Add policies or rules to the role. Return the number of new ones. Failures 4011, 4023."""
    role = security.roles[number]
    taken = 4011 if kind == "policies" else 4023
    now, count = _insert_links(
        getattr(role, kind), existing_ids(security, kind, things, failures), position, taken, failures
    )
    if not count:
        return security, 0
    return end_tokens(
        with_item(security, "roles", number, with_member(role, kind, now)), roles=(number,)
    ), count


def unlink_role(
    security: Security,
    number: int,
    kind: Literal["policies", "rules"],
    things: Sequence[int],
    failures: FailedItems,
) -> tuple[Security, int]:
    """Remove policies or rules from the role. Return the number of removed ones. Failures 4007 or 4022, 4010 or 4024."""
    role = security.roles[number]
    absent = 4010 if kind == "policies" else 4024
    gone = _find_links_to_remove(
        getattr(role, kind), getattr(security, kind), things, MISSING[kind], absent, failures
    )
    if not gone:
        return security, 0
    left = tuple(linked_id for linked_id in getattr(role, kind) if linked_id not in gone)
    return end_tokens(
        with_item(security, "roles", number, with_member(role, kind, left)), roles=(number,)
    ), len(gone)


def _insert_links(
    before: tuple[int, ...], wanted: Sequence[int], position: int | None, taken: int, failures: FailedItems
) -> tuple[tuple[int, ...], int]:
    new = [linked_id for linked_id in wanted if linked_id not in before]
    for linked_id in wanted:
        if linked_id in before:
            failures.add(str(linked_id), taken)
    place = len(before) if position is None else min(position, len(before))
    return (*before[:place], *new, *before[place:]), len(new)


def _find_links_to_remove(
    before: tuple[int, ...],
    existing: Any,
    wanted: Sequence[int],
    missing: int,
    absent: int,
    failures: FailedItems,
) -> list[int]:
    removable = []
    for linked_id in dict.fromkeys(wanted):
        if linked_id not in existing:
            failures.add(str(linked_id), missing)
        elif linked_id not in before:
            failures.add(str(linked_id), absent)
        else:
            removable.append(linked_id)
    return removable
