"""Users, named tokens, roles, policies and security rules of the API, as one value for the whole cluster. Pure.

The value is sent and stored as one document, so that each node has all of a change or nothing. `generation` revokes
tokens: a change of a user, a role or the configuration invalidates all tokens that depend on it, on every node,
whatever the clocks show. Source: docs/protocol/http-api.md 1.3, 1.4, 2.9.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Annotated, Any, Literal

import msgspec

from garrison.access import context, former_format, rights_table
from garrison.access.named_token import NamedToken
from garrison.access.oidc import OidcSettings
from garrison.access.rights import Policy, Rights
from garrison.access.second_factor import SecondFactor
from garrison.core.decoding import convert, load_json
from garrison.core.errors import PeerError, Refused

MAX_BYTES = 900_000
"""Maximum size of the encoded security document.

The cluster engine accepts at most 1 MiB; halving this limit halves the possible number of users.
"""

DEFAULT_TOKEN_LIFETIME_S = 900
MIN_TOKEN_S, MAX_TOKEN_S = 30, 30 * 86400
"""The lifetime of a token: the stock default and its range."""
KINDS = ("users", "roles", "policies", "rules")

TOKEN_USER_PREFIX = "token:"
"""Begins the user name of a named token. The name of a real user has no colon."""

FORMAT = 2
"""The format of the encoded document: `{"format": 2, "security": {...}}`. `former_format` describes format 1."""


class TooManyItems(Refused):
    """The encoded users, roles, policies and rules would exceed MAX_BYTES."""


@dataclass(frozen=True, slots=True, kw_only=True)
class User:
    """An API user. Later entries in `roles` override earlier ones.

    With `is_run_as_limited`, a `run_as` login gets no role that can edit roles, policies or security rules. The flag is
    set when the person who enabled `run_as` lacked that permission.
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
    """A rule that grants roles to a log-in whose authorization context matches it.

    The `context` module describes the syntax.
    """

    id: int
    name: str
    rule: dict[str, Any] = field(hash=False)
    is_confirmed: bool = False
    """True if a release after 0.5.0 saved the condition. A node of 0.5.0 drops the mark when it changes any user."""

    @property
    def standing(self) -> context.Standing:
        """The rule's meaning, compared with the one that it had when it was saved."""
        if context.find_rule_fault(self.rule):
            return "malformed"
        return "unchanged" if self.is_confirmed else context.compare_with_former_meaning(self.rule)

    @property
    def is_suspended(self) -> bool:
        """True if the rule grants nothing until it is saved again."""
        return self.standing in ("wider", "malformed")

    def matched_formerly(self, auth_context: dict[str, Any]) -> bool:
        """Return True if the rule's meaning has changed since it was saved, and it then matched the context."""
        return (
            self.standing != "unchanged"
            and context.has_valid_shape(self.rule)
            and context.rule_matches(self.rule, auth_context, is_former=True)
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Security:
    """All users, roles, policies, security rules and token settings of the API.

    `highest` holds the last id assigned for each entity type, because ids are never reused.

    `change` is the id of the edit that produced this value; the writing node uses it to recognize its own write.
    """

    users: Mapping[int, User]
    roles: Mapping[int, SecurityRole]
    policies: Mapping[int, Policy]
    rules: Mapping[int, SecurityRule]
    highest: Mapping[str, int]
    generation: int = 0
    token_s: int = DEFAULT_TOKEN_LIFETIME_S
    mode: str = "white"
    change: str = ""
    tokens: Mapping[int, NamedToken] = field(default_factory=dict)
    factors: Mapping[int, SecondFactor] = field(default_factory=dict)
    """The second factors by user id."""
    factor_roles: frozenset[int] = frozenset()
    """The ids of the roles that demand a second factor."""
    oidc: OidcSettings | None = None

    def find_user(self, name: str) -> User | None:
        """Return the user with exactly this name, or None if there is none."""
        return next((user for user in self.users.values() if user.name == name), None)

    def rights_for_roles(self, roles: Iterable[int]) -> Rights:
        """Return the combined permissions of these roles; later roles override earlier ones."""
        policies = [
            self.policies[policy]
            for role in roles
            if role in self.roles
            for policy in self.roles[role].policies
            if policy in self.policies
        ]
        is_closed = any(policy.id in rights_table.CLOSED_POLICIES for policy in policies)
        return Rights(policies, "white" if is_closed else self.mode)

    def roles_can_edit_permissions(self, role_ids: Iterable[int]) -> bool:
        """Return True if a policy of these roles allows editing roles, policies or security rules.

        A user with such a role can obtain any permission.

        Only explicit policies count, although the RBAC mode `black` allows every action that no policy denies.
        """
        rights = Rights(self.rights_for_roles(role_ids).policies, "white")
        tables = (("role:id", self.roles), ("policy:id", self.policies), ("rule:id", self.rules))
        return any(
            rights.allows("security:update", {resource: (str(item_id),)})
            for resource, item_ids in tables
            for item_id in item_ids
        )

    def roles_granted_by_context(self, user: User, auth_context: dict[str, Any]) -> tuple[int, ...]:
        """Return the ids of the roles that have a security rule matching the user's authorization context.

        Raises API error 4000 if a changed meaning takes away a role that limits rights, because the login would gain.
        """
        granted = []
        for role in self._roles_grantable_by_context(user):
            rules = [self.rules[number] for number in self.roles[role].rules if number in self.rules]
            if any(not rule.is_suspended and context.rule_matches(rule.rule, auth_context) for rule in rules):
                granted.append(role)
            elif self._limits_rights(role) and any(
                rule.matched_formerly(auth_context)
                or (rule.standing == "wider" and context.rule_matches(rule.rule, auth_context))
                for rule in rules
            ):
                raise Refused("a security rule for this login must be saved again: the status names it", 4000)
        return tuple(granted)

    def _limits_rights(self, role: int) -> bool:
        rights = self.rights_for_roles([role])
        return rights.mode != self.mode or any(policy.effect == "deny" for policy in rights.policies)

    def list_obtainable_roles(self, user: User) -> tuple[int, ...]:
        """Return the ids of all roles that the user can obtain: the assigned roles, and those that an authorization
        context could grant.
        """
        return (*user.roles, *(self._roles_grantable_by_context(user) if user.allow_run_as else ()))

    def _roles_grantable_by_context(self, user: User) -> list[int]:
        role_ids = [role.id for role in self.roles.values() if role.rules]
        return [
            role
            for role in role_ids
            if not (user.is_run_as_limited and self.roles_can_edit_permissions([role]))
        ]

    def is_factor_demanded(self, user: User) -> bool:
        """Return True for a local user who can obtain a role that demands a second factor, also with `run_as`."""
        return (
            bool(self.factor_roles)
            and user.id in self.users
            and not self.factor_roles.isdisjoint(self.list_obtainable_roles(user))
        )

    def describe_second_factor(self, user: User) -> Literal["yes", "no", "missing"]:
        """Return whether the user has a second factor; `missing` if a role demands one that the user lacks."""
        if user.id in self.factors:
            return "yes"
        return "missing" if self.is_factor_demanded(user) else "no"

    def token_validity_digest(self, user: User, roles: Sequence[int]) -> str:
        """Return a digest of the user, role and configuration versions that a token depends on.

        The token is invalid as soon as the digest changes.
        """
        parts = [self.generation, self.token_s, self.mode, user.id, user.generation]
        parts += [f"{role}.{self.roles[role].generation if role in self.roles else 'gone'}" for role in roles]
        if user.id in self.factors:
            parts.append(self.factors[user.id].secret)
        elif self.is_factor_demanded(user):
            parts.append("second factor missing")
        if self.oidc is not None and (owner := self.oidc.owners_by_name.get(user.name)) is not None:
            parts += [self.oidc.revision, owner.subject, owner.first_login_at]
        return hashlib.blake2b(json.dumps(parts).encode(), digest_size=8).hexdigest()


def token_to_user(token: NamedToken) -> User:
    """Return the user that stands for a named token as a caller. It cannot log in."""
    return User(
        id=token.id,
        name=TOKEN_USER_PREFIX + token.name,
        password=f"token${token.digest}${token.created_at}${token.expires_at}",
        roles=token.roles,
    )


def _built_in_policies() -> dict[int, Policy]:
    return {
        number: Policy(
            id=number, name=name, actions=tuple(actions.split()), resources=resources, effect="allow"
        )
        for number, (name, actions, resources) in enumerate(rights_table.POLICIES, 1)
    }


def _built_in_roles() -> dict[int, SecurityRole]:
    policies = _built_in_policies().values()
    rule_ids = tuple(range(1, len(rights_table.RULES) + 1))
    return {
        number: SecurityRole(
            id=number,
            name=name,
            policies=tuple(
                policy.id
                for family in families.split()
                for policy in policies
                if policy.name.startswith(f"{family}_") and _is_policy_in_family(policy.name, family)
            ),
            rules=rule_ids if number == rights_table.ADMINISTRATOR else (),
        )
        for number, (name, families) in enumerate(rights_table.ROLES, 1)
    }


def _add_missing_roles(stored: Sequence[SecurityRole]) -> dict[int, SecurityRole]:
    """Return the stored roles and the missing built-in ones. An own role keeps its name, because programs use it."""
    roles, names = _built_in_roles(), {role.name for role in stored}
    for role in list(roles.values()):
        while role.name in names and role.name != rights_table.INGEST_ROLE_NAME:
            role = roles[role.id] = replace(role, name=f"{role.name}_builtin")
    return roles | {role.id: role for role in stored}


def build_initial_security(password_hashes: Mapping[str, str]) -> Security:
    """Build the built-in users, roles, policies and rules of a new cluster. `password_hashes` is keyed by user name."""
    policies, roles = _built_in_policies(), _built_in_roles()
    rules = {
        number: SecurityRule(id=number, name=name, rule=dict(rule))
        for number, (name, rule) in enumerate(rights_table.RULES, 1)
    }
    users = {
        number: User(
            id=number,
            name=name,
            password=password_hashes[name],
            allow_run_as=True,
            roles=(rights_table.ADMINISTRATOR,),
        )
        for number, name in enumerate(rights_table.USERS, 1)
    }
    highest = dict.fromkeys(KINDS, rights_table.RESERVED_BELOW - 1)
    return Security(users=users, roles=roles, policies=policies, rules=rules, highest=highest)


def _is_policy_in_family(policy_name: str, family_prefix: str) -> bool:
    return "_" not in policy_name.removeprefix(f"{family_prefix}_")


# -- encoding ---------------------------------------------------------------------------------------------------


class _Document(msgspec.Struct, kw_only=True):
    """The members of `Security` as they are stored."""

    users: list[User]
    roles: list[SecurityRole]
    policies: list[Policy]
    rules: list[SecurityRule]
    highest: dict[str, int]
    generation: int
    token_s: int
    mode: Annotated[str, msgspec.Meta(pattern=r"\A(white|black)\Z")]
    change: str
    tokens: list[NamedToken]
    factors: dict[int, SecondFactor]
    factor_roles: list[int]
    oidc: OidcSettings | None


def encode_security(security: Security) -> bytes:
    """Encode the value as a JSON document."""
    document = _Document(
        users=list(security.users.values()),
        roles=list(security.roles.values()),
        policies=list(security.policies.values()),
        rules=list(security.rules.values()),
        highest=dict(security.highest),
        generation=security.generation,
        token_s=security.token_s,
        mode=security.mode,
        change=security.change,
        tokens=list(security.tokens.values()),
        factors=dict(security.factors),
        factor_roles=sorted(security.factor_roles),
        oidc=security.oidc,
    )
    values = {"format": FORMAT, "security": msgspec.to_builtins(document)}
    return json.dumps(values, separators=(",", ":")).encode()


def decode_security(text: bytes) -> Security:
    """Decode the JSON security document, ignoring unknown fields. Raises `PeerError` if it is invalid.

    The built-in policies always come from this version, because nobody can change them. New rights thereby reach the
    built-in roles at once. A missing built-in role is added. Factors of deleted users and roles are dropped.
    """
    try:
        values: Any = load_json(text)
        if (number := values.get("format", 1)) not in (1, FORMAT):
            raise PeerError("the security document has the format of a newer release")
        members = values["security"] if number == FORMAT else former_format.convert_from_format_1(values)
        document = convert(members, _Document, str_keys=True)
        highest = {kind: document.highest[kind] for kind in KINDS}
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise PeerError("the security document is damaged") from error
    users = {user.id: user for user in document.users}
    roles = _add_missing_roles(document.roles)
    return Security(
        users=users,
        roles=roles,
        policies={policy.id: policy for policy in document.policies} | _built_in_policies(),
        rules={rule.id: rule for rule in document.rules},
        highest=highest,
        generation=document.generation,
        token_s=document.token_s,
        mode=document.mode,
        change=document.change,
        tokens={token.id: token for token in document.tokens},
        factors={user_id: factor for user_id, factor in document.factors.items() if user_id in users},
        factor_roles=frozenset(document.factor_roles).intersection(roles),
        oidc=document.oidc,
    )


def revoke_tokens(
    security: Security, *, users: Iterable[int] = (), roles: Iterable[int] = (), revoke_all: bool = False
) -> Security:
    """Return a copy of `security` in which the API tokens of the given users and roles are invalid.

    With `revoke_all`, the tokens of all log-ins become invalid. Named tokens stay valid.
    """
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
        generation=security.generation + int(revoke_all),
    )
