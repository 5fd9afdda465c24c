"""The operations on users, roles, policies and security rules. Source: docs/protocol/http-api.md 1.3, 1.4, 2.9."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from garrison.access import change as security_change
from garrison.access import passwords
from garrison.access.change import Kind, is_reserved
from garrison.access.model import (
    Security,
    User,
)
from garrison.access.rights import Facts
from garrison.api.http import envelope
from garrison.api.http.envelope import Failures, result_texts
from garrison.api.http.errors import failure
from garrison.api.http.listing import build_list_page, build_list_shape
from garrison.api.http.parameters import parse_list_options
from garrison.api.http.routes import Call
from garrison.api.ports import Api
from garrison.api.security.items import policy_item, role_item, rule_item, user_item
from garrison.core.errors import Refused

Answer = dict[str, Any]

ITEMS: dict[Kind, tuple[str, Callable[[Security, Any], Answer]]] = {
    "users": ("user:id", lambda security, user: user_item(user)),
    "roles": ("role:id", role_item),
    "policies": ("policy:id", policy_item),
    "rules": ("rule:id", rule_item),
}
SHAPES = {
    "users": build_list_shape(["username", "allow_run_as", "roles"], ident="id", order="id", numbers=["id"]),
    "roles": build_list_shape(["name", "policies", "users", "rules"], ident="id", order="id", numbers=["id"]),
    "policies": build_list_shape(
        ["name", "policy", "policy.actions", "policy.resources", "policy.effect", "roles"],
        ident="id",
        order="id",
        numbers=["id"],
    ),
    "rules": build_list_shape(["name", "rule", "roles"], ident="id", order="id", numbers=["id"]),
}


def make_facts_getter(kind: Kind) -> Callable[[str], Facts]:
    resource = ITEMS[kind][0]
    return lambda number: {resource: [number]}


def ids_parameter_name(kind: Kind) -> str:
    return {"users": "user_ids", "roles": "role_ids", "policies": "policy_ids", "rules": "rule_ids"}[kind]


def build_security_item(security: Security, kind: Kind, number: int) -> Answer:
    return ITEMS[kind][1](security, getattr(security, kind)[number])


# -- reading ----------------------------------------------------------------------------------------------------


def make_list_handler(kind: Kind) -> Callable[[Call, Api], Any]:
    async def list_items(call: Call, api: Api) -> Answer:
        security, failures = api.accounts.store.security(), Failures(are_numbers=True)
        given = call[ids_parameter_name(kind)]
        if given:
            allowed = call.rights.chosen("security:read", given, make_facts_getter(kind), failures)
            numbers = security_change.existing_ids(security, kind, map(int, allowed), failures)
        else:
            every = [str(number) for number in getattr(security, kind)]
            numbers = [
                int(item_id)
                for item_id in call.rights.visible("security:read", every, make_facts_getter(kind))
            ]
        items = [build_security_item(security, kind, number) for number in numbers]
        page = build_list_page(items, parse_list_options(call.values), SHAPES[kind], call.at)
        return envelope.list_result(page.items, failures, result_texts(kind, "were returned"), page.total)

    return list_items


# -- users ------------------------------------------------------------------------------------------------------


async def add_user(call: Call, api: Api) -> Answer:
    """Add a user. Errors 5007, 5009; failure 5000."""
    name, password = call.body["username"], call.body["password"]
    passwords.check_new_password(password)
    password_hash = await api.accounts.hashed(password)
    return await _add_item(
        api, "users", name, lambda security: security_change.add_user(security, name, password_hash)
    )


async def _add_item(
    api: Api, kind: Kind, name: str, add: Callable[[Security], tuple[Security, int]]
) -> Answer:
    """Add an item and return it. When `add` refuses, the name becomes a failure."""
    texts = result_texts(kind, "were made")
    try:
        number = await api.accounts.store.change(add)
    except Refused as error:
        if error.code not in (5000, 4003, 4005, 4006, 4009):
            raise
        failures = Failures()
        failures.add(name, error.code, error.message)
        return envelope.list_result([], failures, texts)
    return envelope.list_result(
        [build_security_item(api.accounts.store.security(), kind, number)], None, texts
    )


async def change_user(call: Call, api: Api) -> Answer:
    """Set a user's password. Only built-in administrators may change those of built-in administrators.

    A log-in with an authorization context does not count as its user, because it may have fewer rights.
    """
    number, texts = int(call["user_id"]), result_texts("users", "were changed")
    call.rights.require("security:update", {"user:id": [str(number)]})
    password = call.body.get("password")
    if password is None:
        raise failure(4001)
    passwords.check_new_password(password)
    failures = Failures(are_numbers=True)
    user = api.accounts.store.security().users.get(number)
    if user is None:
        failures.add(str(number), 5001)
        return envelope.list_result([], failures, texts)
    caller = call.caller
    if caller.user.id != number or caller.is_run_as:
        if is_reserved(number) and not is_reserved(caller.user.id):
            raise failure(5011)
        _check_may_set_password(call, api.accounts.store.security(), user)
    password_hash = await api.accounts.hashed(password)
    return await _change_item(
        api,
        "users",
        number,
        lambda security: security_change.set_password(security, number, password_hash),
        texts,
    )


def _check_may_set_password(call: Call, security: Security, user: User) -> None:
    """Error 4000 when the user can grant rights and the caller cannot, because the password would give the caller
    these rights."""
    if security.administers(security.reachable_roles(user)) and not security.administers(call.caller.roles):
        raise failure(
            4000,
            f"{user.name} may change roles, policies or security rules, so only a caller with the same right "
            "can set this password",
        )


async def _change_item(
    api: Api, kind: Kind, number: int, change: Callable[[Security], Security], texts: envelope.ResultTexts
) -> Answer:
    """Change an item and return it. A deleted item or a refused change is a failure."""
    failures = Failures(are_numbers=True)

    def make(security: Security) -> tuple[Security, bool]:
        if number not in getattr(security, kind):
            return security, False
        return change(security), True

    try:
        is_there = await api.accounts.store.change(make)
    except Refused as error:
        if error.code not in (4003, 4005, 4006, 4013):
            raise
        failures.add(str(number), error.code, error.message)
        return envelope.list_result([], failures, texts)
    if not is_there:
        failures.add(str(number), security_change.MISSING[kind])
        return envelope.list_result([], failures, texts)
    return envelope.list_result(
        [build_security_item(api.accounts.store.security(), kind, number)], None, texts
    )


async def set_run_as(call: Call, api: Api) -> Answer:
    """Allow or forbid authorization contexts for a user.

    A context gives the roles with matching security rules, including the administrator's. A caller who cannot change
    roles therefore enables only roles that cannot change them either.
    """
    number, is_allowed, texts = (
        int(call["user_id"]),
        call["allow_run_as"],
        result_texts("users", "were changed"),
    )
    if is_reserved(number):
        failures = Failures(are_numbers=True)
        is_there = number in api.accounts.store.security().users
        failures.add(str(number), 5010 if is_there else 5001)
        return envelope.list_result([], failures, texts)
    return await _change_item(
        api,
        "users",
        number,
        lambda security: security_change.set_run_as(
            security, number, is_allowed=is_allowed, is_limited=not security.administers(call.caller.roles)
        ),
        texts,
    )


def make_delete_handler(kind: Kind) -> Callable[[Call, Api], Any]:
    async def remove(call: Call, api: Api) -> Answer:
        given, texts = call[ids_parameter_name(kind)], result_texts(kind, "were deleted")
        is_all = "all" in given

        def make(security: Security) -> tuple[Security, tuple[list[Answer], Failures]]:
            failures = Failures(are_numbers=True)
            every = [str(number) for number in getattr(security, kind)]
            if is_all:
                allowed = list(call.rights.visible("security:delete", every, make_facts_getter(kind)))
            else:
                allowed = call.rights.chosen("security:delete", given, make_facts_getter(kind), failures)
            numbers = []
            for number in security_change.existing_ids(security, kind, map(int, allowed), failures):
                if is_reserved(number):
                    failures.add(str(number), security_change.RESERVED[kind])
                elif kind == "users" and number == call.caller.user.id:
                    failures.add(str(number), 5008)
                else:
                    numbers.append(number)
            items = [build_security_item(security, kind, number) for number in numbers]
            after = security_change.remove(security, kind, numbers) if numbers else security
            return after, (items, Failures(are_numbers=True) if is_all else failures)

        items, failures = await api.accounts.store.change(make)
        return envelope.list_result(items, failures, texts)

    return remove


# -- roles, policies, rules -------------------------------------------------------------------------------------


async def add_role(call: Call, api: Api) -> Answer:
    """Add a role without policies."""
    name = call.body["name"]
    return await _add_item(api, "roles", name, lambda security: security_change.add_role(security, name))


async def change_role(call: Call, api: Api) -> Answer:
    """Rename a role."""
    name = call.body.get("name")
    if name is None:
        raise failure(4001)
    return await _authorize_and_change_item(
        call,
        api,
        "roles",
        "role_id",
        lambda security, number: security_change.rename_role(security, number, name),
    )


async def _authorize_and_change_item(
    call: Call, api: Api, kind: Kind, name: str, change: Callable[[Security, int], Security]
) -> Answer:
    number, texts = int(call[name]), result_texts(kind, "were changed")
    call.rights.require("security:update", {ITEMS[kind][0]: [str(number)]})
    if is_reserved(number) and number in getattr(api.accounts.store.security(), kind):
        failures = Failures(are_numbers=True)
        failures.add(str(number), security_change.RESERVED[kind])
        return envelope.list_result([], failures, texts)
    return await _change_item(api, kind, number, lambda security: change(security, number), texts)


async def add_policy(call: Call, api: Api) -> Answer:
    """Add a policy."""
    name, content = call.body["name"], call.body["policy"]
    return await _add_item(
        api, "policies", name, lambda security: security_change.add_policy(security, name, content)
    )


async def change_policy(call: Call, api: Api) -> Answer:
    """Change the name or the content of a policy."""
    name, content = call.body.get("name"), call.body.get("policy")
    if name is None and content is None:
        raise failure(4001)
    return await _authorize_and_change_item(
        call,
        api,
        "policies",
        "policy_id",
        lambda security, number: security_change.change_policy(security, number, name, content),
    )


async def add_rule(call: Call, api: Api) -> Answer:
    """Add a security rule."""
    name, rule = call.body["name"], call.body["rule"]
    return await _add_item(
        api, "rules", name, lambda security: security_change.add_rule(security, name, rule)
    )


async def change_rule(call: Call, api: Api) -> Answer:
    """Change the name or the content of a security rule."""
    name, rule = call.body.get("name"), call.body.get("rule")
    if name is None and rule is None:
        raise failure(4001)
    return await _authorize_and_change_item(
        call,
        api,
        "rules",
        "rule_id",
        lambda security, number: security_change.change_rule(security, number, name, rule),
    )
