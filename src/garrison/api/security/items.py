"""The JSON objects of users, roles, policies and security rules. Pure. Source: docs/protocol/http-api.md 2.9."""

from __future__ import annotations

from typing import Any

from garrison.access.model import Security, SecurityRole, SecurityRule, User
from garrison.access.rights import Policy


def user_to_json(user: User) -> dict[str, Any]:
    """Return the JSON object of an API user, without the password hash."""
    return {
        "id": user.id,
        "username": user.name,
        "allow_run_as": user.allow_run_as,
        "roles": list(user.roles),
    }


def role_to_json(security: Security, role: SecurityRole) -> dict[str, Any]:
    """Return the JSON object of a role, with the ids of its policies, users and security rules."""
    users = [user.id for user in security.users.values() if role.id in user.roles]
    return {
        "id": role.id,
        "name": role.name,
        "policies": list(role.policies),
        "users": users,
        "rules": sorted(role.rules),
    }


def policy_to_json(security: Security, policy: Policy) -> dict[str, Any]:
    """Return the JSON object of an RBAC policy, with the ids of the roles that use the policy."""
    roles = [role.id for role in security.roles.values() if policy.id in role.policies]
    content = {"actions": list(policy.actions), "resources": list(policy.resources), "effect": policy.effect}
    return {"id": policy.id, "name": policy.name, "policy": content, "roles": roles}


def security_rule_to_json(security: Security, rule: SecurityRule) -> dict[str, Any]:
    """Return the JSON object of a security rule, with the ids of the roles that use the rule."""
    roles = [role.id for role in security.roles.values() if rule.id in role.rules]
    return {"id": rule.id, "name": rule.name, "rule": rule.rule, "roles": roles}
