"""Writes `etc/client.keys`, and keeps a copy of a file that another program wrote.

etc/client.keys                          the node's copy of the registry
etc/client.keys.kept-20261218T174512     a foreign file that was there before
"""

from __future__ import annotations

import logging
from datetime import datetime
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.core.files import write_atomic
from garrison.wire.client_keys import decode_key_file

log = logging.getLogger(__name__)

Signature = tuple[int, int, int]


class KeyFileStore:
    """Writes a node's `client.keys` file, and backs up a version that another program wrote."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._own_signature: Signature | None = None

    def mark_as_written_by_this_node(self) -> None:
        """Mark the current key file as written by this node, so that it is overwritten without a backup."""
        self._own_signature = self._read_stat_signature()

    def write(self, content: bytes, now: datetime) -> None:
        """Write the key file atomically, after backing up a file that another program wrote. Raises `StoreError`."""
        if self._read_stat_signature() != self._own_signature:
            copy = self.back_up(now, new_content=content)
            if copy is not None:
                log.warning(
                    "%s was not written by this node: a copy is kept as %s; garrison import-keys takes its agents over",
                    self._path,
                    copy,
                )
        write_atomic(self._path, content)
        self._own_signature = self._read_stat_signature()

    def back_up(self, now: datetime, new_content: bytes = b"") -> Path | None:
        """Back up the current key file, and return the path of the copy.

        Return None if the file has no agents or equals `new_content`.

        The same content is copied only once.
        """
        try:
            content = self._path.read_bytes()
        except FileNotFoundError:
            return None
        except OSError as error:
            raise StoreError(str(self._path), error.strerror or str(error)) from error
        if content == new_content or not decode_key_file(content.decode("utf-8", "replace")).entries:
            return None
        for path in sorted(self._path.parent.glob(f"{self._path.name}.kept-*")):
            if path.is_file() and path.read_bytes() == content:
                return path
        copy = self._path.with_name(f"{self._path.name}.kept-{now:%Y%m%dT%H%M%S}")
        write_atomic(copy, content)
        return copy

    def _read_stat_signature(self) -> Signature | None:
        try:
            status = self._path.stat()
        except OSError:
            return None
        return status.st_ino, status.st_size, status.st_mtime_ns
