"""Sessions of logged-in users: the browser has an opaque cookie, and the server has the API token. Pure but for memory.

A session ends after `IDLE_S` without a request, with its token, and with the node. There are at most `MAX_SESSIONS`,
and `MAX_OF_USER` of one user. The session with the oldest request is removed first.
See docs/decisions/021-the-console.md.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from garrison.console.agents.bulk_runner import BulkProgress
from garrison.core.entropy import Entropy

IDLE_S = 1800.0
MAX_SESSIONS, MAX_OF_USER = 2000, 20
"""Sessions of a node, and of one user. Beyond them, the oldest is logged out."""
RENEW_AT = 2 / 3
RIGHTS_S = 60.0
"""Time until a user's rights are read again."""


@dataclass(slots=True, kw_only=True)
class BrowserSession:
    """One browser of one user. Times are monotonic seconds. The token is valid from `token_at` for `token_s`."""

    id: str
    user: str
    token: str
    token_at: float
    token_s: float
    proof: str
    """Every form must contain this value, so that no other site can send one."""
    seen_at: float
    messages: list[TranslatedText] = field(default_factory=list)
    """Messages for the next page."""
    renewing: bool = False
    changes: int = 0
    """Increases before and after each call that may change something."""
    rights: Mapping[str, Mapping[str, str]] | None = None
    """Effects by action and resource, from the API; None while they are unknown."""
    denies_unnamed: bool = True
    """True if an action without a policy is denied."""
    rights_at: float = 0.0
    progress: BulkProgress | None = None
    """The last order that needed several calls."""

    def needs_renewal(self, now: float) -> bool:
        """Return True after two thirds of the token's lifetime, unless a renewal is running."""
        return not self.renewing and now - self.token_at > self.token_s * RENEW_AT

    def may(self, action: str) -> bool:
        """Return False if the API would refuse the action for every resource. Pages hide such buttons."""
        if self.rights is None:
            return True
        effects = self.rights.get(action, {}).values()
        return "allow" in effects or not (effects or self.denies_unnamed)

    def store_permissions(self, found: Mapping[str, Any], now: float) -> None:
        """Store the answer to `/security/users/me/policies`."""
        self.rights = {
            action: resources for action, resources in found.items() if isinstance(resources, Mapping)
        }
        self.denies_unnamed = found.get("rbac_mode") != "black"
        self.rights_at = now


@dataclass(frozen=True, slots=True)
class TranslatedText:
    """A message that is translated when it is shown. `values` fill its `%(name)s`."""

    text: str
    values: tuple[tuple[str, str], ...] = ()
    is_bad: bool = False


def message(text: str, **values: object) -> TranslatedText:
    """Return a success message. `text` must be a literal, because the catalogs are checked against these calls."""
    return TranslatedText(text, tuple((name, str(value)) for name, value in values.items()))


def error_message(text: str, **values: object) -> TranslatedText:
    """Return an error message. `text` must be a literal."""
    return TranslatedText(text, tuple((name, str(value)) for name, value in values.items()), is_bad=True)


class BrowserSessions:
    """All sessions of this node's console."""

    def __init__(self, entropy: Entropy) -> None:
        self._entropy = entropy
        self._all: dict[str, BrowserSession] = {}

    def __len__(self) -> int:
        return len(self._all)

    def begin(self, user: str, token: str, token_s: float, now: float) -> BrowserSession:
        """Return a new session. An old one may be removed."""
        self._evict_sessions(user, now)
        session = BrowserSession(
            id=self._entropy.bytes(32).hex(),
            user=user,
            token=token,
            token_at=now,
            token_s=token_s,
            proof=self._entropy.bytes(16).hex(),
            seen_at=now,
        )
        self._all[session.id] = session
        return session

    def find(self, identity: str, now: float) -> BrowserSession | None:
        """Return the live session and note the time of this request."""
        session = self._all.get(identity)
        if session is None or _is_expired(session, now):
            self._all.pop(identity, None)
            return None
        session.seen_at = now
        return session

    def end(self, session: BrowserSession) -> None:
        """Remove the session."""
        self._all.pop(session.id, None)

    def _evict_sessions(self, user: str, now: float) -> None:
        for session in [session for session in self._all.values() if _is_expired(session, now)]:
            self.end(session)
        own = [session for session in self._all.values() if session.user == user]
        for crowd, maximum in ((own, MAX_OF_USER), (list(self._all.values()), MAX_SESSIONS)):
            if len(crowd) >= maximum:
                self.end(min(crowd, key=lambda session: session.seen_at))


def _is_expired(session: BrowserSession, now: float) -> bool:
    return now - session.seen_at > IDLE_S or now - session.token_at > session.token_s
