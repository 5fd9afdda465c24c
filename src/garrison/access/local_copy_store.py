"""The local copy of the API's security data, in files that only their owner can read (mode 0600).

security.json          {"revision": n, "table": "...", "document": "..."}; `table` as in `coordination.table_id`
private_key.pem        the key of the tokens; public_key.pem is for other programs
first-passwords.txt    the passwords of a new cluster's first users
"""

from __future__ import annotations

import json
import logging
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from garrison.access.model import Security, decode_security, encode_security
from garrison.access.token import KeyPair
from garrison.coordination.table_id import TableCopy, decode_table_id, encode_table_id
from garrison.core.errors import PeerError
from garrison.core.files import make_folder, write_atomic

log = logging.getLogger(__name__)


class SecurityCopy:
    """Reads and writes the files in `folder`. `StoreError` when the disk fails."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._saving = threading.Lock()

    def save(self, security: Security | None, copy: TableCopy, keys: KeyPair | None) -> None:
        """Write the known parts."""
        with self._saving:
            if security is not None:
                values = {
                    "revision": copy.position,
                    "table": encode_table_id(copy.table).decode(),
                    "document": encode_security(security).decode(),
                }
                self._write("security.json", json.dumps(values).encode())
            if keys is not None:
                self._write("private_key.pem", keys.private_pem())
                self._write("public_key.pem", keys.public_pem())

    def load(self) -> tuple[Security, KeyPair, TableCopy] | None:
        """The saved data and its origin, whose table has no id in a file of 0.3.0; None when it is missing or damaged."""
        document, keys = self._folder / "security.json", self._folder / "private_key.pem"
        try:
            if not document.is_file() or not keys.is_file():
                return None
            values: Any = json.loads(document.read_bytes())
            copy = TableCopy(decode_table_id(values.get("table", "{}").encode()), int(values["revision"]))
            return decode_security(values["document"].encode()), KeyPair(keys.read_bytes()), copy
        except (OSError, ValueError, LookupError, TypeError, AttributeError, PeerError) as error:
            log.warning(
                "The local copy of the API's security is unusable until the engine answers: %s", error
            )
            return None

    def save_first_passwords(self, passwords: Mapping[str, str]) -> Path:
        """Write the passwords by user, and return the path."""
        text = "".join(f"{name}: {password}\n" for name, password in passwords.items())
        return self._write("first-passwords.txt", text.encode())

    def drop_first_passwords(self) -> None:
        """Delete the first passwords, because they are no longer valid."""
        (self._folder / "first-passwords.txt").unlink(missing_ok=True)

    def _write(self, name: str, content: bytes) -> Path:
        make_folder(self._folder, 0o700)
        write_atomic(self._folder / name, content, 0o600)
        return self._folder / name
