"""Named tokens: the long-lived credentials of log shippers and other programs. Pure.

    garrison_104_9f2c…      the text that a program sends: its id and 256 random bits, of which a SHA-256 is stored

Source: docs/decisions/060-named-tokens.md.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from garrison.core.token_text import TokenFormat, matches_digest

TOKEN_FORMAT = TokenFormat("garrison_")


@dataclass(frozen=True, slots=True, kw_only=True)
class NamedToken:
    """A token with a name and a role. Times are seconds since 1970, and `expires_at` is 0 without an end date.

    Tokens and users take their ids from one counter.
    """

    id: int
    name: str
    digest: str = field(repr=False)
    roles: tuple[int, ...]
    created_at: int
    expires_at: int = 0

    def has_secret(self, secret: bytes) -> bool:
        """Return True if this is the token's secret, comparing in constant time."""
        return matches_digest(secret, self.digest)

    def is_expired(self, timestamp: float) -> bool:
        """Return True from the token's end date on."""
        return 0 < self.expires_at <= timestamp
