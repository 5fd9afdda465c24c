"""The handlers that assign roles to users, and policies and security rules to roles.

Source: docs/protocol/http-api.md 2.9.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Literal

from garrison.access import change as security_change
from garrison.access import link_change
from garrison.access.change import Kind, is_reserved_id
from garrison.access.model import (
    Security,
)
from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, build_list_response_messages
from garrison.api.http.errors import build_api_error
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.api.security.views import (
    ITEMS,
    Answer,
    get_id_list_parameter_name,
    make_id_to_rbac_resource_mapper,
    security_entity_to_json,
)

Link = Callable[[Security, int, Sequence[int], Failures], tuple[Security, int]]


async def _change_rbac_assignments(
    call: Call, api: Api, owner_type: Kind, target_type: Kind, update_links: Link, *, is_removal: bool
) -> Answer:
    """Add or remove RBAC assignments.

    An assignment links a role to a user, or links a policy or security rule to a role.

    The response's total is the number of changed links.

    The caller needs permission on both linked entities, because permission to change users must not be enough to grant
    a role.
    """
    action = "security:delete" if is_removal else "security:update"
    name, requested_ids = (
        ITEMS[owner_type][0].replace(":", "_"),
        call[get_id_list_parameter_name(target_type)],
    )
    owner_id, texts = (
        int(call[name]),
        build_list_response_messages("links", "were removed" if is_removal else "were made"),
    )
    call.rights.require_permission(action, {ITEMS[owner_type][0]: [str(owner_id)]})

    def apply_assignment_change(security: Security) -> tuple[Security, tuple[list[Answer], Failures, int]]:
        failures = Failures(are_numbers=True)
        if owner_id not in getattr(security, owner_type):
            if is_removal:
                raise build_api_error(security_change.NOT_FOUND_CODES[owner_type], status=404)
            failures.add(str(owner_id), security_change.NOT_FOUND_CODES[owner_type])
            return security, ([], failures, 0)
        if is_reserved_id(owner_id):
            failures.add(str(owner_id), 4008)
            return security, ([], failures, 0)
        if "all" in requested_ids:
            linked = [
                str(item_id) for item_id in getattr(getattr(security, owner_type)[owner_id], target_type)
            ]
            permitted_ids = call.rights.filter_allowed_resources(
                action, linked, make_id_to_rbac_resource_mapper(target_type)
            )
        else:
            permitted_ids = call.rights.filter_allowed_ids(
                action, requested_ids, make_id_to_rbac_resource_mapper(target_type), failures
            )
        after, count = update_links(security, owner_id, [int(item_id) for item_id in permitted_ids], failures)
        return after, (
            [security_entity_to_json(after, owner_type, owner_id)] if count else [],
            failures,
            count,
        )

    items, failures, count = await api.accounts.store.update_security_data(apply_assignment_change)
    return envelope.build_list_response(items, failures, texts, count)


def _reject_negative_list_position(position: int | None) -> None:
    if position is not None and position < 0:
        raise build_api_error(4018)


async def assign_roles_to_user(call: Call, api: Api) -> Answer:
    """Add roles to a user."""
    position = call["position"]
    _reject_negative_list_position(position)

    def add_role_links(
        security: Security, user_id: int, role_ids: Sequence[int], failures: Failures
    ) -> tuple[Security, int]:
        return link_change.add_roles_to_user(security, user_id, role_ids, position, failures)

    return await _change_rbac_assignments(call, api, "users", "roles", add_role_links, is_removal=False)


async def unassign_roles_from_user(call: Call, api: Api) -> Answer:
    """Remove roles from a user."""
    return await _change_rbac_assignments(
        call, api, "users", "roles", link_change.remove_roles_from_user, is_removal=True
    )


def make_role_assignment_handler(
    entity_type: Literal["policies", "rules"], *, is_removal: bool
) -> Callable[[Call, Api], Any]:
    async def change_role_assignments(call: Call, api: Api) -> Answer:
        position = call.values.get("position")
        _reject_negative_list_position(position)

        def update_role_links(
            security: Security, role_id: int, target_ids: Sequence[int], failures: Failures
        ) -> tuple[Security, int]:
            if is_removal:
                return link_change.remove_policies_or_rules_from_role(
                    security, role_id, entity_type, target_ids, failures
                )
            return link_change.add_policies_or_rules_to_role(
                security, role_id, entity_type, target_ids, position, failures
            )

        return await _change_rbac_assignments(
            call, api, "roles", entity_type, update_role_links, is_removal=is_removal
        )

    return change_role_assignments
