"""Changes of the API's security data: each function takes one value and returns the next. Pure.

A failure for one of several items goes into `failures`; a fault that ends the call is raised. Tokens end when their
user loses a right. Source: docs/protocol/http-api.md 2.9.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Any, Literal, TypeVar

from garrison.access import context
from garrison.access.model import KINDS, Security, SecurityRole, SecurityRule, User, end_tokens
from garrison.access.rights import FailedItems, Policy, is_action, is_resource
from garrison.access.rights_table import RESERVED_BELOW
from garrison.core.errors import Refused

T = TypeVar("T", Security, SecurityRole)
Kind = Literal["users", "roles", "policies", "rules"]

MISSING = {"users": 5001, "roles": 4002, "policies": 4007, "rules": 4022}
RESERVED = {"users": 5004, "roles": 4008, "policies": 4008, "rules": 4008}
MAX_POLICY_PARTS = 500
"""Actions or resources of one policy."""


def is_reserved(number: int) -> bool:
    """True for built-in users, roles, policies and rules."""
    return number < RESERVED_BELOW


def _next_id(security: Security, kind: Kind) -> tuple[int, dict[str, int]]:
    number = security.highest[kind] + 1
    return number, {**security.highest, kind: number}


def with_item(security: Security, kind: Kind, number: int, thing: Any) -> Security:
    return with_member(security, kind, {**getattr(security, kind), number: thing})


def with_member(thing: T, name: str, value: Any) -> T:
    """Copy `thing` with a new value for the named member."""
    changes: dict[str, Any] = {name: value}
    return replace(thing, **changes)


def existing_ids(security: Security, kind: Kind, numbers: Iterable[int], failures: FailedItems) -> list[int]:
    """The numbers that exist, once each."""
    existing = []
    for number in dict.fromkeys(numbers):
        if number in getattr(security, kind):
            existing.append(number)
        else:
            failures.add(str(number), MISSING[kind])
    return existing


# -- users ------------------------------------------------------------------------------------------------------


def add_user(security: Security, name: str, password: str) -> tuple[Security, int]:
    """Add a user; `password` is the hash. Error 5000 when the name is taken."""
    if security.user_named(name) is not None:
        raise Refused(f"the user {name} exists already", 5000)
    number, highest = _next_id(security, "users")
    user = User(id=number, name=name, password=password)
    return replace(with_item(security, "users", number, user), highest=highest), number


def set_password(security: Security, number: int, password: str) -> Security:
    """Set the password hash. The user's tokens end."""
    user = security.users[number]
    return end_tokens(with_item(security, "users", number, replace(user, password=password)), users=(number,))


def set_run_as(security: Security, number: int, *, is_allowed: bool, is_limited: bool = False) -> Security:
    """Allow or forbid authorization contexts for the user; `is_limited` as `User.is_run_as_limited`.

    A user who already has the wider permission keeps it.
    """
    user = security.users[number]
    if user.allow_run_as == is_allowed and (is_limited or not user.is_run_as_limited):
        return security
    changed_user = replace(user, allow_run_as=is_allowed, is_run_as_limited=is_allowed and is_limited)
    changed = with_item(security, "users", number, changed_user)
    return end_tokens(changed, users=(number,))


def remove(security: Security, kind: Kind, numbers: Sequence[int]) -> Security:
    """Delete the items with all links to them. Tokens that depend on them end."""
    gone = set(numbers)
    left = {number: thing for number, thing in getattr(security, kind).items() if number not in gone}
    holders = _find_dependents(security, kind, gone)
    changed = _end_tokens_of(with_member(security, kind, left), holders)
    if kind == "roles":
        return replace(changed, users={n: without_roles(user, gone) for n, user in changed.users.items()})
    if kind in ("policies", "rules"):
        roles = {
            n: with_member(
                role, kind, tuple(linked_id for linked_id in getattr(role, kind) if linked_id not in gone)
            )
            for n, role in changed.roles.items()
        }
        return replace(changed, roles=roles)
    return changed


def without_roles(user: User, gone: set[int]) -> User:
    return replace(user, roles=tuple(role for role in user.roles if role not in gone))


def _end_tokens_of(security: Security, holders: dict[str, list[int]]) -> Security:
    return end_tokens(security, users=holders.get("users", ()), roles=holders.get("roles", ()))


def _find_dependents(security: Security, kind: Kind, numbers: set[int]) -> dict[str, list[int]]:
    """The users and roles whose tokens depend on these items."""
    match kind:
        case "users":
            return {"users": list(numbers)}
        case "roles":
            return {"roles": list(numbers)}
    return {"roles": [role.id for role in security.roles.values() if numbers & set(getattr(role, kind))]}


# -- roles, policies, rules -------------------------------------------------------------------------------------


def add_role(security: Security, name: str) -> tuple[Security, int]:
    """Add a role. Error 4005 when the name is taken."""
    _require_free_name(security.roles.values(), name, None, 4005)
    number, highest = _next_id(security, "roles")
    return replace(
        with_item(security, "roles", number, SecurityRole(id=number, name=name)), highest=highest
    ), number


def rename_role(security: Security, number: int, name: str) -> Security:
    """Rename a role. Error 4005 when the name is taken."""
    _require_free_name(security.roles.values(), name, number, 4005)
    return with_item(security, "roles", number, replace(security.roles[number], name=name))


def _require_free_name(things: Iterable[Any], name: str, own: int | None, code: int) -> None:
    if any(other.name == name and other.id != own for other in things):
        raise Refused(f"the name {name} is taken", code)


def read_policy(content: dict[str, Any]) -> tuple[tuple[str, ...], tuple[str, ...], str]:
    """Check a policy and return (actions, resources, effect); actions and types become lower case.

    Error 4006 for a wrong format, and for a value that is not allowed.
    """
    if set(content) != {"actions", "resources", "effect"}:
        raise Refused("policy: it must have exactly the members actions, resources and effect", 4006)
    actions, resources, effect = content["actions"], content["resources"], content["effect"]
    for entries in (actions, resources):
        if not isinstance(entries, list) or not 0 < len(entries) <= MAX_POLICY_PARTS:
            raise Refused(
                f"policy: actions and resources must be lists of 1 to {MAX_POLICY_PARTS} texts", 4006
            )
        if not all(isinstance(one, str) and len(one) <= 512 for one in entries):
            raise Refused("policy: actions and resources must be lists of texts", 4006)
    actions, resources = [one.lower() for one in actions], [_with_plain_type(one) for one in resources]
    effect = effect.lower() if isinstance(effect, str) else effect
    if effect not in ("allow", "deny"):
        raise Refused("the effect must be allow or deny", 4006)
    for one in actions:
        if not is_action(one):
            raise Refused(f"'{one[:60]}' is not an action; GET /security/actions lists them", 4006)
    for one in resources:
        if not is_resource(one):
            raise Refused(f"'{one[:60]}' is not a resource; write type:attribute:value", 4006)
    return tuple(actions), tuple(resources), effect


def _with_plain_type(resource: str) -> str:
    """Convert `Agent:Group:Web` to `agent:group:Web`; names of groups and files keep their letter case."""
    parts = []
    for part in resource.split("&"):
        kind, colon, name = part.rpartition(":")
        parts.append(f"{kind.lower()}{colon}{name}")
    return "&".join(parts)


def add_policy(security: Security, name: str, content: dict[str, Any]) -> tuple[Security, int]:
    """Add a policy. Errors 4006, and 4009 when the name or the content is taken."""
    actions, resources, effect = read_policy(content)
    _require_free_name(security.policies.values(), name, None, 4009)
    _require_new_content(security, actions, resources, effect, None, 4009)
    number, highest = _next_id(security, "policies")
    policy = Policy(id=number, name=name, actions=actions, resources=resources, effect=effect)
    return replace(with_item(security, "policies", number, policy), highest=highest), number


def _require_new_content(
    security: Security,
    actions: Sequence[str],
    resources: Sequence[str],
    effect: str,
    own: int | None,
    code: int,
) -> None:
    wanted = (set(actions), set(resources), effect)
    for policy in security.policies.values():
        if policy.id != own and (set(policy.actions), set(policy.resources), policy.effect) == wanted:
            raise Refused(f"the policy {policy.name} has the same content", code)


def change_policy(
    security: Security, number: int, name: str | None, content: dict[str, Any] | None
) -> Security:
    """Change a policy. Errors 4006, 4013."""
    policy = security.policies[number]
    if name is not None:
        _require_free_name(security.policies.values(), name, number, 4013)
        policy = replace(policy, name=name)
    if content is not None:
        actions, resources, effect = read_policy(content)
        _require_new_content(security, actions, resources, effect, number, 4013)
        policy = replace(policy, actions=actions, resources=resources, effect=effect)
    holders = _find_dependents(security, "policies", {number})
    return _end_tokens_of(with_item(security, "policies", number, policy), holders)


def add_rule(security: Security, name: str, rule: dict[str, Any]) -> tuple[Security, int]:
    """Add a security rule. Errors 4003, and 4005 when the name or the content is taken."""
    _require_valid_new_rule(security, rule, None)
    _require_free_name(security.rules.values(), name, None, 4005)
    number, highest = _next_id(security, "rules")
    return replace(
        with_item(security, "rules", number, SecurityRule(id=number, name=name, rule=rule)), highest=highest
    ), number


def change_rule(security: Security, number: int, name: str | None, rule: dict[str, Any] | None) -> Security:
    """Change a security rule. Errors 4003, 4005."""
    changed = security.rules[number]
    if name is not None:
        _require_free_name(security.rules.values(), name, number, 4005)
        changed = replace(changed, name=name)
    if rule is not None:
        _require_valid_new_rule(security, rule, number)
        changed = replace(changed, rule=rule)
    return _end_tokens_of(
        with_item(security, "rules", number, changed), _find_dependents(security, "rules", {number})
    )


def _require_valid_new_rule(security: Security, rule: dict[str, Any], own: int | None) -> None:
    if not context.is_rule(rule):
        raise Refused(
            "a rule must be one of AND, OR, NOT, FIND, FIND$, MATCH, MATCH$ with its arguments", 4003
        )
    if any(other.rule == rule and other.id != own for other in security.rules.values()):
        raise Refused("a rule with the same content exists", 4005)


def set_config(security: Security, token_s: int | None, mode: str | None) -> Security:
    """Change the security configuration. All tokens end."""
    changed = replace(
        security,
        token_s=security.token_s if token_s is None else token_s,
        mode=security.mode if mode is None else mode,
    )
    return end_tokens(changed, everybody=True)


__all__ = ["KINDS", "Kind", "remove"]
