"""Stores the memory of the analysis on disk, in the files that stock managers use.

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

from garrison.analysis.memory import MAX_DIFFERENCE_BYTES, DifferenceKey, SeenLine
from garrison.analysis.memory_table import STORED
from garrison.analysis.state import State
from garrison.core.errors import StoreError
from garrison.core.files import write_atomic

FILE_MODE, FOLDER_MODE = 0o640, 0o750
HOST_FILE = ".host"
SENDER_MARK = b"#sender:"
"""A first-seen line always has blanks, so a stock manager reads such a line as one that never occurs."""
MAX_READ_BYTES = 4_096
"""A longer line of the file is read in parts. No first-seen line has more than 300 bytes."""
REWRITE_AFTER_BYTES = 32 << 20
"""The file of lines is written anew when it has doubled and grown by this much, so that cut lines leave it."""

_PLAIN = re.compile(rb"[A-Za-z0-9_][A-Za-z0-9._-]{0,127}")


class MemoryStore:
    """The files below the folder `queue` of one node."""

    def __init__(self, queue: Path) -> None:
        self._lines = queue / "fts/fts-queue"
        self._differences = queue / "diff"
        self._written_bytes = self._rewritten_bytes = 0

    def load(self, state: State, at: float) -> None:
        """Put the memory of former runs into `state`. `at` is the present time. Unreadable files count as missing."""
        state.first_seen.restore(self._read_lines(), at)
        state.differences.restore(self._read_differences(), at)

    def _read_lines(self) -> Iterator[SeenLine]:
        sender = STORED
        with suppress(OSError), self._lines.open("rb") as file:
            self._written_bytes = os.fstat(file.fileno()).st_size
            while text := file.readline(MAX_READ_BYTES):
                line = text.removesuffix(b"\n")
                if line.startswith(SENDER_MARK) and b" " not in line:
                    sender = unquote_to_bytes(line.removeprefix(SENDER_MARK))
                elif line:
                    yield sender, line

    def _read_differences(self) -> Iterator[tuple[DifferenceKey, bytes]]:
        for folder in _list_subfolders(self._differences):
            host = _host_of(folder)
            for place in _list_subfolders(folder):
                if host is None or not place.name.isascii() or not place.name.isdigit():
                    continue
                log = _read_file(place / "last-entry", MAX_DIFFERENCE_BYTES)
                if log is not None:
                    yield (host, int(place.name[:10])), log.removesuffix(b"\0")

    def save(self, lines: Sequence[SeenLine], differences: Mapping[DifferenceKey, bytes | None]) -> None:
        """Append `lines`, and write or remove each of `differences`. Raises `StoreError`."""
        try:
            if lines:
                self._append(_encode_lines(lines))
            for (host, rule_id), log in differences.items():
                self._write_difference(host, rule_id, log)
        except OSError as error:
            raise StoreError(str(error.filename or self._lines), error.strerror or str(error)) from error

    @property
    def is_overgrown(self) -> bool:
        """True if the file of lines may mostly hold cut lines; then call `rewrite`."""
        return self._written_bytes > 2 * self._rewritten_bytes + REWRITE_AFTER_BYTES

    def rewrite(self, lines: Sequence[SeenLine]) -> None:
        """Replace the file of lines. Raises `StoreError`."""
        content = _encode_lines(lines)
        write_atomic(self._lines, content, FILE_MODE)
        self._written_bytes = self._rewritten_bytes = len(content)

    def _append(self, content: bytes) -> None:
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

    def _write_difference(self, host: bytes, rule_id: int, log: bytes | None) -> None:
        folder = self._differences / _folder_name(host)
        place = folder / str(rule_id)
        if log is None:
            (place / "last-entry").unlink(missing_ok=True)
            _remove_empty(place)
            return
        place.mkdir(mode=FOLDER_MODE, parents=True, exist_ok=True)
        if folder.name.startswith("#") and not (folder / HOST_FILE).exists():
            write_atomic(folder / HOST_FILE, host, FILE_MODE, durable=False)
        write_atomic(place / "last-entry", log + b"\0", FILE_MODE, durable=False)


def _encode_lines(lines: Sequence[SeenLine]) -> bytes:
    parts, last_sender = [], None
    for sender, line in lines:
        if sender != last_sender:
            parts.append(SENDER_MARK + quote_from_bytes(sender).encode())
        parts.append(line)
        last_sender = sender
    return b"".join(part + b"\n" for part in parts)


def _remove_empty(place: Path) -> None:
    """Remove the folder of a rule, and that of its host, unless they hold other files."""
    with suppress(OSError):
        place.rmdir()
        if set(os.listdir(place.parent)) <= {HOST_FILE}:
            (place.parent / HOST_FILE).unlink(missing_ok=True)
            place.parent.rmdir()


def _folder_name(host: bytes) -> str:
    if _PLAIN.fullmatch(host):
        return host.decode("ascii")
    return "#" + hashlib.blake2b(host, digest_size=16).hexdigest()


def _host_of(folder: Path) -> bytes | None:
    """Return the host that a folder belongs to; None for a foreign folder."""
    if folder.name.startswith("#"):
        host = _read_file(folder / HOST_FILE, MAX_DIFFERENCE_BYTES)
        return host if host is not None and _folder_name(host) == folder.name else None
    name = os.fsencode(folder.name)
    return name if _PLAIN.fullmatch(name) else None


def _list_subfolders(folder: Path) -> list[Path]:
    """Return the subfolders in order."""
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
