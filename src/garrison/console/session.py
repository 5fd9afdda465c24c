"""The console's side of a session, and the messages for a user's next page. Pure but for memory.

The API owns the sessions (`access/session.py`), and the console asks it at each request. Everything else that the next
request needs follows from the cookies, because a balancer may send it to another node.
See docs/decisions/063-sessions-in-the-cluster.md.
"""

from __future__ import annotations

import base64
import hmac
import re
import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import msgspec

from garrison.console.agents.bulk_runner import BulkProgress
from garrison.core.decoding import decode_json
from garrison.web.answers.logins import CurrentSession

MAX_KNOWN_SESSIONS = 2000
"""Sessions whose cached answers and bulk action a node remembers. The least recently used one is dropped."""

MAX_MESSAGE_COOKIE_CHARS = 3000
"""Size of the messages in their cookie. Later messages are dropped, and the user is told so."""

MAX_MESSAGE_VALUE_CHARS = 1000
MAX_MESSAGES_BYTES = 32768

_PLACEHOLDER = re.compile(r"%\(\w+\)s")


@dataclass(slots=True, kw_only=True)
class BrowserSession:
    """The session of one user in one browser, as the API last described it."""

    id: str
    user: str
    token: str = field(repr=False)
    """The value of the cookie, which is also the bearer token for the API."""
    method: str = "password"
    is_verified: bool = True
    """False while this node cannot learn whether the session was revoked."""
    changes: int = 0
    """A counter that invalidates cached responses.

    It increases before and after each API call that may change something.
    """
    change_mark: str = ""
    """The last seen value of the cookie that tells of changes through other nodes."""
    rights: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """The user's RBAC effects (allow or deny) by action and resource."""
    denies_unnamed: bool = True
    """True if an action without a policy is denied."""
    progress: BulkProgress | None = None
    """The progress of the session's latest bulk action on this node that needed several API calls."""

    @property
    def proof(self) -> str:
        """The CSRF token. Every form must contain it, so that no other site can submit a form."""
        return derive_proof(self.token)

    def is_action_allowed(self, action: str, on_all: str = "") -> bool:
        """Return True if the user may perform the RBAC action on at least one resource.

        Pages hide the action's button otherwise. With `on_all`, such as `agent:id`, the user needs all such resources.
        """
        by_resource = self.rights.get(action, {})
        effects = by_resource.values()
        if on_all:
            return "deny" not in effects and (f"{on_all}:*" in by_resource or not self.denies_unnamed)
        return "allow" in effects or not (effects or self.denies_unnamed)

    def store_permissions(self, policies: Mapping[str, Any]) -> None:
        """Take the user's permissions, in the form of `/security/users/me/policies`."""
        self.rights = {
            action: resources for action, resources in policies.items() if isinstance(resources, Mapping)
        }
        self.denies_unnamed = policies.get("rbac_mode") != "black"


def derive_proof(token: str) -> str:
    """Return the CSRF token of a session. Every node derives the same one."""
    return _sign(token, "proof")


def _sign(token: str, text: str) -> str:
    return hmac.new(token.encode(), text.encode(), "sha256").hexdigest()[:32]


class BrowserSessions:
    """The sessions that recently used this node's console."""

    def __init__(self) -> None:
        self._sessions_by_id: dict[str, BrowserSession] = {}

    def __len__(self) -> int:
        return len(self._sessions_by_id)

    def update_session(self, token: str, description: CurrentSession, change_mark: str) -> BrowserSession:
        """Return the session that the API has described in its answer to `GET /x/v1/session`."""
        session = self._sessions_by_id.pop(description.id, None) or BrowserSession(
            id=description.id, user=description.user, token=token, method=description.method
        )
        self._sessions_by_id[session.id] = session
        if len(self._sessions_by_id) > MAX_KNOWN_SESSIONS:
            del self._sessions_by_id[next(iter(self._sessions_by_id))]
        session.is_verified = description.is_verified
        session.store_permissions(description.rights)
        session.changes += change_mark != session.change_mark
        session.change_mark = change_mark
        return session


@dataclass(frozen=True, slots=True)
class TranslatedText:
    """A user message that is translated when a page shows it. `values` fill the `%(name)s` placeholders in `text`."""

    text: str
    values: tuple[tuple[str, str], ...] = ()
    is_bad: bool = False


def message(text: str, **values: object) -> TranslatedText:
    """Build a success message for the next page.

    `text` must be a string literal, because the translation catalogs are checked against these calls.
    """
    return TranslatedText(text, tuple((name, str(value)) for name, value in values.items()))


def error_message(text: str, **values: object) -> TranslatedText:
    """Build an error message for the next page.

    `text` must be a string literal, because the translation catalogs are checked against these calls.
    """
    return TranslatedText(text, tuple((name, str(value)) for name, value in values.items()), is_bad=True)


def encode_messages(messages: Sequence[TranslatedText], token: str) -> str:
    """Return the value of the cookie that carries messages to the next page. It is valid only in this session."""
    kept = [
        replace(text, values=tuple((name, _shorten(value)) for name, value in text.values))
        for text in messages
    ]
    note: list[TranslatedText] = []
    while True:
        content = msgspec.json.encode(kept + note)
        packed = base64.urlsafe_b64encode(zlib.compress(content)).rstrip(b"=").decode()
        if len(packed) <= MAX_MESSAGE_COOKIE_CHARS and len(content) <= MAX_MESSAGES_BYTES:
            return f"{packed}.{_sign(token, f'messages {packed}')}"
        kept.pop()
        note = [
            error_message("Further messages that are not shown: %(count)s", count=len(messages) - len(kept))
        ]


def decode_messages(cookie: str, token: str) -> list[TranslatedText]:
    """Return the messages in a cookie, or none if it is not from this session.

    The user knows the key, so size and placeholders are checked as well.
    """
    packed, _, signature = cookie.partition(".")
    if not cookie.isascii() or not hmac.compare_digest(signature, _sign(token, f"messages {packed}")):
        return []
    try:
        content = zlib.decompressobj().decompress(base64.urlsafe_b64decode(packed + "=="), MAX_MESSAGES_BYTES)
        messages = decode_json(content, type=list[TranslatedText])
    except (ValueError, zlib.error):
        return []
    return [text for text in messages if _has_plain_placeholders(text)]


def _has_plain_placeholders(text: TranslatedText) -> bool:
    placeholders = _PLACEHOLDER.findall(text.text)
    return (
        "%" not in _PLACEHOLDER.sub("", text.text)
        and len(placeholders) < 10
        and set(placeholders) <= {f"%({name})s" for name, _ in text.values}
    )


def _shorten(value: str) -> str:
    text = value.encode("utf-8", "replace").decode()
    return text if len(text) <= MAX_MESSAGE_VALUE_CHARS else text[:MAX_MESSAGE_VALUE_CHARS] + "…"
