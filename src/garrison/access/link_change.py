"""Changes of the links between users, roles, policies and security rules. Pure. Source: docs/protocol/http-api.md 2.9."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any, Literal

from garrison.access.change import MISSING, known, with_item, with_member, without_roles
from garrison.access.model import Security, end_tokens
from garrison.access.rights import FailedItems


def link_roles(
    security: Security, number: int, roles: Sequence[int], position: int | None, failures: FailedItems
) -> tuple[Security, int]:
    """Add roles to the user, from `position` on. Return the number of new ones. Failures 4017."""
    user = security.users[number]
    now, count = _inserted(user.roles, known(security, "roles", roles, failures), position, 4017, failures)
    if not count:
        return security, 0
    return end_tokens(with_item(security, "users", number, replace(user, roles=now)), users=(number,)), count


def unlink_roles(
    security: Security, number: int, roles: Sequence[int], failures: FailedItems
) -> tuple[Security, int]:
    """Remove roles from the user. Return the number of removed ones. Failures 4002, 4016."""
    user = security.users[number]
    gone = _leaving(user.roles, security.roles, roles, 4002, 4016, failures)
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
    now, count = _inserted(
        getattr(role, kind), known(security, kind, things, failures), position, taken, failures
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
    gone = _leaving(getattr(role, kind), getattr(security, kind), things, MISSING[kind], absent, failures)
    if not gone:
        return security, 0
    left = tuple(each for each in getattr(role, kind) if each not in gone)
    return end_tokens(
        with_item(security, "roles", number, with_member(role, kind, left)), roles=(number,)
    ), len(gone)


def _inserted(
    before: tuple[int, ...], wanted: Sequence[int], position: int | None, taken: int, failures: FailedItems
) -> tuple[tuple[int, ...], int]:
    new = [each for each in wanted if each not in before]
    for each in wanted:
        if each in before:
            failures.add(str(each), taken)
    place = len(before) if position is None else min(position, len(before))
    return (*before[:place], *new, *before[place:]), len(new)


def _leaving(
    before: tuple[int, ...],
    existing: Any,
    wanted: Sequence[int],
    missing: int,
    absent: int,
    failures: FailedItems,
) -> list[int]:
    found = []
    for each in dict.fromkeys(wanted):
        if each not in existing:
            failures.add(str(each), missing)
        elif each not in before:
            failures.add(str(each), absent)
        else:
            found.append(each)
    return found
