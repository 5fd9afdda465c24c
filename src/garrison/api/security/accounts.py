"""Checks passwords and tokens of callers. A bounded pool of threads checks the passwords.

Source: docs/protocol/http-api.md 1.3; security classes T5, T10.
"""

from __future__ import annotations

import asyncio
import logging
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from garrison.access import context, passwords
from garrison.access.model import User
from garrison.access.rights import Rights
from garrison.access.store import SecurityStore
from garrison.access.token import TokenClaims
from garrison.api.http.errors import ApiError, failure
from garrison.api.http.settings import ApiSettings
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import PeerError
from garrison.core.limits.rate import WindowLimit
from garrison.core.log import printable

log = logging.getLogger(__name__)

MAX_WAITING = 200
"""Log-ins that wait for a thread."""


MAX_PASSWORD_CHARS = 1024


HASHING_NICENESS = 5
"""The priority of password checks, so that many log-ins do not delay agents."""

RENEWED_FOR_S = 12 * 3600
"""Time after the password during which tokens are renewed."""


def create_hashing_pool(threads: int) -> ThreadPoolExecutor:
    """Threads for passwords alone, because each takes a core for 50 ms. One core stays free for the event loop."""
    maximum = max(1, (os.cpu_count() or 1) - 1)
    return ThreadPoolExecutor(
        min(threads, maximum), thread_name_prefix="password", initializer=_lower_priority
    )


def _lower_priority() -> None:
    """Lower the priority of this thread. On Linux every thread has its own."""
    if sys.platform == "linux":
        os.setpriority(os.PRIO_PROCESS, threading.get_native_id(), HASHING_NICENESS)


@dataclass(frozen=True, slots=True)
class Caller:
    """The authenticated caller and its rights. `claims` are those of the token; None without a token."""

    user: User
    roles: tuple[int, ...]
    rights: Rights
    is_run_as: bool = False
    claims: TokenClaims | None = None
    is_local: bool = False
    """True for an account of the host that calls through the control socket."""


class Accounts:
    """Authenticates the API's users on one node."""

    def __init__(self, store: SecurityStore, settings: ApiSettings, clock: Clock, entropy: Entropy) -> None:
        self.store = store
        self._clock = clock
        self._entropy = entropy
        self._attempts = WindowLimit(
            settings.get("access.max_login_attempts"), settings.get("access.block_time")
        )
        self._hashing = create_hashing_pool(settings.get("authentication_pool_size"))
        self._waiting = 0
        self.failed_logins = 0

    async def hashed(self, password: str) -> str:
        """The hash of a new password, ready to be stored."""
        salt, loop = self._entropy.bytes(16), asyncio.get_running_loop()
        return await loop.run_in_executor(self._hashing, passwords.hash_password, password, salt)

    async def log_in(
        self, name: str, password: str, address: str, given: dict[str, Any] | None = None
    ) -> str:
        """Return a new token. Errors 401, 6000 (too many failures from the address), 6004 (no context allowed for the
        user)."""
        user = await self._authenticate_user(name, password, address)
        security, now = self.store.security(), self._clock.now()
        if given is not None and not user.allow_run_as:
            raise failure(6004)
        roles = user.roles if given is None else security.roles_of_context(user, given)
        claims = TokenClaims(
            user=user.name,
            is_run_as=given is not None,
            roles=roles,
            mode=security.mode,
            stamp=security.stamp(user, roles),
            since=int(now.timestamp()),
            context_digest=context.digest_of(given) if given is not None else "",
        )
        return self.store.keys().sign(claims, now, security.token_s)

    def renewed(self, caller: Caller) -> str:
        """A new token for the same caller. It ends at the latest RENEWED_FOR_S after the log-in."""
        now = self._clock.now()
        if caller.claims is None:
            raise unauthorized_error("Only a token can be renewed: log in", "Bearer")
        left_s = caller.claims.since + RENEWED_FOR_S - int(now.timestamp())
        if left_s <= 0:
            raise unauthorized_error("The password was given too long ago: log in again", "Bearer")
        return self.store.keys().sign(caller.claims, now, min(self.store.security().token_s, left_s))

    async def _authenticate_user(self, name: str, password: str, address: str) -> User:
        blocked_s = self._attempts.take(address, self._clock.monotonic())
        if blocked_s:
            raise failure(6000, Retry_After=str(int(blocked_s) + 1))
        user = await self._verify_password(name, password)
        if user is None:
            self.failed_logins += 1
            log.warning(
                "Log-in to the API refused: user '%s' from %s", printable(name, 64), printable(address, 60)
            )
            raise unauthorized_error("Invalid credentials", "Basic")
        self._attempts.give_back(address)
        return user

    async def authenticate_caller(self, name: str, password: str, address: str) -> Caller:
        """The caller with this name and password; errors as of `log_in`."""
        user = await self._authenticate_user(name, password, address)
        return Caller(user, user.roles, self.store.security().rights(user.roles))

    async def _verify_password(self, name: str, password: str) -> User | None:
        if self._waiting >= MAX_WAITING:
            raise failure(6001, "too many log-ins are under way", Retry_After="5")
        if len(password) > MAX_PASSWORD_CHARS:
            return None
        user = self.store.admitted_user(name)
        stored_hash = user.password if user is not None else passwords.UNKNOWN_USER_HASH
        self._waiting += 1
        try:
            checking = asyncio.get_running_loop().run_in_executor(
                self._hashing, passwords.matches, password, stored_hash
            )
            is_right = await checking
        finally:
            self._waiting -= 1
        # The password may have changed during the check, so compare with the present user.
        now = self.store.admitted_user(name)
        return now if is_right and now is not None and now.password == stored_hash else None

    async def caller(self, token: str) -> Caller:
        """The caller of the token; error 401 with the reason.

        When the token does not match this node's data, the engine is read once more.
        """
        try:
            claims = self.store.keys().read(token, self._clock.now())
        except PeerError as error:
            raise unauthorized_error(error.reason, "Bearer") from error
        caller = self._resolve_caller(claims)
        if caller is None and await self.store.refresh():
            caller = self._resolve_caller(claims)
        if caller is None:
            raise unauthorized_error("The token is no longer valid: log in again", "Bearer")
        return caller

    def _resolve_caller(self, claims: TokenClaims) -> Caller | None:
        security = self.store.security()
        user = self.store.admitted_user(claims.user)
        if user is None or (claims.is_run_as and not user.allow_run_as):
            return None
        roles = claims.roles if claims.is_run_as else user.roles
        if roles != claims.roles or claims.stamp != security.stamp(user, roles):
            return None
        return Caller(user, roles, security.rights(roles), claims.is_run_as, claims)


def unauthorized_error(detail: str, scheme: str) -> ApiError:
    """Error 401; `scheme` is the authentication method to use."""
    return ApiError(401, detail, headers={"WWW-Authenticate": f'{scheme} realm="Garrison"'})
