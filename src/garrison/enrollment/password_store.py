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
    """Return a new password of 128 random bits that needs no quoting in a shell."""
    return secrets.token_hex(16)


def is_generated_password(content: bytes) -> bool:
    """Return True if the file content looks like a password from `generate_password`: 32 hex digits and a newline."""
    return re.fullmatch(rb"[0-9a-f]{32}\n", content) is not None


class PasswordFile:
    """The enrollment password file, which is read again when it changes.

    If the file is missing and `can_create()` is True, a random password is generated. That is the case only on the
    master, once it has the cluster's shared files.
    """

    def __init__(self, path: Path, can_create: Callable[[], bool] = lambda: True) -> None:
        self._path = path
        self._can_create = can_create
        self._stamp: tuple[int, int, int] | None = None
        self._password: str | None = None

    def get_password(self) -> str | None:
        """Return the enrollment password, or None while the cluster has none.

        Raises `ConfigError` if the file's first line is empty.
        """
        try:
            status = self._path.stat()
        except FileNotFoundError:
            self._stamp = self._password = None
            if not self._can_create() or not self._create_password():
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

    def describe_missing_password(self) -> str:
        """Return a message for the operator if the enrollment password is missing, with the way to fix it.

        Return an empty string if a password exists.
        """
        try:
            if self.get_password() is not None:
                return ""
        except (ConfigError, OSError):
            return f"agents cannot enroll here, {self._path} has no password: write one into its first line"
        return "agents cannot enroll here, the cluster has no password: write one to etc/authd.pass on the master"

    def _create_password(self) -> bool:
        """Write a new random password to the file. Return False if the file cannot be written."""
        try:
            self._path.parent.mkdir(parents=True, exist_ok=True)
            write_atomic(self._path, f"{generate_password()}\n".encode(), 0o640)
        except (StoreError, OSError) as error:
            log.debug("No password was created: %s", error)
            return False
        log.info("Random password chosen for agent authentication. Read it in %s", self._path)
        return True
