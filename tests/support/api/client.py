"""Asks the API of real nodes, as a program of an operator would.

api = ApiClient("127.70.1.1", 55000, "wazuh", word)
api.get("/agents", select="id,name")        # the values; the status must be 200, or `expect`
"""

from __future__ import annotations

import time
from pathlib import Path
from typing import Any

import httpx2

from tests.support.wait import POLL_S

NOT_REACHED, NO_MASTER = 3018, 3023
ELECTED_WITHIN_S = 60.0


def first_password(home: Path, user: str = "wazuh") -> str:
    """The password of a first user, from the file on the node that made it; empty where there is none."""
    path = home / "api/configuration/security/first-passwords.txt"
    if not path.is_file():
        return ""
    words = dict(line.split(": ", 1) for line in path.read_text().splitlines())
    return words.get(user, "")


class ApiClient:
    """One user at one node."""

    def __init__(self, address: str, port: int, user: str, password: str) -> None:
        self.url = f"https://{address}:{port}"
        self.client = httpx2.Client(verify=False, timeout=90)
        done = self.client.post(f"{self.url}/security/user/authenticate", auth=(user, password))
        assert done.status_code == 200, done.text
        self.token = done.json()["data"]["token"]

    def ask(self, method: str, path: str, *, expect: int = 200, **more: Any) -> Any:
        """Return the decoded answer, or its text if it is not JSON. `more` is passed to `answer`."""
        done = self.answer(method, path, expect, **more)
        assert done.status_code == expect, (method, path, done.status_code, done.text[:2000])
        return _values(done)

    def answer(
        self,
        method: str,
        path: str,
        expect: int = 200,
        *,
        json: Any = None,
        content: bytes | None = None,
        kind: str = "application/octet-stream",
        if_match: str = "",
        **query: Any,
    ) -> httpx2.Response:
        """Return the response with any status.

        The call is repeated during an election, unless `expect` names the status of that refusal.
        """
        headers = {"Authorization": f"Bearer {self.token}"}
        if content is not None:
            headers["Content-Type"] = kind
        if if_match:
            headers["If-Match"] = f'"{if_match}"'
        # A machine that runs many tests is slow: no call of ours has the limit of ten seconds.
        waits = {} if path == "/" or path.endswith("/restart") else {"wait_for_complete": "true"}
        params = waits | {name: value for name, value in query.items() if value is not None}
        deadline = time.monotonic() + ELECTED_WITHIN_S
        while True:
            done = self.client.request(
                method, self.url + path, params=params, headers=headers, json=json, content=content
            )
            if done.status_code == expect or not _is_election(done) or time.monotonic() > deadline:
                return done
            time.sleep(POLL_S)

    def get(self, path: str, *, expect: int = 200, **query: Any) -> Any:
        """GET."""
        return self.ask("GET", path, expect=expect, **query)

    def find(self, path: str, **query: Any) -> Any:
        """As `get`; None while there is nothing."""
        done = self.answer("GET", path, **query)
        return _values(done) if done.status_code == 200 else None

    def put(self, path: str, *, expect: int = 200, **more: Any) -> Any:
        """PUT."""
        return self.ask("PUT", path, expect=expect, **more)

    def post(self, path: str, *, expect: int = 200, **more: Any) -> Any:
        """POST."""
        return self.ask("POST", path, expect=expect, **more)

    def delete(self, path: str, *, expect: int = 200, **query: Any) -> Any:
        """DELETE."""
        return self.ask("DELETE", path, expect=expect, **query)


def _values(done: httpx2.Response) -> Any:
    return done.json() if "json" in done.headers.get("content-type", "") else done.text


def _is_election(done: httpx2.Response) -> bool:
    if done.status_code < 400 or "json" not in done.headers.get("content-type", ""):
        return False
    return bool(done.json().get("error") == NO_MASTER)
