"""Counts received and written events in shared memory, which survives a killed process.

    /dev/shm/garrison-<digest>                  numbers of 8 bytes, one writer each
    WRITTEN | REPORTED | SERVER | HUB | one for each acceptor

Shared memory is used instead of a file, because writing to it never waits for a hanging disk. A restart of the host
or a new container deletes the counts. They do not contain events that the kernel had received and the node had not
read. They contain events that were not yet acknowledged, which agents of this product send again.
"""

from __future__ import annotations

import contextlib
import logging
import mmap
import os
import struct
from pathlib import Path

from garrison.config.home import Home
from garrison.config.memory_names_store import SHARED_MEMORY, memory_paths

SIZE_BYTES = 1024
SHOWN_FOR_S = 900.0
"""The status shows a loss for this time."""

WRITTEN, REPORTED, SERVER, HUB, FIRST_ACCEPTOR = range(5)
"""Places of the counts: written events, lost events that were logged, events of the agents' server in a node of one
process, events of syslog senders and of the node itself, and events of the first acceptor."""

_NUMBER = struct.Struct("<Q")

log = logging.getLogger(__name__)


class EventCounts:
    """The counts of one node. Each process opens them and writes its own."""

    def __init__(self, home: Path, folder: Path = SHARED_MEMORY) -> None:
        """Where shared memory is not available, the counts end with the process."""
        self._path = memory_paths(Home(home), folder).counts
        try:
            self._map = _open_shared_memory(self._path)
        except OSError as error:
            log.debug("Lost events of a killed node will not be counted: %s", error)
            self._map = mmap.mmap(-1, SIZE_BYTES)
        self._bases = [self.read(place) for place in range(SIZE_BYTES // _NUMBER.size)]

    def read(self, place: int) -> int:
        """The number at `place`."""
        return int(_NUMBER.unpack_from(self._map, place * _NUMBER.size)[0])

    def note(self, place: int, total: int) -> None:
        """Writes a count. `total` begins at 0 when this process opens the counts."""
        _NUMBER.pack_into(self._map, place * _NUMBER.size, self._bases[place] + total)

    def lost(self) -> int:
        """Number of received events that were neither written nor logged as lost."""
        taken = sum(map(self.read, range(SERVER, SIZE_BYTES // _NUMBER.size)))
        return max(0, taken - self.read(WRITTEN) - self.read(REPORTED))

    def begin(self) -> int:
        """Resets the counts at the start of a node. Returns the number of events that the last run lost."""
        lost = self.lost()
        self._map[:] = bytes(SIZE_BYTES)
        self._bases = [0] * len(self._bases)
        return lost

    def end(self) -> None:
        """Deletes the counts, because the node ended normally."""
        with contextlib.suppress(OSError):  # missing, read-only, or of another user
            self._path.unlink()


class KillLoss:
    """The events that were lost when this node was killed. The log and the status show their number."""

    def __init__(self, events: int, now: float) -> None:
        self.events = events
        self._shown_until = now + SHOWN_FOR_S
        if events:
            log.error("%s", self._format_problem())

    def problem(self, now: float) -> str:
        """The text for operators; empty without a loss, or after `SHOWN_FOR_S`."""
        return self._format_problem() if self.events and now < self._shown_until else ""

    def _format_problem(self) -> str:
        return (
            f"this node was killed, and {self.events} events that it had received were not written; they are lost unless "
            "agents send them again: look for the reason in the system's log (memory, a watchdog, kill -9)"
        )


def _open_shared_memory(path: Path) -> mmap.mmap:
    """Opens the shared memory; `OSError` when it belongs to another user."""
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW | os.O_CLOEXEC, 0o600)
    try:
        file_stat = os.fstat(descriptor)
        if file_stat.st_uid != os.geteuid():
            raise PermissionError(f"{path} belongs to another user")
        if file_stat.st_size != SIZE_BYTES:
            os.truncate(descriptor, 0)
            # reserves the memory now, because a later lack of it would end the process
            os.write(descriptor, bytes(SIZE_BYTES))
        return mmap.mmap(descriptor, SIZE_BYTES)
    finally:
        os.close(descriptor)
