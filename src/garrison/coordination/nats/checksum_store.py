"""Finds files of the engine that were damaged while it was stopped. Blocking.

    queue/engine/data/checksums.json   written after a stop, and valid until the next start

nats-server drops damaged records in silence, and a replica with such holes may later lead its table.
"""

from __future__ import annotations

import logging
import os
import zlib
from pathlib import Path

from msgspec import Struct

from garrison.coordination.nats.conf import EngineSettings
from garrison.core.errors import PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.core.rpc import decode, encode

log = logging.getLogger(__name__)

MAX_READ_BYTES = 256 << 20
"""The smallest files get a checksum, up to this sum. The others are compared by size, so that a stop stays short."""


class _Checksums(Struct):
    started_at_ns: int
    """The time of the engine's pid file. It shows a later run that left no checksums."""
    files: dict[str, tuple[int, int | None]]
    """The size and the CRC-32 of each block of records."""


def save_checksums(settings: EngineSettings) -> None:
    """Record the files of the stopped engine. A failure is logged, and the next start then checks nothing."""
    data, files, read_bytes = settings.folder / "data", dict[str, tuple[int, int | None]](), 0
    try:
        for size, path in sorted((path.stat().st_size, path) for path in data.rglob("*.blk")):
            read_bytes += size
            with path.open("rb") as file:
                os.fsync(file.fileno())  # or a power failure would look like damage
                crc = zlib.crc32(file.read()) if read_bytes <= MAX_READ_BYTES else None
            files[str(path.relative_to(data))] = size, crc
        if files:
            checksums = _Checksums(settings.pid_path.stat().st_mtime_ns, files)
            write_atomic(data / "checksums.json", encode(checksums))
    except (OSError, StoreError) as error:
        log.warning("The next start cannot check the files of the cluster engine: %s", error)


def find_damaged_file(settings: EngineSettings) -> Path | None:
    """Return a file that has changed since the engine's last stop; None also if that stop left no usable checksums."""
    data = settings.folder / "data"
    try:
        saved = decode((data / "checksums.json").read_bytes(), _Checksums)
        if saved.started_at_ns != settings.pid_path.stat().st_mtime_ns:
            return None
        for name, (size, crc) in saved.files.items():
            path = data / name
            if not path.exists() or path.stat().st_size != size:
                return path
            if crc is not None and zlib.crc32(path.read_bytes()) != crc:
                return path
    except FileNotFoundError:
        pass
    except (OSError, PeerError) as error:
        log.warning("The files of the cluster engine are not checked: %s", error)
    return None
