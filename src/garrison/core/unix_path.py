"""Supports Unix sockets whose paths exceed the kernel's length limit.

The kernel accepts at most 107 bytes, so a longer path is replaced by a short path through `/proc/self/fd` and the open
folder.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

MAX_SOCKET_PATH_BYTES = 107
"""The kernel's limit for the length of a Unix socket path."""


@contextmanager
def short_socket_path(path: Path) -> Iterator[str]:
    """Yield a path to the Unix socket that is short enough for `bind` or `connect`.

    It is valid inside the block; the folder must exist.
    """
    if len(os.fsencode(path)) <= MAX_SOCKET_PATH_BYTES:
        yield str(path)
        return
    folder = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield f"/proc/self/fd/{folder}/{path.name}"
    finally:
        os.close(folder)
