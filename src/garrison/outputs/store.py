"""The files of one output. Blocking; runs in a thread. All methods raise `StoreError`.

queue/outputs/NAME/cursor.json         the place before the first alert that is not delivered
queue/outputs/NAME/checkpoint.json     a slightly older cursor, which is synced to the disk
logs/outputs/NAME.dead.json            dead letters: {"timestamp":…,"id":…,"reason":…,"alert":{…}}
logs/outputs/NAME.resend/SERIAL-OFFSET  dead letters that are sent again, from this offset on
"""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import date, datetime
from pathlib import Path
from typing import Any

import msgspec

from garrison.alerts.store import FOLDER_MODE, SystemDisk
from garrison.core.errors import StoreError
from garrison.core.files import make_folder, write_atomic
from garrison.outputs.alert_reader import FollowedFiles
from garrison.outputs.backlog import MAX_BATCH_BYTES
from garrison.outputs.cursor import OutputCursor
from garrison.outputs.destination import OutputContext

log = logging.getLogger(__name__)

MAX_DEAD_BYTES = 64 << 20
"""A larger file of dead letters replaces the one before it, whose deletion is an error in the log."""


class DeadLetter(msgspec.Struct, frozen=True):
    """An alert that the destination refused for good. `alert` is a text for a damaged line."""

    timestamp: datetime
    id: str
    reason: str
    alert: dict[str, Any] | str


class OutputStore:
    """The cursor and the dead letters of one output, and the alert files that it reads."""

    def __init__(self, context: OutputContext) -> None:
        self._context = context
        self._path = context.folder / "cursor.json"
        self._checkpoint = context.folder / "checkpoint.json"
        self.dead_letters = context.home.dead_letters / f"{context.config.name}.dead.json"
        self._resend = context.home.dead_letters / f"{context.config.name}.resend"
        self.files = FollowedFiles(context.home.logs)

    def load(self) -> OutputCursor:
        """Return the saved cursor, else the checkpoint; for a new output, the place that `<start_at>` names.

        If both are damaged, the operator must choose, because any guess may skip a backlog or repeat months.
        """
        if cursor := _read_cursor(self._path):
            return cursor
        if cursor := _read_cursor(self._checkpoint):
            log.error("%s is damaged; the output repeats the alerts since its checkpoint", self._path)
            return cursor
        if self._path.exists() or self._checkpoint.exists():
            remedy = "the cursor is damaged; delete this folder, and the output begins at its <start_at>"
            raise StoreError(str(self._path.parent), remedy)
        today = self._context.clock.now().astimezone().date()
        return OutputCursor(date.min) if self._context.config.sends_past else self.files.end(today)

    def note_query_language(self) -> bool:
        """Record that the output runs with the present query language; return True if 0.3.0 ran it last."""
        mark = self._path.with_name("query-language")
        if mark.exists():
            return False
        make_folder(mark.parent, FOLDER_MODE)
        write_atomic(mark, b"2\n")
        return self._path.exists() or self._checkpoint.exists()

    def saved_cursor(self) -> OutputCursor | None:
        """Return the cursor with which the output would start; None if it has none that can be read."""
        return _read_cursor(self._path) or _read_cursor(self._checkpoint)

    def save(self, cursor: OutputCursor, *, is_checkpoint: bool) -> None:
        """Replace the cursor. Only a checkpoint is certain to outlive a power failure."""
        make_folder(self._path.parent, FOLDER_MODE)
        if is_checkpoint:
            write_atomic(self._checkpoint, msgspec.json.encode(cursor))
        write_atomic(self._path, msgspec.json.encode(cursor), durable=False)

    def add_dead_letters(self, letters: Sequence[DeadLetter]) -> None:
        """Append the letters, and sync them to the disk."""
        path = self.dead_letters
        make_folder(path.parent, FOLDER_MODE)
        with _translate_os_errors(path):
            if path.exists() and path.stat().st_size > MAX_DEAD_BYTES:
                if Path(f"{path}.1").exists():
                    log.error("The dead letters in %s.1 are deleted, because newer ones need the room", path)
                path.replace(f"{path}.1")
            with os.fdopen(SystemDisk().open(path), "ab") as file:
                if file.tell() and os.pread(file.fileno(), 1, file.tell() - 1) != b"\n":
                    file.write(b"\n")  # a full disk cut the last letter
                file.write(msgspec.json.Encoder().encode_lines(letters))
                file.flush()
                os.fdatasync(file.fileno())

    def queue_dead_letters(self) -> int:
        """Queue all dead letters for another try, and return their number."""
        count = 0
        with _translate_os_errors(self._resend):
            for path in filter(Path.exists, (Path(f"{self.dead_letters}.1"), self.dead_letters)):
                make_folder(self._resend, FOLDER_MODE)
                with path.open("rb") as file:
                    count += sum(1 for _ in file)
                serial, _ = max(self._list_queue_files(), default=(0, 0))
                path.rename(self._resend / f"{serial + 1}-0")
        return count

    def queued_dead_letters(self, count: int) -> list[bytes]:
        """Return the lines of the next queued letters, at most `count`; none when all are sent."""
        with _translate_os_errors(self._resend):
            for serial, offset in self._list_queue_files():
                with (path := self._resend / f"{serial}-{offset}").open("rb") as file:
                    file.seek(offset)
                    lines: list[bytes] = []
                    while (
                        len(lines) < count
                        and file.tell() - offset < MAX_BATCH_BYTES
                        and (line := file.readline())
                    ):
                        lines.append(line)
                if lines:
                    return lines
                path.unlink()
        return []

    def dequeue_dead_letters(self, lines: Sequence[bytes]) -> None:
        """Remove the first lines of `queued_dead_letters` from the queue."""
        with _translate_os_errors(self._resend):
            for serial, offset in self._list_queue_files()[:1]:
                end = offset + sum(map(len, lines))
                (self._resend / f"{serial}-{offset}").rename(self._resend / f"{serial}-{end}")

    def _list_queue_files(self) -> list[tuple[int, int]]:
        names = (path.name.partition("-") for path in self._resend.glob("*"))
        return sorted(
            (int(serial), int(offset))
            for serial, _, offset in names
            if serial.isdecimal() and offset.isdecimal()
        )


@contextmanager
def _translate_os_errors(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise StoreError(str(path), error.strerror or str(error)) from error


def _read_cursor(path: Path) -> OutputCursor | None:
    """Return None for a file that is missing or damaged."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=OutputCursor)
    except (FileNotFoundError, ValueError):
        return None
    except OSError as error:
        raise StoreError(str(path), error.strerror or str(error)) from error
