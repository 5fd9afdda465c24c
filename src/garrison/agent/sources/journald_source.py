"""The systemd journal as a log source, read from a child process `journalctl --follow`.

All `<localfile>` blocks of the journal share one child, so that an entry that matches several of them is sent once. The
agent stops reading while its buffer is full; `journalctl` then waits, and the journal keeps the entries. The cursor of
the last sent entry is saved over restarts.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
from collections import deque
from collections.abc import Sequence
from datetime import datetime

from garrison.agent.commands import AgentLogLine
from garrison.agent.connection.outgoing import QueuedEvent
from garrison.agent.sources.formats import OutFormatValues, apply_out_format
from garrison.agent.sources.journald import Entry, JournaldFilter, decode_entry, format_syslog_line
from garrison.agent.sources.shared import LOGCOLLECTOR, LineFilter, LossReporter, SourceDependencies
from garrison.config.model import LocalfileConfig
from garrison.config.sections.default_logs import JOURNALD
from garrison.core.log import printable
from garrison.wire.event_line import WireEvent, encode_event

CHUNK_BYTES = 65536

MAX_ENTRY_BYTES = 1 << 20
"""An entry may hold a core dump."""

RETRY_S = 10.0
"""Pause between two starts of the child."""

MISSING = (
    "The systemd journal cannot be followed: the program 'journalctl' is not on this host. Name log files in a "
    "<localfile> instead."
)


class JournaldSource:
    """Reads the journal from `cursor` on; an empty cursor means from now on."""

    def __init__(self, deps: SourceDependencies, cursor: str = "") -> None:
        self.cursor = cursor
        self.events = 0
        self.bytes = 0
        self._deps = deps
        self._read_to = cursor
        self._blocks: list[_Block] = []
        self._child: subprocess.Popen[bytes] | None = None
        self._started: datetime | None = None
        self._start_at = float("-inf")
        self._partial = bytearray()
        self._is_skipping = False
        self._lines: deque[bytes] = deque()
        self._waiting: deque[tuple[int, str]] = deque()
        self._logged = ""
        self._losses = LossReporter(deps.log)

    @property
    def is_running(self) -> bool:
        """True while `journalctl` runs."""
        return self._child is not None

    def configure(self, configs: Sequence[LocalfileConfig]) -> None:
        """Send the entries that match one of `configs` from now on. Without any, the child ends."""
        self._blocks = [_Block(config, self._deps) for config in configs]
        if not configs:
            self.close()
            self.cursor = self._read_to = ""
            self._lines.clear()
            self._waiting.clear()

    def read(self, now: float, room: int) -> bool:
        """Offer at most `room` events from one chunk of output; True when there may be more at once."""
        if not self._blocks or not (self._lines or self._child or self._start(now)):
            return False
        is_full = not self._lines and self._read_chunk(now)
        while self._lines and room > 0:
            room -= self._offer_entry(self._lines.popleft())
        return is_full or bool(self._lines)

    def sent(self, end: int) -> None:
        """All entries up to number `end` were sent (see `outgoing.EventSource`)."""
        while self._waiting and self._waiting[0][0] <= end:
            self.cursor = self._waiting.popleft()[1]

    def close(self) -> None:
        """End the child process."""
        if self._child is not None:
            self._child.kill()
            self._log_errors(self._child.communicate()[1])
            self._child = None
        self._partial.clear()
        self._is_skipping = False

    def _start(self, now: float) -> bool:
        if now < self._start_at:
            return False
        self._start_at = now + RETRY_S
        program = shutil.which("journalctl")
        if program is None:
            self._log("ERROR", MISSING)
            return False
        # Without --merge, --follow leaves out what was written before the last boot, whatever the cursor says.
        words = [program, "--follow", "--merge", "--all", "--output=json"]
        if self._read_to:
            words += ["--no-tail", f"--after-cursor={self._read_to}"]
        elif all(block.config.only_future_events for block in self._blocks):
            words.append("--lines=1")  # its cursor is the end of the journal, where a restart continues
            self._started = self._deps.clock.now()
        else:
            words.append("--no-tail")
        try:
            self._child = subprocess.Popen(
                words,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                start_new_session=True,
            )
        except OSError as error:
            self._log("ERROR", f"The systemd journal cannot be followed: {program}: {error.strerror}")
            return False
        for stream in (self._child.stdout, self._child.stderr):
            assert stream is not None
            os.set_blocking(stream.fileno(), False)
        if not self._logged:
            self._log("INFO", "Following the systemd journal.")
        return True

    def _read_chunk(self, now: float) -> bool:
        """Read output of the child; True for a full chunk, because more may follow."""
        assert self._child is not None and self._child.stdout is not None and self._child.stderr is not None
        with contextlib.suppress(BlockingIOError):
            self._log_errors(os.read(self._child.stderr.fileno(), CHUNK_BYTES))
        try:
            data = os.read(self._child.stdout.fileno(), CHUNK_BYTES)
        except BlockingIOError:
            return False
        if not data:
            self.close()
            self._start_at = now + RETRY_S
            return False
        *whole, rest = data.split(b"\n")
        for piece in whole:
            self._partial += piece
            if not self._is_skipping:
                self._lines.append(bytes(self._partial))
            self._partial.clear()
            self._is_skipping = False
        self._partial += rest
        if len(self._partial) > MAX_ENTRY_BYTES:
            self._partial.clear()
            if not self._is_skipping:
                text = f"An entry of the systemd journal is larger than {MAX_ENTRY_BYTES} bytes. Ignoring it."
                self._losses.report(text)
            self._is_skipping = True
        return len(data) == CHUNK_BYTES

    def _log_errors(self, output: bytes) -> None:
        if text := printable(b" ".join(output.split()), 300):
            self._log("WARNING", f"The systemd journal: journalctl reports: {text}")

    def _offer_entry(self, line: bytes) -> int:
        """Offer the entry of `line`; returns the number of events, 0 or 1."""
        entry = decode_entry(line)
        if entry is None:
            return 0
        self._read_to = entry.cursor
        started, self._started = self._started, None
        is_old = started is not None and entry.at < started
        text = format_syslog_line(entry, self._deps.hostname)
        block = (
            None
            if is_old
            else next((candidate for candidate in self._blocks if candidate.passes(entry, text)), None)
        )
        if block is None:
            self._skip_entry(entry.cursor)
            return 0
        if block.config.out_format:
            stamp = entry.at.astimezone().strftime("%b %d %H:%M:%S")
            place = OutFormatValues(location=JOURNALD, hostname=self._deps.hostname, timestamp=stamp)
            text = apply_out_format(block.config.out_format, text, place)
        self._losses.note_event(JOURNALD, text)
        self.events += 1
        self.bytes += len(text)
        self._waiting.append((self.events, entry.cursor))
        event = encode_event(WireEvent(queue="1", location=JOURNALD.encode(), text=text))
        self._deps.offer(QueuedEvent(event, self, self.events))
        return 1

    def _skip_entry(self, cursor: str) -> None:
        """An ignored entry counts as sent together with the entry before it."""
        if self._waiting:
            self._waiting[-1] = (self._waiting[-1][0], cursor)
        else:
            self.cursor = cursor

    def _log(self, level: str, text: str) -> None:
        if text != self._logged:
            self._logged = text
            self._deps.log(AgentLogLine(level, text, LOGCOLLECTOR))


class _Block:
    """One `<localfile>` of the journal."""

    def __init__(self, config: LocalfileConfig, deps: SourceDependencies) -> None:
        self.config = config
        self._fields = [JournaldFilter(filter_config) for filter_config in config.filters]
        self._text = LineFilter(config, deps.log)

    def passes(self, entry: Entry, text: bytes) -> bool:
        return all(field_filter.passes(entry) for field_filter in self._fields) and self._text.passes(text)
