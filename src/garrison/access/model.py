"""Users, roles, policies and security rules of the API, as one value for the whole cluster. Pure.

The value is sent and stored as one document, so that each node has all of a change or nothing. `generation` ends tokens:
a change of a user, a role or the configuration invalidates all tokens that depend on it, on every node, whatever the
clocks show. Source: docs/protocol/http-api.md 1.3, 1.4, 2.9.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from garrison.access import context, rights_table
from garrison.access.rights import Policy, Rights
from garrison.core.errors import PeerError, Refused

MAX_BYTES = 900_000
"""Longest document. The engine takes at most 1 MiB; half of it halves the possible number of users."""

TOKEN_S = 900
MIN_TOKEN_S, MAX_TOKEN_S = 30, 30 * 86400
"""The lifetime of a token: the stock default and its range."""
KINDS = ("users", "roles", "policies", "rules")


class TooManyItems(Refused):
    """The document would be longer than MAX_BYTES."""


@dataclass(frozen=True, slots=True, kw_only=True)
class User:
    """A user. Later entries in `roles` override earlier ones.

    With `is_run_as_limited`, an authorization context gives no role that may change security, because the person who
    allowed the context had no such right.
    """

    id: int
    name: str
    password: str = field(repr=False)
    allow_run_as: bool = False
    roles: tuple[int, ...] = ()
    generation: int = 0
    is_run_as_limited: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class SecurityRole:
    """A role. Later entries in `policies` override earlier ones."""

    id: int
    name: str
    policies: tuple[int, ...] = ()
    rules: tuple[int, ...] = ()
    generation: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class SecurityRule:
    """A security rule; see `context`."""

    id: int
    name: str
    rule: dict[str, Any] = field(hash=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class Security:
    """The complete security data. `highest` holds the last number of each kind, because numbers are not reused.

    `change` identifies the change that made this value, so that its author recognizes it.
    """

    users: Mapping[int, User]
    roles: Mapping[int, SecurityRole]
    policies: Mapping[int, Policy]
    rules: Mapping[int, SecurityRule]
    highest: Mapping[str, int]
    generation: int = 0
    token_s: int = TOKEN_S
    mode: str = "white"
    change: str = ""

    def user_named(self, name: str) -> User | None:
        """The user with exactly this name."""
        return next((user for user in self.users.values() if user.name == name), None)

    def rights(self, roles: Iterable[int]) -> Rights:
        """The combined rights of the roles, in their order."""
        policies = [
            self.policies[policy]
            for role in roles
            if role in self.roles
            for policy in self.roles[role].policies
            if policy in self.policies
        ]
        return Rights(policies, self.mode)

    def administers(self, roles: Iterable[int]) -> bool:
        """True when a policy of these roles allows changes of roles, policies or security rules, and so any right.

        Only policies count: in the mode `black` every user may do so until a policy denies it.
        """
        rights = Rights(self.rights(roles).policies, "white")
        things = (("role:id", self.roles), ("policy:id", self.policies), ("rule:id", self.rules))
        return any(
            rights.allows("security:update", {resource: (str(number),)})
            for resource, numbers in things
            for number in numbers
        )

    def roles_of_context(self, user: User, given: dict[str, Any]) -> tuple[int, ...]:
        """The roles that the context gives to the user: those with a matching security rule."""
        return tuple(
            role
            for role in self._roles_with_rules(user)
            if any(
                rule in self.rules and context.rule_matches(self.rules[rule].rule, given)
                for rule in self.roles[role].rules
            )
        )

    def reachable_roles(self, user: User) -> tuple[int, ...]:
        """The roles that the user can get by any kind of log-in."""
        return (*user.roles, *(self._roles_with_rules(user) if user.allow_run_as else ()))

    def _roles_with_rules(self, user: User) -> list[int]:
        role_ids = [role.id for role in self.roles.values() if role.rules]
        return [role for role in role_ids if not (user.is_run_as_limited and self.administers([role]))]

    def stamp(self, user: User, roles: Sequence[int]) -> str:
        """A digest of the data behind a token. The token is invalid as soon as the digest changes."""
        parts = [self.generation, self.token_s, self.mode, user.id, user.generation]
        parts += [f"{role}.{self.roles[role].generation if role in self.roles else 'gone'}" for role in roles]
        return hashlib.blake2b(json.dumps(parts).encode(), digest_size=8).hexdigest()


def _built_in_policies() -> dict[int, Policy]:
    return {
        number: Policy(
            id=number, name=name, actions=tuple(actions.split()), resources=resources, effect="allow"
        )
        for number, (name, actions, resources) in enumerate(rights_table.POLICIES, 1)
    }


def first_security(passwords: Mapping[str, str]) -> Security:
    """The security data of a new cluster; `passwords` are hashes by user name."""
    policies = _built_in_policies()
    rules = {
        number: SecurityRule(id=number, name=name, rule=dict(rule))
        for number, (name, rule) in enumerate(rights_table.RULES, 1)
    }
    roles = {
        number: SecurityRole(
            id=number,
            name=name,
            policies=tuple(
                policy.id
                for family in families.split()
                for policy in policies.values()
                if policy.name.startswith(f"{family}_") and _is_policy_of_family(policy.name, family)
            ),
            rules=tuple(rules) if number == rights_table.ADMINISTRATOR else (),
        )
        for number, (name, families) in enumerate(rights_table.ROLES, 1)
    }
    users = {
        number: User(
            id=number,
            name=name,
            password=passwords[name],
            allow_run_as=True,
            roles=(rights_table.ADMINISTRATOR,),
        )
        for number, name in enumerate(rights_table.USERS, 1)
    }
    highest = dict.fromkeys(KINDS, rights_table.RESERVED_BELOW - 1)
    return Security(users=users, roles=roles, policies=policies, rules=rules, highest=highest)


def _is_policy_of_family(policy: str, family: str) -> bool:
    return "_" not in policy.removeprefix(f"{family}_")


# -- encoding ---------------------------------------------------------------------------------------------------


def encode_security(security: Security) -> bytes:
    """Encode the data as a JSON document."""
    values = {
        **{kind: [asdict(entry) for entry in getattr(security, kind).values()] for kind in KINDS},
        "highest": dict(security.highest),
        "generation": security.generation,
        "token_s": security.token_s,
        "mode": security.mode,
        "change": security.change,
    }
    return json.dumps(values, separators=(",", ":")).encode()


def decode_security(text: bytes) -> Security:
    """Decode a document; `PeerError` when it is invalid. Unknown members are ignored.

    The built-in policies always come from this version, because nobody can change them. New rights thereby reach the
    built-in roles at once.
    """
    try:
        values: Any = json.loads(text)
        users = [_decode_record(User, entry, _USER) for entry in values["users"]]
        roles = [_decode_record(SecurityRole, entry, _ROLE) for entry in values["roles"]]
        policies = [_decode_record(Policy, entry, _POLICY) for entry in values["policies"]]
        rules = [_decode_record(SecurityRule, entry, _RULE) for entry in values["rules"]]
        security = Security(
            users={entry.id: entry for entry in users},
            roles={entry.id: entry for entry in roles},
            policies={entry.id: entry for entry in policies} | _built_in_policies(),
            rules={entry.id: entry for entry in rules},
            highest={kind: _require_int(values["highest"][kind]) for kind in KINDS},
            generation=_require_int(values["generation"]),
            token_s=_require_int(values["token_s"]),
            mode=str(values["mode"]),
            change=str(values["change"]),
        )
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError) as error:
        raise PeerError("the security document is damaged") from error
    if not all(context.is_rule(rule.rule) for rule in security.rules.values()) or security.mode not in (
        "white",
        "black",
    ):
        raise PeerError("the security document holds an invalid rule or mode")
    return security


_USER = {
    "id": int,
    "name": str,
    "password": str,
    "allow_run_as": bool,
    "roles": tuple,
    "generation": int,
    "is_run_as_limited": bool,
}
_LATER = {"is_run_as_limited": False}
"""Members that older documents lack, with their default values."""

_ROLE = {"id": int, "name": str, "policies": tuple, "rules": tuple, "generation": int}
_POLICY = {"id": int, "name": str, "actions": tuple, "resources": tuple, "effect": str}
_RULE = {"id": int, "name": str, "rule": dict}


def _decode_record(kind: type[Any], values: Any, types: Mapping[str, type]) -> Any:
    members, values = {}, {**_LATER, **values}
    for name, wanted in types.items():
        value = tuple(values[name]) if wanted is tuple and isinstance(values[name], list) else values[name]
        if type(value) is not wanted:
            raise ValueError(name)
        members[name] = value
    return kind(**members)


def _require_int(value: Any) -> int:
    if type(value) is not int:
        raise ValueError("not a number")
    return value


def end_tokens(
    security: Security, *, users: Iterable[int] = (), roles: Iterable[int] = (), everybody: bool = False
) -> Security:
    """End the tokens of these users, the tokens with these roles, or all tokens."""
    changed_users = dict(security.users)
    for number in users:
        if number in changed_users:
            user = changed_users[number]
            changed_users[number] = replace(user, generation=user.generation + 1)
    changed_roles = dict(security.roles)
    for number in roles:
        if number in changed_roles:
            role = changed_roles[number]
            changed_roles[number] = replace(role, generation=role.generation + 1)
    return replace(
        security,
        users=changed_users,
        roles=changed_roles,
        generation=security.generation + int(everybody),
    )
