"""The enrollment password: the first line of `etc/authd.pass`, which all nodes of a cluster share.

The master creates a missing password, and the shared files bring it to the other nodes. The log names the file and never
contains the password.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Callable
from pathlib import Path

from garrison.core.errors import ConfigError, Diagnostic, StoreError
from garrison.core.files import write_atomic
from garrison.core.log import ProgramAdapter

log = ProgramAdapter(__name__, "wazuh-authd")


def generate_password() -> str:
    """A new password of 128 random bits that needs no quotes in a shell."""
    return secrets.token_hex(16)


def is_made_password(content: bytes) -> bool:
    """True for a file that has the form of one with a password of `generate_password`."""
    return re.fullmatch(rb"[0-9a-f]{32}\n", content) is not None


class PasswordFile:
    """Reads the file again when it changes. `may_make` is True on the master once it has the cluster's files."""

    def __init__(self, path: Path, may_make: Callable[[], bool] = lambda: True) -> None:
        self._path = path
        self._may_make = may_make
        self._stamp: tuple[int, int, int] | None = None
        self._password: str | None = None

    def current(self) -> str | None:
        """The password; None while the cluster has none. `ConfigError` for a file without a password."""
        try:
            status = self._path.stat()
        except FileNotFoundError:
            self._stamp = self._password = None
            if not self._may_make() or not self._create_password():
                return None
            status = self._path.stat()
        stamp = (status.st_mtime_ns, status.st_ino, status.st_size)
        if stamp != self._stamp:
            text = self._path.read_text("utf-8", "replace").split("\n", 1)[0].rstrip("\r")
            if not text:
                message, expected = "no password", "a password in the first line"
                raise ConfigError(
                    [Diagnostic(path=str(self._path), line=1, found=message, expected=expected)]
                )
            self._password, self._stamp = text, stamp
        return self._password

    def fault(self) -> str:
        """The problem that keeps agents from enrolling, and its remedy; empty when there is a password."""
        try:
            if self.current() is not None:
                return ""
        except (ConfigError, OSError):
            return f"agents cannot enroll here, {self._path} has no password: write one into its first line"
        return "agents cannot enroll here, the cluster has no password: write one to etc/authd.pass on the master"

    def _create_password(self) -> bool:
        """Writes a new password. False when the file cannot be written."""
        try:
            self._path.parent.mkdir(parents=True, exist_ok=True)
            write_atomic(self._path, f"{generate_password()}\n".encode(), 0o640)
        except (StoreError, OSError) as error:
            log.debug("No password was created: %s", error)
            return False
        log.info("Random password chosen for agent authentication. Read it in %s", self._path)
        return True
