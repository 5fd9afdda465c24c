"""The files that the agent owns: key, counters, shared files, positions, state.

Source: docs/protocol/agent-channel.md 1, 2.7, 3.6, 4.4, 6.5.
"""

from __future__ import annotations

import hashlib
import json
import os
import stat
from pathlib import Path

from garrison.agent.bundle import BUNDLE_FILE_NAME, Unpacked, find_obsolete_files
from garrison.agent.sources.journald import is_valid_cursor
from garrison.agent.sources.tail import FilePattern, Position, decode_positions, encode_positions
from garrison.core.decoding import load_json
from garrison.core.errors import StoreError
from garrison.core.files import write_atomic
from garrison.wire.client_keys import KeyEntry, decode_key_file, encode_key_file
from garrison.wire.counters import START, Counters, decode_counters, encode_counters

MAX_TEXT_BYTES = 4 * 1024 * 1024
"""Maximum number of bytes that `read_text` reads from a file."""


class AgentStore:
    """Reads and writes the agent's own files below its home folder: key, shared files, read positions and state."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.client_keys = home / "etc/client.keys"
        self.shared = home / "etc/shared"
        self.state = home / "var/run/wazuh-agentd.state"
        self.positions = home / "queue/logcollector/positions.json"
        self.patterns = home / "queue/logcollector/patterns.json"
        self.journal_cursor = home / "queue/logcollector/journal-cursor"
        self.spool = home / "queue/event-spool.db"
        self.counters = home / "queue/rids/sender_counter"

    def make_folders(self) -> None:
        """Create the folders that the agent writes to."""
        for path in (self.client_keys, self.state, self.positions, self.counters):
            path.parent.mkdir(parents=True, exist_ok=True)
        for folder in (self.shared, self.home / "logs", self.home / "queue/sockets"):
            folder.mkdir(parents=True, exist_ok=True)

    # Identity

    def read_key(self) -> KeyEntry | None:
        """Return the agent's key, which is the first entry of client.keys, or None if there is none."""
        text = read_text(self.client_keys)
        if text is None:
            return None
        entries = decode_key_file(text, str(self.client_keys)).entries
        return entries[0] if entries else None

    def write_key(self, entry: KeyEntry) -> None:
        """Write `entry` as the only key in client.keys. The file is readable by its owner and group."""
        write_atomic(self.client_keys, encode_key_file([entry]).encode(), 0o640)

    # Shared files

    def shared_config_checksums(self) -> tuple[str | None, str | None]:
        """Return the MD5 checksums of the shared files `agent.conf` and `merged.mg`. A missing file gives None."""
        return _file_md5(self.shared / "agent.conf"), _file_md5(self.shared / BUNDLE_FILE_NAME)

    def write_shared_file(self, name: str, content: bytes) -> None:
        """Write `content` to etc/shared/`name`. The name must already be validated and contain no folder."""
        self._prepare_shared_path(name)
        write_atomic(self.shared / name, content, 0o640)

    def remove_shared_file(self, name: str) -> None:
        """Remove etc/shared/`name`, if it is there."""
        path = self.shared / name
        if path.is_symlink() or path.is_file():
            path.unlink()

    def apply_bundle(self, content: bytes, bundle: Unpacked) -> None:
        """Replace the files in `etc/shared` with the unpacked `bundle`, and store the raw `content` as `merged.mg`.

        `merged.mg` is written last. If unpacking is interrupted, the manager sees that its checksum is missing and
        sends the bundle again.
        """
        self.remove_shared_file(BUNDLE_FILE_NAME)
        for path, data in bundle.files.items():
            self._prepare_shared_path(path)
            write_atomic(self.shared / path, data, 0o640, durable=False)
        for path in find_obsolete_files(self._list_shared_files(), bundle):
            (self.shared / path).unlink()
        self._drop_empty_folders()
        write_atomic(self.shared / BUNDLE_FILE_NAME, content, 0o640)

    def _prepare_shared_path(self, relative_path: str) -> None:
        """Prepare a path in etc/shared for writing: create its parent folders, and remove any link, file or folder that
        is in the way.
        """
        folder = self.shared
        for part in relative_path.split("/")[:-1]:
            folder = folder / part
            if folder.is_symlink() or (folder.exists() and not folder.is_dir()):
                folder.unlink()
            folder.mkdir(exist_ok=True)
        path = self.shared / relative_path
        if path.is_dir() and not path.is_symlink():
            _remove_tree(path)

    def _list_shared_files(self) -> list[str]:
        present = []
        for folder, _, names in os.walk(self.shared):
            present += [str((Path(folder) / name).relative_to(self.shared)) for name in names]
        for folder, names, _ in os.walk(self.shared):
            links = [Path(folder) / name for name in names if (Path(folder) / name).is_symlink()]
            present += [str(link.relative_to(self.shared)) for link in links]
        return present

    def _drop_empty_folders(self) -> None:
        for folder, _, _ in os.walk(self.shared, topdown=False):
            path = Path(folder)
            if path != self.shared and not any(path.iterdir()):
                path.rmdir()

    # Positions and state

    def load_log_read_positions(self) -> list[Position]:
        """Return the saved read positions in log files. Raises `StoreError` for a damaged file."""
        try:
            text = self.positions.read_bytes()
        except FileNotFoundError:
            return []
        except OSError as error:
            raise StoreError(str(self.positions), error.strerror or str(error)) from error
        try:
            return decode_positions(text)
        except ValueError as error:
            raise StoreError(str(self.positions), f"the file is damaged: {error}") from error

    def save_log_read_positions(self, positions: list[Position]) -> None:
        """Save the read positions in log files durably, so that they survive a crash or power loss."""
        write_atomic(self.positions, encode_positions(positions), 0o640)

    def load_file_patterns(self) -> list[FilePattern] | None:
        """Return the log file patterns that the previous run followed, or None if none were saved.

        Raises `StoreError`.
        """
        if (text := read_text(self.patterns)) is None:
            return None
        try:
            return [FilePattern(location, exclude) for location, exclude in load_json(text)]
        except (ValueError, TypeError) as error:
            raise StoreError(str(self.patterns), f"the file is damaged: {error}") from error

    def save_file_patterns(self, patterns: list[FilePattern]) -> None:
        """Save the followed log file patterns durably, so that they survive a crash or power loss."""
        write_atomic(self.patterns, json.dumps(patterns).encode(), 0o640)

    def load_journal_cursor(self) -> str:
        """Return the cursor of the last systemd journal entry that was sent, or an empty string if unknown.

        Raises `StoreError`.
        """
        text = (read_text(self.journal_cursor) or "").strip()
        return text if is_valid_cursor(text) else ""

    def save_journal_cursor(self, cursor: str) -> None:
        """Save the systemd journal cursor durably. An empty cursor deletes the file."""
        if cursor:
            write_atomic(self.journal_cursor, f"{cursor}\n".encode(), 0o640)
        else:
            self.journal_cursor.unlink(missing_ok=True)

    def write_state_file(self, text: bytes) -> None:
        """Atomically replace the content of var/run/wazuh-agentd.state."""
        write_atomic(self.state, text, 0o640, durable=False)

    def remove_state_file(self) -> None:
        """Delete the agent's state file; its absence shows operators that the agent exited cleanly."""
        self.state.unlink(missing_ok=True)


class CounterFile:
    """Persists the agent's message counters for every sent message, so that no counter pair is ever reused."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._descriptor: int | None = None
        self._inode = 0
        self._counters = START
        self.failure = ""

    def next_counters(self) -> Counters:
        """Increment and save the message counters, and return the new pair.

        If saving fails, `failure` holds the reason.
        """
        try:
            descriptor = self._open()
            self._counters = self._counters.next()
            os.pwrite(descriptor, encode_counters(self._counters).encode(), 0)
            self.failure = ""
        except OSError as error:
            self._counters = self._counters.next()
            self.failure = f"{self._path}: {error.strerror}: the message counters cannot be saved"
        return self._counters

    def close(self) -> None:
        """Close the file that stores the agent's message counters."""
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None

    def _open(self) -> int:
        if self._descriptor is not None and self._path_still_names_open_file():
            return self._descriptor
        self.close()
        descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o640)
        self._descriptor, self._inode = descriptor, os.fstat(descriptor).st_ino
        self._counters = decode_counters(os.pread(descriptor, 64, 0).decode("latin-1"))
        return descriptor

    def _path_still_names_open_file(self) -> bool:
        try:
            return os.stat(self._path).st_ino == self._inode
        except FileNotFoundError:
            return False


def read_text(path: Path) -> str | None:
    """Return the text of a small file, or None if it does not exist. Raises `StoreError`."""
    try:
        with path.open("rb") as file:
            if not stat.S_ISREG(os.fstat(file.fileno()).st_mode):
                return None
            return file.read(MAX_TEXT_BYTES).decode("utf-8", "surrogateescape")
    except (FileNotFoundError, NotADirectoryError):
        return None
    except OSError as error:
        raise StoreError(str(path), error.strerror or str(error)) from error


def _file_md5(path: Path) -> str | None:
    try:
        return hashlib.md5(path.read_bytes(), usedforsecurity=False).hexdigest()
    except OSError:
        return None


def _remove_tree(folder: Path) -> None:
    for entry in list(folder.iterdir()):
        if entry.is_dir() and not entry.is_symlink():
            _remove_tree(entry)
        else:
            entry.unlink()
    folder.rmdir()
