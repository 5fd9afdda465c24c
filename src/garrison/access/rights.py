"""The rights of a caller: ordered policies that allow or deny actions on resources. Pure.

Resources have the format `type:attribute:value`; with `&`, both parts must match. Later policies override earlier
ones. The mode `white` denies everything that no policy allows; `black` allows everything that no policy denies.
Source: docs/protocol/http-api.md 1.4.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol, TypeVar

from garrison.access.rights_table import ACTIONS
from garrison.core.errors import Refused

T = TypeVar("T")

Facts = Mapping[str, Sequence[str]]
"""The properties of one resource: `{"agent:id": ["004"], "agent:group": ["default"]}`."""

NOTHING: Facts = {"*:*": ("*",)}
"""The properties for actions without a resource."""

_RESOURCE = re.compile(r"[\w*]+:[\w*]+:[\w*\-.%]+", re.ASCII)
_ACTION = re.compile(r"[a-z-]+:[a-z_]+")
MAX_PARTS = 4
"""Conditions that one resource of a policy may combine."""

DENIED = 4000
"""The error number of a missing right."""


class FailedItems(Protocol):
    """Collects the items of a request that failed while others went on."""

    def add(self, identity: str, code: int, detail: str = "") -> None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Policy:
    """A policy. `resources` are unparsed; `effect` is `allow` or `deny`."""

    id: int
    name: str
    actions: tuple[str, ...]
    resources: tuple[str, ...]
    effect: str


def is_resource(text: str) -> bool:
    """True for `type:attribute:value`, or up to MAX_PARTS of them joined with `&`."""
    parts = text.split("&")
    return len(parts) <= MAX_PARTS and all(_RESOURCE.fullmatch(part) for part in parts)


def is_action(text: str) -> bool:
    """True for a text in the format of an action."""
    return _ACTION.fullmatch(text) is not None


@dataclass(frozen=True, slots=True)
class _Statement:
    parts: tuple[tuple[str, str], ...]
    is_allowed: bool

    def fits(self, facts: Facts) -> bool:
        for key, value in self.parts:
            fact_values = facts.get(key, ())
            if not fact_values or (value != "*" and value not in fact_values):
                return False
        return True

    def covers(self, kind: str) -> bool:
        """True when the statement applies to all resources of the kind."""
        return self.parts == ((kind, "*"),)


class Rights:
    """The rights of one caller; `policies` are in the order of the roles and within each role."""

    def __init__(self, policies: Iterable[Policy], mode: str) -> None:
        self.mode = mode
        self._default = mode == "black"
        self._statements: dict[str, list[_Statement]] = {}
        self.policies = tuple(policies)
        for policy in self.policies:
            for action in policy.actions:
                self._statements.setdefault(action, []).extend(
                    _Statement(_parse_resource(resource), policy.effect == "allow")
                    for resource in policy.resources
                )

    def allows(self, action: str, facts: Facts = NOTHING) -> bool:
        """True when the action is allowed on that resource."""
        for statement in reversed(self._statements.get(action, ())):
            if statement.fits(facts):
                return statement.is_allowed
        return self._default

    def allows_all(self, action: str, kind: str) -> bool:
        """True when the action is allowed on all resources of the kind, such as `agent:id`.

        The caller can then skip the check of each resource. A statement on all resources of another kind does not
        count.
        """
        statements = self._statements.get(action, [])
        if not statements:
            return self._default
        return all(statement.is_allowed for statement in statements) and (
            self._default or any(statement.covers(kind) for statement in statements)
        )

    def allows_any(self, action: str) -> bool:
        """False when the action is allowed on no resource at all."""
        statements, kinds = self._statements.get(action, []), ACTIONS[action][1]
        if any(
            statement.is_allowed and {kind for kind, _ in statement.parts} <= set(kinds)
            for statement in statements
        ):
            return True
        things = [kind for kind in kinds if not kind.endswith(":group")]
        return self._default and not all(
            any(statement.covers(kind) for statement in statements) for kind in things
        )

    def require(self, action: str, facts: Facts = NOTHING) -> None:
        """Error 4000 unless the action is allowed on that resource."""
        if not self.allows(action, facts):
            raise Refused(f"you may not {action} this", DENIED)

    def require_on_any_resource(self, action: str) -> None:
        """Error 4000 when the action is allowed on no resource at all."""
        if not self.allows_any(action):
            raise Refused(f"you may not {action} anything", DENIED)

    def visible(self, action: str, things: Sequence[T], facts: Callable[[T], Facts]) -> Sequence[T]:
        """The resources on which the action is allowed. General lists leave the others out without an error."""
        kinds = [kind for kind in facts(things[0]) if not kind.endswith(":group")] if things else []
        if any(self.allows_all(action, kind) for kind in kinds):
            return things
        return [thing for thing in things if self.allows(action, facts(thing))]

    def chosen(
        self, action: str, ids: Iterable[str], facts: Callable[[str], Facts], failures: FailedItems
    ) -> list[str]:
        """The given ids on which the action is allowed, once each; the others are failures with code 4000.

        Error 4000 when all ids are denied.
        """
        is_allowed = {identity: self.allows(action, facts(identity)) for identity in dict.fromkeys(ids)}
        if is_allowed and not any(is_allowed.values()):
            raise Refused(f"you may not {action} any of these", DENIED)
        for identity, allowed in is_allowed.items():
            if not allowed:
                failures.add(identity, DENIED, f"you may not {action} this")
        return [identity for identity, allowed in is_allowed.items() if allowed]

    def listed(self) -> dict[str, dict[str, str]]:
        """Action -> resource -> effect; the last policy decides for equal resources."""
        effects: dict[str, dict[str, str]] = {}
        for policy in self.policies:
            for action in policy.actions:
                for resource in policy.resources:
                    effects.setdefault(action, {}).pop(resource, None)
                    effects[action][resource] = policy.effect
        return effects


def _parse_resource(resource: str) -> tuple[tuple[str, str], ...]:
    parts = []
    for part in resource.split("&"):
        kind, _, value = part.rpartition(":")
        parts.append((kind, value))
    return tuple(parts)
