"""The JSON objects of users, roles, policies and security rules. Pure. Source: docs/protocol/http-api.md 2.9."""

from __future__ import annotations

from typing import Any

from garrison.access.model import Security, SecurityRole, SecurityRule, User
from garrison.access.rights import Policy


def user_item(user: User) -> dict[str, Any]:
    """The JSON object of a user, without the password's hash."""
    return {
        "id": user.id,
        "username": user.name,
        "allow_run_as": user.allow_run_as,
        "roles": list(user.roles),
    }


def role_item(security: Security, role: SecurityRole) -> dict[str, Any]:
    """The JSON object of a role with its links in both directions."""
    users = [user.id for user in security.users.values() if role.id in user.roles]
    return {
        "id": role.id,
        "name": role.name,
        "policies": list(role.policies),
        "users": users,
        "rules": sorted(role.rules),
    }


def policy_item(security: Security, policy: Policy) -> dict[str, Any]:
    """The JSON object of a policy with its roles."""
    roles = [role.id for role in security.roles.values() if policy.id in role.policies]
    content = {"actions": list(policy.actions), "resources": list(policy.resources), "effect": policy.effect}
    return {"id": policy.id, "name": policy.name, "policy": content, "roles": roles}


def rule_item(security: Security, rule: SecurityRule) -> dict[str, Any]:
    """The JSON object of a security rule with its roles."""
    roles = [role.id for role in security.roles.values() if rule.id in role.rules]
    return {"id": rule.id, "name": rule.name, "rule": rule.rule, "roles": roles}
