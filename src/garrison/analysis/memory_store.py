"""Persists first-time-seen (FTS) lines and `check_diff` logs on disk, in the same files as a Wazuh manager.

    queue/fts/fts-queue                           one first-seen line per line; `#sender:NAME` owns those after it
    queue/diff/<host>/<rule id>/last-entry        the last log of a `check_diff` rule, with a final zero byte

Earlier events, rule counters and ignore times are not stored; they end with the process. `load` reads both at the
start. `save` adds the changes and may run in a thread. Host names come from logs, so only plain names become folder
names; others are replaced by a digest. Source: docs/protocol/rules.md 5.7, 5.8; docs/protocol/decoding.md 6.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote_from_bytes, unquote_to_bytes

from garrison.analysis.native import MAX_DIFFERENCE_BYTES
from garrison.analysis.state import STORED, DifferenceKey, SeenLine, State
from garrison.core.errors import StoreError
from garrison.core.files import write_atomic

FILE_MODE, FOLDER_MODE = 0o640, 0o750
HOST_FILE = ".host"
SENDER_MARK = b"#sender:"
"""The prefix of a marker line in the `fts-queue` file. The marker names the sender of the lines that follow it.

A marker has no blanks, unlike real first-seen lines, so a Wazuh manager that reads the file never matches it.
"""
MAX_READ_BYTES = 4_096
"""Maximum bytes read per line of `fts-queue`; longer lines are read in parts. No first-seen line exceeds 300 bytes."""
REWRITE_AFTER_BYTES = 32 << 20
"""The `fts-queue` file is rewritten without evicted lines once it exceeds twice its last rewritten size plus this many
bytes.
"""

_PLAIN = re.compile(rb"[A-Za-z0-9_][A-Za-z0-9._-]{0,127}")


class MemoryStore:
    """Reads and writes the first-seen and `check_diff` files in one node's `queue` folder."""

    def __init__(self, queue_folder: Path) -> None:
        self._lines = queue_folder / "fts/fts-queue"
        self._differences = queue_folder / "diff"
        self._written_bytes = self._rewritten_bytes = 0

    def load(self, state: State, timestamp: float) -> None:
        """Load the saved first-seen lines and `check_diff` logs into `state`.

        `timestamp` is the current time. Unreadable files count as missing.
        """
        for sender, line in self._read_first_seen_lines():
            state.memory.add_line(line, sender, timestamp)
        state.memory.track_changes()
        for (host, rule_id), log in self._read_check_diff_logs():
            state.memory.restore_log(host, rule_id, log, timestamp)

    def _read_first_seen_lines(self) -> Iterator[SeenLine]:
        sender = STORED
        with suppress(OSError), self._lines.open("rb") as file:
            self._written_bytes = os.fstat(file.fileno()).st_size
            while text := file.readline(MAX_READ_BYTES):
                line = text.removesuffix(b"\n")
                if line.startswith(SENDER_MARK) and b" " not in line:
                    sender = unquote_to_bytes(line.removeprefix(SENDER_MARK))
                elif line:
                    yield sender, line

    def _read_check_diff_logs(self) -> Iterator[tuple[DifferenceKey, bytes]]:
        for folder in _list_subfolders(self._differences):
            host = _host_name_of_check_diff_folder(folder)
            for rule_folder in _list_subfolders(folder):
                if host is None or not rule_folder.name.isascii() or not rule_folder.name.isdigit():
                    continue
                log = _read_file(rule_folder / "last-entry", MAX_DIFFERENCE_BYTES)
                if log is not None:
                    yield (host, int(rule_folder.name[:10])), log.removesuffix(b"\0")

    def save(
        self, first_seen_lines: Sequence[SeenLine], check_diff_logs: Mapping[DifferenceKey, bytes | None]
    ) -> None:
        """Append the new first-seen lines, and write or delete each changed `check_diff` log. Raises `StoreError`."""
        try:
            if first_seen_lines:
                self._append_to_fts_file(_encode_fts_lines(first_seen_lines))
            for (host, rule_id), log in check_diff_logs.items():
                self._write_or_delete_check_diff_log(host, rule_id, log)
        except OSError as error:
            raise StoreError(str(error.filename or self._lines), error.strerror or str(error)) from error

    @property
    def needs_fts_file_rewrite(self) -> bool:
        """True if `fts-queue` has grown so much that it may mostly hold evicted lines.

        The caller should then call `rewrite_fts_file`.
        """
        return self._written_bytes > 2 * self._rewritten_bytes + REWRITE_AFTER_BYTES

    def rewrite_fts_file(self, lines: Sequence[SeenLine]) -> None:
        """Atomically replace the `fts-queue` file with the given first-seen lines. Raises `StoreError`."""
        content = _encode_fts_lines(lines)
        write_atomic(self._lines, content, FILE_MODE)
        self._written_bytes = self._rewritten_bytes = len(content)

    def _append_to_fts_file(self, content: bytes) -> None:
        self._lines.parent.mkdir(mode=FOLDER_MODE, parents=True, exist_ok=True)
        flags = os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC
        descriptor = os.open(self._lines, flags, FILE_MODE)
        try:
            view = memoryview(content)
            while view:
                written = os.write(descriptor, view)
                self._written_bytes += written
                view = view[written:]
        finally:
            os.close(descriptor)

    def _write_or_delete_check_diff_log(self, host: bytes, rule_id: int, log: bytes | None) -> None:
        folder = self._differences / _check_diff_folder_name(host)
        rule_folder = folder / str(rule_id)
        if log is None:
            (rule_folder / "last-entry").unlink(missing_ok=True)
            _remove_empty_folders(rule_folder)
            return
        rule_folder.mkdir(mode=FOLDER_MODE, parents=True, exist_ok=True)
        if folder.name.startswith("#") and not (folder / HOST_FILE).exists():
            write_atomic(folder / HOST_FILE, host, FILE_MODE, durable=False)
        write_atomic(rule_folder / "last-entry", log + b"\0", FILE_MODE, durable=False)


def _encode_fts_lines(lines: Sequence[SeenLine]) -> bytes:
    parts, last_sender = [], None
    for sender, line in lines:
        if sender != last_sender:
            parts.append(SENDER_MARK + quote_from_bytes(sender).encode())
        parts.append(line)
        last_sender = sender
    return b"".join(part + b"\n" for part in parts)


def _remove_empty_folders(rule_folder: Path) -> None:
    """Remove the folder of a rule, and that of its host, unless they hold other files."""
    with suppress(OSError):
        rule_folder.rmdir()
        if set(os.listdir(rule_folder.parent)) <= {HOST_FILE}:
            (rule_folder.parent / HOST_FILE).unlink(missing_ok=True)
            rule_folder.parent.rmdir()


def _check_diff_folder_name(host: bytes) -> str:
    if _PLAIN.fullmatch(host):
        return host.decode("ascii")
    return "#" + hashlib.blake2b(host, digest_size=16).hexdigest()


def _host_name_of_check_diff_folder(folder: Path) -> bytes | None:
    """Return the host name that a `check_diff` folder stands for, or None if this store did not create the folder."""
    if folder.name.startswith("#"):
        host = _read_file(folder / HOST_FILE, MAX_DIFFERENCE_BYTES)
        return host if host is not None and _check_diff_folder_name(host) == folder.name else None
    name = os.fsencode(folder.name)
    return name if _PLAIN.fullmatch(name) else None


def _list_subfolders(folder: Path) -> list[Path]:
    """Return the subfolders sorted by name, without symbolic links; an empty list if `folder` is unreadable."""
    try:
        names = os.listdir(folder)
    except OSError:
        return []
    paths = (folder / name for name in sorted(names))
    return [path for path in paths if path.is_dir() and not path.is_symlink()]


def _read_file(path: Path, max_bytes: int) -> bytes | None:
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
        with os.fdopen(descriptor, "rb") as file:
            content = file.read(max_bytes + 1)
    except OSError:
        return None
    return content if len(content) <= max_bytes else None
