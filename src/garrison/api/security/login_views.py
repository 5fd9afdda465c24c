"""The API operations that start, list and end the console's sessions. Source: docs/logins.md."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

from msgspec import Meta
from msgspec.structs import asdict

from garrison.access.session import Identity, Session
from garrison.api.http import envelope, formats
from garrison.api.http.application import CURRENT_SESSION
from garrison.api.http.errors import build_api_error
from garrison.api.http.routes import Body, Call
from garrison.api.http.typed_routes import TypedRoutes
from garrison.api.ports import Api
from garrison.core.tasks import run_concurrently
from garrison.web.answers.logins import Confidential, CurrentSession, ListedSession, SessionGrant
from garrison.web.answers.results import Listed, Message

ALL, OWN = "/x/v1/sessions", "/x/v1/account/sessions"
MAX_LOGIN_BYTES = 16384

_ENDED = envelope.build_list_response_messages("sessions", "were ended")
SessionId = Annotated[str, formats.make_value_format("session_id", r"[0-9a-f]{32}", 32)]

routes = TypedRoutes()


class Credentials(Confidential, frozen=True):
    """The login of a local user. `code` is that of a second factor."""

    username: Annotated[str, formats.make_text_format(256)]
    password: Annotated[str, formats.make_secret_format(MAX_LOGIN_BYTES)]
    code: Annotated[str, formats.make_secret_format(64)] = ""


@routes.add(f"POST {ALL}", "", "log in to the console", is_public=True)
async def log_in(
    call: Call, api: Api, body: Annotated[Credentials, Body(max_bytes=MAX_LOGIN_BYTES)]
) -> SessionGrant:
    """Verify a local user's password and second factor, and return the credential of a new session."""
    user, method = await api.accounts.verify_login(body.username, body.password, body.code, call.address)
    identity = Identity(user.name, user.roles, method)
    grant = await api.accounts.start_session(identity, call.address, call.user_agent)
    return SessionGrant(grant.token, grant.session.id, grant.session.user)


@routes.add(f"GET {CURRENT_SESSION}", "", "the session of this call, and its rights")
async def get_current_session(call: Call, api: Api) -> CurrentSession:
    """Return the caller's session with its rights. `is_verified` is false while this node cannot reach the engine."""
    return CurrentSession(
        **asdict(_describe_session(call, _require_session(call))),
        is_verified=call.caller.is_verified,
        rights={**call.rights.effects_by_action(), "rbac_mode": call.rights.mode},
    )


@routes.add(f"DELETE {CURRENT_SESSION}", "", "end the session of this call")
async def log_out(call: Call, api: Api) -> Message:
    """End the caller's session, and none of the user's other ones."""
    await _end_sessions(api, [_require_session(call)])
    return Message("The session has ended")


@routes.add(f"GET {OWN}", "", "list your sessions")
async def list_own_sessions(call: Call, api: Api) -> Listed[ListedSession]:
    """Return the sessions of the calling user."""
    return _build_list(call, await _fetch_own_sessions(call, api))


@routes.add(f"GET {ALL}", "security:read_config", "list the sessions of all users")
async def list_sessions(call: Call, api: Api) -> Listed[ListedSession]:
    """Return the sessions of all users."""
    return _build_list(call, await api.accounts.list_sessions())


@routes.add(f"DELETE {OWN}/{{session_id}}", "", "end one of your sessions", message=_ENDED)
async def end_own_session(call: Call, api: Api, session_id: SessionId) -> Listed[ListedSession]:
    """End one session of the calling user. The session of another user counts as unknown."""
    session = _select_session(session_id, await _fetch_own_sessions(call, api))
    await _end_sessions(api, [session])
    return _build_list(call, [session])


@routes.add(f"DELETE {ALL}/{{session_id}}", "security:revoke", "end a session", message=_ENDED)
async def end_session(call: Call, api: Api, session_id: SessionId) -> Listed[ListedSession]:
    """End one session of any user."""
    return await _revoke(call, api, [_select_session(session_id, await api.accounts.list_sessions())])


@routes.add(f"DELETE {ALL}", "security:revoke", "end the sessions of a user", message=_ENDED)
async def end_user_sessions(
    call: Call, api: Api, user: Annotated[str, formats.ANY, Meta(description="the name that the list shows")]
) -> Listed[ListedSession]:
    """End all sessions of one user, who may be a user of an identity provider.

    Raise API error 5001 for an unknown name, because the sessions of the intended user would go on.
    """
    await api.accounts.sessions.revoke_tickets(user)
    sessions, security = await api.accounts.list_sessions(user), api.accounts.store.current_security()
    if not (sessions or security.find_user(user) or (security.oidc and user in security.oidc.owners_by_name)):
        raise build_api_error(5001)
    return await _revoke(call, api, sessions)


async def _fetch_own_sessions(call: Call, api: Api) -> list[Session]:
    """Return the caller's sessions. A `run_as` login has none, because it is another person than its account."""
    return [] if call.caller.is_run_as else await api.accounts.list_sessions(call.caller.user.name)


async def _revoke(call: Call, api: Api, sessions: Sequence[Session]) -> Listed[ListedSession]:
    await _end_sessions(api, sessions)
    if sessions:
        description = f"ended sessions of {sessions[0].user}: {len(sessions)}"
        await api.cluster.record_change("API security changed", description, call.caller_name)
    return _build_list(call, sessions)


async def _end_sessions(api: Api, sessions: Sequence[Session]) -> None:
    """End the sessions. Raise API error 5112 if the other nodes do not know it yet."""
    endings = (api.accounts.sessions.end(session.id) for session in sessions)
    if not all(await run_concurrently(*endings, name="api.end_session")):
        raise build_api_error(5112)


def _require_session(call: Call) -> Session:
    if call.caller.session is None:
        raise build_api_error(5110, "this call has no session of the console", status=400)
    return call.caller.session


def _select_session(session_id: str, sessions: Sequence[Session]) -> Session:
    for session in sessions:
        if session.id == session_id:
            return session
    raise build_api_error(5110)


def _build_list(call: Call, sessions: Sequence[Session]) -> Listed[ListedSession]:
    return Listed.of([_describe_session(call, session) for session in sessions])


def _describe_session(call: Call, session: Session) -> ListedSession:
    return ListedSession(
        id=session.id,
        user=session.user,
        method=session.method,
        address=session.address,
        browser=describe_browser(session.user_agent),
        user_agent=session.user_agent,
        started_at=session.started_at,
        last_used_at=session.last_used_at,
        is_current=call.caller.session is not None and call.caller.session.id == session.id,
    )


_BROWSERS = {"Edg": "Edge", "OPR/": "Opera", "Firefox/": "Firefox", "Chrome/": "Chrome", "Safari/": "Safari"}
_SYSTEMS = {
    "Windows": "Windows",
    "Android": "Android",
    "like Mac OS": "iOS",
    "Mac OS": "macOS",
    "Linux": "Linux",
}


def describe_browser(user_agent: str) -> str:
    """Return a short name such as `Firefox, Linux`. The first match wins, because browsers imitate others."""
    names = (
        next((name for mark, name in table.items() if mark in user_agent), "")
        for table in (_BROWSERS, _SYSTEMS)
    )
    return ", ".join(filter(None, names)) or user_agent[:40]
