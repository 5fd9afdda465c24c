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
from zlib import crc32

from garrison.access.model import Security, decode_security, encode_security
from garrison.access.token import KeyPair
from garrison.coordination.table_id import TableCopy, decode_table_id, encode_table_id
from garrison.coordination.timeline import Mark
from garrison.core.errors import PeerError
from garrison.core.files import make_folder, write_atomic
from garrison.core.rpc import decode, encode

log = logging.getLogger(__name__)


class LocalSecurityFiles:
    """Reads and writes this node's on-disk copy of the API's users, roles and token keys.

    Raises `StoreError` if the disk fails.
    """

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._save_lock = threading.Lock()

    def save(self, security: Security | None, origin: TableCopy, token_keys: KeyPair | None) -> None:
        """Write the API's users and roles (`security`) and the token key pair to disk; either is skipped if it is None.

        `origin` records the key-value bucket and revision that `security` came from.
        """
        with self._save_lock:
            if security is not None:
                values = {
                    "revision": origin.position,
                    "table": encode_table_id(origin.table).decode(),
                    "marks": encode(origin.marks).decode(),
                    "document": encode_security(security).decode(),
                }
                values["checksum"] = crc32(json.dumps(values).encode())
                self._write_private_file("security.json", json.dumps(values).encode())
            if token_keys is not None:
                self._write_private_file("private_key.pem", token_keys.private_pem())
                self._write_private_file("public_key.pem", token_keys.public_pem())

    def load(self) -> tuple[Security, KeyPair, TableCopy] | None:
        """Return the saved users and roles, the token key pair, and the bucket revision that they came from.

        Returns None if a file is missing or damaged.
        """
        document, keys = self._folder / "security.json", self._folder / "private_key.pem"
        try:
            if not document.is_file() or not keys.is_file():
                return None
            values: Any = json.loads(document.read_bytes())
            # A changed mark would look like a fork. A file of release 0.4.0 has no checksum.
            if values.pop("checksum", None) not in (None, crc32(json.dumps(values).encode())):
                raise ValueError("its checksum is wrong")
            marks = decode(values.get("marks", "[]").encode(), tuple[Mark, ...])
            copy = TableCopy(decode_table_id(values["table"].encode()), int(values["revision"]), marks)
            return decode_security(values["document"].encode()), KeyPair(keys.read_bytes()), copy
        except (OSError, ValueError, LookupError, TypeError, AttributeError, PeerError) as error:
            log.warning(
                "The local copy of the API's security is unusable until the engine answers: %s", error
            )
            return None

    def save_initial_passwords(self, passwords: Mapping[str, str]) -> Path:
        """Write the initial password of each API user to `first-passwords.txt`, and return the file's path."""
        text = "".join(f"{name}: {password}\n" for name, password in passwords.items())
        return self._write_private_file("first-passwords.txt", text.encode())

    def delete_initial_passwords(self) -> None:
        """Delete the file with the initial passwords, because they are no longer valid."""
        (self._folder / "first-passwords.txt").unlink(missing_ok=True)

    def _write_private_file(self, name: str, content: bytes) -> Path:
        make_folder(self._folder, 0o700)
        write_atomic(self._folder / name, content, 0o600)
        return self._folder / name
