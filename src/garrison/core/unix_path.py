"""Unix sockets with long paths.

The kernel accepts at most 107 bytes, so a longer path is replaced by one through the open folder.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

MAX_BYTES = 107
"""Limit of the kernel."""


@contextmanager
def short_socket_path(path: Path) -> Iterator[str]:
    """A path for `bind` or `connect` that leads to `path`. It is valid inside of the block; the folder must exist."""
    if len(os.fsencode(path)) <= MAX_BYTES:
        yield str(path)
        return
    folder = os.open(path.parent, os.O_RDONLY | os.O_DIRECTORY)
    try:
        yield f"/proc/self/fd/{folder}/{path.name}"
    finally:
        os.close(folder)
