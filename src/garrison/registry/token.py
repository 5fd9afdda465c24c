"""Enrollment tokens: passwords for port 1515 with groups, an end date and a number of uses. Pure.

    garrison_enroll_<id>_<secret>     the text that an agent sends as its password
    ~token.<id>                       the token in the bucket `agents`, with the hash of its secret
    ~tokens                           the ids of all tokens
    revoked-tokens                    the ids of the last revoked tokens; nodes keep a copy of this entry
    used-token.<id>                   written with each use of a token with a limit; nodes keep its revision

The agent reads each refusal in its log. Source: docs/decisions/064-enrollment-tokens-and-memberships.md.
"""

from __future__ import annotations

from msgspec import Struct

from garrison.coordination.link import UNWATCHED_PREFIX
from garrison.core.errors import Refused
from garrison.core.token_text import TokenFormat
from garrison.registry.importing import DEFAULT_GROUPS
from garrison.registry.model import Agent

TOKEN_FORMAT = TokenFormat("garrison_enroll_")
INDEX_KEY = f"{UNWATCHED_PREFIX}tokens"
REVOKED_KEY = "revoked-tokens"
USED_KEY_PREFIX = "used-token."

UNKNOWN_TOKEN, TOO_MANY_TOKENS = 5080, 5081

INVALID_TOKEN = "Invalid enrollment token"
TOKEN_REQUIRED = "An enrollment token is required"


class EnrollmentToken(Struct, frozen=True, kw_only=True):
    """A token without its secret. Times are seconds since 1970, and `max_uses` is 0 without a limit."""

    id: int
    name: str = ""
    groups: tuple[str, ...]
    created_at: int
    created_by: str
    expires_at: int
    max_uses: int
    uses: int = 0

    @property
    def is_used_up(self) -> bool:
        """True if the token has enrolled as many agents as it may."""
        return 0 < self.max_uses <= self.uses

    def is_expired(self, now: float) -> bool:
        """Return True from the token's end date on."""
        return self.expires_at <= now

    def choose_groups(self, requested: tuple[str, ...]) -> tuple[str, ...]:
        """Return the requested groups, or else all groups of the token. Raises `Refused` for any other group."""
        for group in requested:
            if group not in self.groups:
                raise Refused(f"The enrollment token does not allow the group {group}")
        return requested or self.groups

    def may_replace(self, agent: Agent) -> bool:
        """Return True if the agent has no group but those of the token."""
        return set(agent.groups or DEFAULT_GROUPS) <= set(self.groups)


class StoredToken(Struct, frozen=True):
    """A token with the hash of its secret. Only the bucket has this form."""

    token: EnrollmentToken
    digest: str


class TokenChanges(Struct, frozen=True):
    """A node's copy of the changes that must hold if the cluster engine goes back in time."""

    revoked: tuple[int, ...] = ()
    last_uses: dict[str, int] = {}
    """The revision of the last use of each token with a limit, by `used_key`."""


def used_key(token_id: int) -> str:
    """Return the bucket key that tells all nodes of a token's use."""
    return f"{USED_KEY_PREFIX}{token_id}"


def token_key(token_id: int) -> str:
    """Return the bucket key of a token."""
    return f"{UNWATCHED_PREFIX}token.{token_id}"
