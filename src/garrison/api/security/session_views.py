"""The operations on the caller's account, sessions and the security configuration.

Source: docs/protocol/http-api.md 1.3, 2.9.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from garrison.access import change as security_change
from garrison.access import passwords, rights_table
from garrison.access.model import (
    TOKEN_S,
    Security,
    end_tokens,
)
from garrison.api.http import envelope
from garrison.api.http.envelope import result_texts
from garrison.api.http.errors import ApiError, failure
from garrison.api.http.routes import Call, Route
from garrison.api.ports import Api
from garrison.api.security.items import policy_item, role_item, rule_item, user_item

Answer = dict[str, Any]


async def get_current_user(call: Call, api: Api) -> Answer:
    """The caller with complete roles, policies and rules."""
    security = api.accounts.store.security()
    item = user_item(call.caller.user)
    item["roles"] = [_expand_role(security, role) for role in call.caller.roles if role in security.roles]
    return envelope.list_result([item], None, result_texts("users", "were returned"))


def _expand_role(security: Security, number: int) -> Answer:
    role = security.roles[number]
    item = role_item(security, role)
    item["policies"] = [policy_item(security, security.policies[policy_id]) for policy_id in role.policies]
    item["rules"] = [rule_item(security, security.rules[rule_id]) for rule_id in role.rules]
    return item


async def get_current_user_policies(call: Call, api: Api) -> Answer:
    """The caller's rights: action -> resource -> effect."""
    data: Answer = {**call.rights.listed(), "rbac_mode": call.rights.mode}
    return envelope.data_result(data, "Your rights were returned")


def make_action_list_handler(routes: Callable[[], Iterable[Route]]) -> Callable[[Call, Api], Any]:
    async def list_actions(call: Call, api: Api) -> Answer:
        of_action: dict[str, list[str]] = {}
        for route in routes():
            for action in route.actions:
                of_action.setdefault(action, []).append(f"{route.method} {route.path}")
        wanted = call["endpoint"]
        if wanted and not any(wanted in ends for ends in of_action.values()):
            raise failure(4020)
        data = {
            name: {
                "description": about,
                "resources": list(resources),
                "example": {
                    "actions": [name],
                    "resources": [f"{resource}:{rights_table.EXAMPLES[resource]}" for resource in resources],
                    "effect": "allow",
                },
                "related_endpoints": of_action.get(name, []),
            }
            for name, (about, resources) in rights_table.ACTIONS.items()
            if not wanted or wanted in of_action.get(name, [])
        }
        return envelope.data_result(data)

    return list_actions


async def resources(call: Call, api: Api) -> Answer:
    """The kinds of resources that policies can name."""
    wanted = call["resource"]
    if wanted and wanted not in rights_table.RESOURCES:
        raise failure(4019)
    descriptions = {
        name: {"description": about}
        for name, about in rights_table.RESOURCES.items()
        if not wanted or name == wanted
    }
    return envelope.data_result(descriptions)


async def log_out(call: Call, api: Api) -> Answer:
    """End all tokens of the caller."""
    number = call.caller.user.id
    await api.accounts.store.change(lambda security: (end_tokens(security, users=(number,)), None))
    return envelope.message_result(f"The sessions of {call.caller.user.name} have ended")


async def revoke_all_tokens(call: Call, api: Api) -> Answer:
    """End all tokens of all users."""
    await api.accounts.store.change(lambda security: (end_tokens(security, everybody=True), None))
    return envelope.message_result("All sessions have ended")


async def get_config(call: Call, api: Api) -> Answer:
    """The lifetime of tokens, and the mode for actions without a policy."""
    security = api.accounts.store.security()
    return envelope.data_result({"auth_token_exp_timeout": security.token_s, "rbac_mode": security.mode})


async def set_config(call: Call, api: Api) -> Answer:
    """Change the lifetime, the mode or both. All tokens end."""
    token_s, mode = call.body.get("auth_token_exp_timeout"), call.body.get("rbac_mode")
    if token_s is None and mode is None:
        raise failure(4001)
    await api.accounts.store.change(
        lambda security: (security_change.set_config(security, token_s, mode), None)
    )
    return envelope.message_result("The security configuration was changed; everybody must log in again")


async def reset_config(call: Call, api: Api) -> Answer:
    """Reset the security configuration. All tokens end."""
    await api.accounts.store.change(
        lambda security: (security_change.set_config(security, TOKEN_S, "white"), None)
    )
    return envelope.message_result("The security configuration was reset; everybody must log in again")


async def renew_token(call: Call, api: Api) -> dict[str, Any]:
    """Return a new token for the same user, roles and context."""
    return envelope.data_result({"token": api.accounts.renewed(call.caller)})


async def change_password(call: Call, api: Api) -> dict[str, Any]:
    """Change the caller's password after a check of the present one. Failed checks count as failed log-ins."""
    user = call.caller.user
    passwords.check_new_password(call.body["password"])
    try:
        await api.accounts.authenticate_caller(user.name, call.body["current"], call.address)
    except ApiError as error:
        if error.status != 401:
            raise
        raise failure(5090) from error
    password_hash = await api.accounts.hashed(call.body["password"])

    def make(security: Security) -> tuple[Security, None]:
        return security_change.set_password(security, user.id, password_hash), None

    await api.accounts.store.change(make)
    return envelope.message_result("Your password was changed: log in again")
