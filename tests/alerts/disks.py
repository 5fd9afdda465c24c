"""Test disks that fail: full after some bytes, or writing only a part at a time."""

from __future__ import annotations

import errno
import os
from pathlib import Path

from garrison.alerts.store import SystemDisk


class FragileDisk(SystemDisk):
    """Writes at most `max_bytes` per call, and nothing after `free_bytes` are used."""

    def __init__(self, *, free_bytes: int = 1 << 40, max_bytes: int = 1 << 30) -> None:
        self.free_bytes = free_bytes
        self.max_bytes = max_bytes
        self.can_open = True
        self.stale: set[int] = set()
        """Descriptors of a disk that was removed."""
        self.writes = 0
        self.syncs = 0

    def open(self, path: Path) -> int:
        if not self.can_open:
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        descriptor = super().open(path)
        self.stale.discard(descriptor)
        return descriptor

    def write(self, descriptor: int, data: memoryview) -> int:
        if descriptor in self.stale:
            raise OSError(errno.ESTALE, os.strerror(errno.ESTALE))
        if self.free_bytes <= 0:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        self.writes += 1
        done = super().write(descriptor, data[: min(self.free_bytes, self.max_bytes)])
        self.free_bytes -= done
        return done

    def sync(self, descriptor: int) -> None:
        self.syncs += 1
