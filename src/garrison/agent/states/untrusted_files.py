"""Reads files that other users of the host may control. A pipe or a device in place of a file cannot block the agent."""

from __future__ import annotations

import errno
import os
import stat
from pathlib import Path
from typing import BinaryIO

MAX_FILE_BYTES = 4 << 20
"""Default size limit for reading a file that another user of the host may control."""


def open_regular_file(path: Path | str) -> BinaryIO:
    """Open a regular file for binary reading.

    Raises `OSError` on failure, and for a pipe, a device or any other special file.
    """
    if stat.S_ISREG(os.stat(path).st_mode):  # some devices act when they are opened
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY)
        if stat.S_ISREG(os.fstat(descriptor).st_mode):
            return os.fdopen(descriptor, "rb")
        os.close(descriptor)
    raise OSError(errno.EINVAL, "Not a regular file", str(path))


def read_regular_file(path: Path | str, max_bytes: int = MAX_FILE_BYTES) -> bytes:
    """Return the content of a regular file. Raises `OSError` on failure, and if the file is larger than `max_bytes`."""
    content = bytearray()
    with open_regular_file(path) as file:
        while part := file.read(1 << 16):  # files below /proc/sys refuse large reads
            content += part
            if len(content) > max_bytes:
                raise OSError(errno.EFBIG, f"Larger than {max_bytes} bytes", str(path))
    return bytes(content)


def read_required_text(path: Path | str, max_bytes: int = MAX_FILE_BYTES) -> str:
    """Return the text of a regular file, with escapes for bytes that are not UTF-8. Raises `OSError`."""
    return read_regular_file(path, max_bytes).decode("utf-8", "backslashreplace")


def read_optional_text(path: Path | str) -> str:
    """Return a file's text without surrounding whitespace, or an empty string if it is missing or unreadable."""
    try:
        return read_required_text(path).strip()
    except OSError:
        return ""
