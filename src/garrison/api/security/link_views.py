"""The operations that link users, roles, policies and security rules. Source: docs/protocol/http-api.md 2.9."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Literal

from garrison.access import change as security_change
from garrison.access import link_change
from garrison.access.change import Kind, is_reserved
from garrison.access.model import (
    Security,
)
from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, result_texts
from garrison.api.http.errors import failure
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.api.security.views import (
    ITEMS,
    Answer,
    build_security_item,
    ids_parameter_name,
    make_facts_getter,
)

Link = Callable[[Security, int, Sequence[int], Failures], tuple[Security, int]]


async def _change_links(
    call: Call, api: Api, kind: Kind, to: Kind, link: Link, *, is_removal: bool
) -> Answer:
    """Change the links of a user or role to items of the kind `to`; the total counts links.

    The caller needs the right on both ends, because the right to change users must not be enough to grant a role.
    """
    action = "security:delete" if is_removal else "security:update"
    name, given = ITEMS[kind][0].replace(":", "_"), call[ids_parameter_name(to)]
    number, texts = int(call[name]), result_texts("links", "were removed" if is_removal else "were made")
    call.rights.require(action, {ITEMS[kind][0]: [str(number)]})

    def make(security: Security) -> tuple[Security, tuple[list[Answer], Failures, int]]:
        failures = Failures(are_numbers=True)
        if number not in getattr(security, kind):
            if is_removal:
                raise failure(security_change.MISSING[kind], status=404)
            failures.add(str(number), security_change.MISSING[kind])
            return security, ([], failures, 0)
        if is_reserved(number):
            failures.add(str(number), 4008)
            return security, ([], failures, 0)
        if "all" in given:
            linked = [str(item_id) for item_id in getattr(getattr(security, kind)[number], to)]
            wanted = call.rights.visible(action, linked, make_facts_getter(to))
        else:
            wanted = call.rights.chosen(action, given, make_facts_getter(to), failures)
        after, count = link(security, number, [int(item_id) for item_id in wanted], failures)
        return after, ([build_security_item(after, kind, number)] if count else [], failures, count)

    items, failures, count = await api.accounts.store.change(make)
    return envelope.list_result(items, failures, texts, count)


def _check_position(position: int | None) -> None:
    if position is not None and position < 0:
        raise failure(4018)


async def link_roles(call: Call, api: Api) -> Answer:
    """Add roles to a user."""
    position = call["position"]
    _check_position(position)

    def link(
        security: Security, number: int, wanted: Sequence[int], failures: Failures
    ) -> tuple[Security, int]:
        return link_change.link_roles(security, number, wanted, position, failures)

    return await _change_links(call, api, "users", "roles", link, is_removal=False)


async def unlink_roles(call: Call, api: Api) -> Answer:
    """Remove roles from a user."""
    return await _change_links(call, api, "users", "roles", link_change.unlink_roles, is_removal=True)


def make_link_handler(kind: Literal["policies", "rules"], *, is_removal: bool) -> Callable[[Call, Api], Any]:
    async def change_links(call: Call, api: Api) -> Answer:
        position = call.values.get("position")
        _check_position(position)

        def link(
            security: Security, number: int, wanted: Sequence[int], failures: Failures
        ) -> tuple[Security, int]:
            if is_removal:
                return link_change.unlink_role(security, number, kind, wanted, failures)
            return link_change.link_role(security, number, kind, wanted, position, failures)

        return await _change_links(call, api, "roles", kind, link, is_removal=is_removal)

    return change_links
