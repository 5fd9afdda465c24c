"""Requests pages of the console as a browser does: over one TLS connection that stays open, with a session.

Assets are not requested, because browsers cache them.
"""

from __future__ import annotations

import asyncio
import http.client
import ssl
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from urllib.parse import urlencode

from garrison.bench.console_pages import PageAnswer
from garrison.bench.options import BenchmarkTarget
from garrison.core.connect import open_blocking_socket
from garrison.core.errors import Refused

TIMEOUT_S = 60.0
CERTIFICATE = "api/configuration/ssl/server.crt"
FIRST_PASSWORDS = "api/configuration/security/first-passwords.txt"
USER = "wazuh"


class ConsoleClient:
    """An HTTPS client for the web console, with a login session. All calls block, so run them in a thread."""

    def __init__(self, address: str, port: int, certificate: Path | None) -> None:
        """Prepare the HTTPS connection to the console.

        `certificate` is the path of the certificate to trust. If it is None, the system's certificate authorities are
        trusted.
        """
        context = ssl.create_default_context()
        if certificate is not None:
            context.check_hostname = False
            context.load_verify_locations(certificate)
        self._connection = http.client.HTTPSConnection(address, port, timeout=TIMEOUT_S, context=context)
        self._connection._create_connection = open_blocking_socket  # type: ignore[attr-defined]
        self._base_url = f"https://{address}:{port}"
        self._cookie = ""

    def log_in(self, user: str, password: str) -> None:
        """Log in to the console and store the session cookie.

        Raise `Refused` if the console rejects the login or does not respond.
        """
        form = urlencode({"user": user, "password": password})
        try:
            self._connection.request(
                "POST", "/login", form, {"Content-Type": "application/x-www-form-urlencoded"}
            )
            response = self._connection.getresponse()
            response.read()
        except (OSError, http.client.HTTPException) as error:
            raise Refused(f"the console at {self._base_url} does not answer: {error}") from error
        if response.status != 303:
            raise Refused(
                f"the console at {self._base_url} refuses the user {user}: status {response.status}"
            )
        self._cookie = response.headers["Set-Cookie"].partition(";")[0]

    def fetch_page(self, path: str) -> PageAnswer:
        """Request a console page, and return the response with its duration.

        Raise `Refused` if the console does not respond.
        """
        started_at = time.monotonic()
        try:
            self._connection.request("GET", path, headers={"Cookie": self._cookie, "Accept-Language": "en"})
            response = self._connection.getresponse()
            content = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise Refused(f"{self._base_url}{path} did not answer: {error}") from error
        duration_s = time.monotonic() - started_at
        return PageAnswer(response.status, content.decode("utf-8", "replace"), duration_s, len(content))

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()


def read_initial_password(home: Path) -> str:
    """Return the initial password of the `wazuh` user, read from the master's home directory.

    Raise `Refused` if the password is missing.
    """
    path = home / FIRST_PASSWORDS
    try:
        lines = path.read_text("utf-8").splitlines()
    except OSError as error:
        raise Refused(f"{path} cannot be read ({error.strerror}): give --login USER:PASSWORD") from error
    password = next((line.partition(": ")[2] for line in lines if line.startswith(f"{USER}: ")), "")
    if not password:
        raise Refused(f"{path} has no password of {USER}: give --login USER:PASSWORD")
    return password


AskPage = Callable[[str], Awaitable[PageAnswer]]
"""A function that fetches a console page by its path and query string."""


async def log_in(target: BenchmarkTarget, user_and_password: str | None) -> AskPage:
    """Log in to the manager's console; return a function that requests pages."""
    if target.console is None:
        raise Refused("pages: the manager has no console")
    if user_and_password is not None:
        user, _, password = user_and_password.partition(":")
    elif target.home is not None:
        user, password = USER, read_initial_password(target.home)
    else:
        raise Refused("pages: a login is needed: give --login USER:PASSWORD, or the manager's --home")
    certificate = target.home / CERTIFICATE if target.home is not None else None
    reader = ConsoleClient(*target.console, certificate)
    await asyncio.to_thread(reader.log_in, user, password)
    return lambda path: asyncio.to_thread(reader.fetch_page, path)
