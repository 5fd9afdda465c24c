"""The disks of a simulated world. They are real folders; a write fails while the disk of the running node is faulty."""

from __future__ import annotations

import errno
import io
import os
import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.simulation.loop import OWNER

_WRITE_FLAGS = os.O_WRONLY | os.O_RDWR


class Disks:
    """`errors` has ENOSPC or EROFS by host. A full disk still renames and deletes."""

    def __init__(self) -> None:
        self.errors: dict[str, int] = {}

    def list_patches(self) -> dict[str, Any]:
        """Return the replacements of the system's functions, for `world.patched`."""
        full = (errno.ENOSPC, errno.EROFS)
        return {
            "os:open": self._guard(os.open, full, lambda path, flags, *_: bool(flags & _WRITE_FLAGS)),
            "io:open": self._guard(io.open, full, lambda path, mode="r", *_: mode.strip("bt") != "r"),
            "os:mkdir": self._guard(os.mkdir, full, lambda path, *_: not Path(path).exists()),
            **{
                f"os:{name}": self._guard(getattr(os, name), (errno.EROFS,), lambda *_: True)
                for name in ("replace", "rename", "unlink", "rmdir", "truncate")
            },
        }

    def _guard(
        self, function: Callable[..., Any], numbers: tuple[int, ...], is_write: Callable[..., bool]
    ) -> Callable[..., Any]:
        def guarded(*given: Any, **named: Any) -> Any:
            if self.errors and (owner := OWNER.get(None)) is not None:
                if (number := self.errors.get(owner.name, 0)) in numbers and is_write(*given):
                    raise OSError(number, os.strerror(number), str(given[0]))
            return function(*given, **named)

        return guarded


def copy_folder(root: Path) -> dict[Path, bytes | None]:
    """Return the content of each file, and None for each folder."""
    return {path: path.read_bytes() if path.is_file() else None for path in sorted(root.rglob("*"))}


def restore_folder(root: Path, copy: dict[Path, bytes | None]) -> None:
    """Make the folder equal to the result of `copy_folder`."""
    for path in sorted(root.rglob("*"), reverse=True):
        path.rmdir() if path.is_dir() else path.unlink()
    for path, content in copy.items():
        path.mkdir() if content is None else path.write_bytes(content)


DAMAGES: dict[str, Callable[[bytes, int], bytes]] = {
    "empty": lambda text, place: b"",
    "cut": lambda text, place: text[:place],
    "cut at a line end": lambda text, place: text[: text.rfind(b"\n", 0, place) + 1],
    "partly zeroed": lambda text, place: (
        text[:place] + bytes(len(text[place : place + 8])) + text[place + 8 :]
    ),
    "given another id": lambda text, place: (
        text[:place] + re.sub(rb"[0-9a-f]{16,}", lambda match: match[0][::-1], text[place:], count=1)
    ),
}
"""Each returns the damaged form of a text, for a random place in it."""
