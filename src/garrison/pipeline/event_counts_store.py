"""Counts received and written events in shared memory, which survives a killed process.

    /dev/shm/garrison-<digest>                  numbers of 8 bytes
    WRITTEN | SERVER | AGENTLESS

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
from garrison.config.memory_names_store import SHARED_MEMORY, derive_shared_memory_paths

LOSS_REPORT_S = 900.0
"""Time for which the node's status shows that events were lost in a crash."""

WRITTEN, SERVER, AGENTLESS = range(3)
"""The slot numbers of the counters. WRITTEN counts written events, SERVER the received events of agents, and AGENTLESS
those of syslog senders and the node itself.
"""

_NUMBER = struct.Struct("<Q")

SIZE_BYTES = 3 * _NUMBER.size
"""A file of another size has the slots of another release, so its counts are ignored."""

log = logging.getLogger(__name__)


class EventCounts:
    """One node's counters of received and written events, in shared memory."""

    def __init__(self, home: Path, folder: Path = SHARED_MEMORY) -> None:
        """Open the counters in shared memory.

        If that is unavailable, use private memory, which is lost with the process.
        """
        self._path = derive_shared_memory_paths(Home(home), folder).counts
        try:
            self._map = _open_shared_memory(self._path)
        except OSError as error:
            log.debug("Lost events of a killed node will not be counted: %s", error)
            self._map = mmap.mmap(-1, SIZE_BYTES)

    def read(self, slot: int) -> int:
        """Return the value of the counter in `slot`."""
        return int(_NUMBER.unpack_from(self._map, slot * _NUMBER.size)[0])

    def set_count(self, slot: int, total: int) -> None:
        """Set the counter in `slot` to `total`."""
        _NUMBER.pack_into(self._map, slot * _NUMBER.size, total)

    def count_lost_events(self) -> int:
        """Return the number of received events that were not written to files."""
        return max(0, self.read(SERVER) + self.read(AGENTLESS) - self.read(WRITTEN))

    def reset_at_startup(self) -> int:
        """Resets the counts at the start of a node. Returns the number of events that the last run lost."""
        lost = self.count_lost_events()
        self._map[:] = bytes(SIZE_BYTES)
        return lost

    def delete(self) -> None:
        """Delete the shared memory file of the counters. Call this when the node shuts down normally."""
        with contextlib.suppress(OSError):  # missing, read-only, or of another user
            self._path.unlink()


class CrashLossReport:
    """Reports in the log and the status how many events were lost when this node was killed."""

    def __init__(self, events: int, now: float) -> None:
        self.events = events
        self._shown_until = now + LOSS_REPORT_S
        if events:
            log.error("%s", self._format_loss_message())

    def problem(self, now: float) -> str:
        """Return the status message about the lost events, or "" if none were lost or `LOSS_REPORT_S` has passed."""
        return self._format_loss_message() if self.events and now < self._shown_until else ""

    def _format_loss_message(self) -> str:
        return (
            f"this node was killed, and {self.events} events that it had received were not written; they are lost unless "
            "agents send them again: look for the reason in the system's log (memory, a watchdog, kill -9)"
        )


def _open_shared_memory(path: Path) -> mmap.mmap:
    """Open or create the shared memory file of the counters, and map it.

    Raises `OSError` if the file belongs to another user.
    """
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
