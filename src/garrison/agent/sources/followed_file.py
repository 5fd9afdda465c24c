"""One followed log file with its rotations, truncations and restarts. It drives `tail` and `formats`.

Files are followed by inode. After a rotation the old file is read to its end first, and several old generations in their
order. A truncated file is read from its start.
Source: docs/protocol/agent-channel.md 8.4; docs/decisions/006-the-agent-does-not-lose-lines.md.
"""

from __future__ import annotations

import contextlib
import os
import stat
from collections import deque
from collections.abc import Iterator
from pathlib import Path

from garrison.agent.commands import AgentLogLine
from garrison.agent.connection.outgoing import QueuedEvent
from garrison.agent.sources.formats import EventText, Format, OutFormatValues, apply_out_format, make_format
from garrison.agent.sources.shared import LOGCOLLECTOR, LineFilter, LossReporter, SourceDependencies
from garrison.agent.sources.tail import (
    HEAD_BYTES,
    Position,
    Splitter,
    is_continued_by,
    is_rotated_name,
    is_text,
    make_position,
    too_long_text,
)
from garrison.config.model import LocalfileConfig
from garrison.wire.event_line import WireEvent, encode_event

CHUNK_BYTES = 65536

MAX_GENERATIONS = 16
"""Rotated files that wait to be read."""

LINGER_S = 10.0
"""A rotated file is still read for this time."""

IDLE_S = 600.0
"""A file that matches no pattern any more is closed after this time."""


class Generation:
    """One inode of a followed path, with the offsets up to which it was sent, offered and read."""

    def __init__(self, descriptor: int, start: int, collect: Format, target: str) -> None:
        status = os.fstat(descriptor)
        self.target = target
        self.descriptor = descriptor
        self.device, self.inode = status.st_dev, status.st_ino
        self.head = os.pread(descriptor, HEAD_BYTES, 0)
        self.sent_to = start
        self.offered_to = start
        self.splitter = Splitter(start)
        self.format = collect
        self.ready: deque[EventText] = deque()
        self.superseded_at: float | None = None
        self.read_at = 0.0
        self.size = status.st_size
        """The size at the last check that found no truncation."""
        self._mtime_ns = status.st_mtime_ns
        self._position: Position | None = None

    def sent(self, end: int) -> None:
        """Everything before `end` was sent (see `outgoing.EventSource`)."""
        self.sent_to = max(self.sent_to, end)

    def was_cut(self, status: os.stat_result) -> bool:
        """True when the file was truncated or rewritten: it is shorter than before, or begins differently."""
        if status.st_size < self.splitter.offset:
            return True
        if status.st_mtime_ns == self._mtime_ns:
            return False
        self._mtime_ns = status.st_mtime_ns
        head = os.pread(self.descriptor, HEAD_BYTES, 0)
        known = min(len(self.head), self.splitter.offset)
        is_other = head[:known] != self.head[:known]
        self.head = head
        return is_other

    def read(self) -> bytes:
        """The next bytes, empty at the end of the file."""
        return os.pread(self.descriptor, CHUNK_BYTES, self.splitter.offset)

    def has_more(self) -> bool:
        """True while the file holds data that was not offered."""
        return bool(self.ready) or os.fstat(self.descriptor).st_size > self.splitter.offset

    def is_overdue(self, now: float) -> bool:
        """True when an incomplete event waited long enough for further lines."""
        quiet_s = self.format.quiet_s
        return quiet_s is not None and now - self.read_at >= quiet_s

    def start_at(self, offset: int) -> None:
        """Continue at `offset`, as if everything before it had been sent."""
        self.sent_to = self.offered_to = offset
        self.splitter = Splitter(offset)

    def change_format(self, collect: Format) -> None:
        """Use the format `collect` for all lines that were not offered yet."""
        self.ready.clear()
        self.splitter = Splitter(self.offered_to)
        self.format = collect

    def position(self, path: str) -> Position:
        """The position to continue from after a restart."""
        if self._position is not None and (self._position.path, self._position.offset) == (
            path,
            self.sent_to,
        ):
            return self._position  # the spool asks for all files at each commit
        if len(self.head) < HEAD_BYTES:
            self.head = os.pread(self.descriptor, HEAD_BYTES, 0)
        self._position = make_position(path, self.device, self.inode, self.sent_to, self.head, self.target)
        return self._position

    def close(self) -> None:
        os.close(self.descriptor)


class FollowedFile:
    """One path, and its generations that still have data to read."""

    def __init__(self, path: str, config: LocalfileConfig, deps: SourceDependencies, owners: Owners) -> None:
        self.path = path
        self.config = config
        self.events = 0
        self.bytes = 0
        self._deps = deps
        self._owners = owners
        self._filter = LineFilter(config, self._deps.log)
        self._location = os.fsencode(path)
        self._generations: deque[Generation] = deque()
        self._last_error = ""
        self._losses = LossReporter(deps.log)

    # Where to start

    def resume(self, saved: list[Position]) -> None:
        """Open the files of the `saved` positions, wherever a rotation has moved them. Call `begin` afterwards."""
        now = self._deps.clock.monotonic()
        for one in saved:
            if (one.device, one.inode) in self._owners:
                continue
            if (descriptor := self._open_saved_file(one)) is None:
                descriptor = self._find_copy(one)
            if descriptor is not None:
                self._add_generation(Generation(descriptor, one.offset, self._make_format(), one.target), now)
            else:
                self._losses.report(
                    f"The lines of file '{self.path}' after byte {one.offset} are lost: "
                    "the file was removed or rewritten before the agent could read them.",
                )

    def begin(self, *, is_new_source: bool) -> None:
        """Open the present file. Only a new source with `only-future-events` starts at its end."""
        now = self._deps.clock.monotonic()
        self._open_unseen_rotations(now)
        self._check_rotation(now, is_first=is_new_source)
        self._skip_large_backlog()

    def reconfigure(self, config: LocalfileConfig) -> None:
        """Use another configuration from the next line on."""
        old, self.config = self.config, config
        self._filter = LineFilter(config, self._deps.log)
        if _grouping_options(old) != _grouping_options(config):
            for generation in self._generations:
                generation.change_format(self._make_format())

    def _symlink_target(self) -> str:
        return os.path.realpath(self.path) if Path(self.path).is_symlink() else ""

    def _writer_paths(self, former_target: str) -> list[Path]:
        """The names under which the writer creates the file."""
        return [
            Path(name) for name in dict.fromkeys((self.path, former_target, self._symlink_target())) if name
        ]

    def _candidate_paths(self, saved: Position) -> Iterator[Path]:
        places = self._writer_paths(saved.target)
        yield from places
        for place in places:
            for entry in _list_folder(place.parent):
                # An empty file has no first bytes to prove that its inode was not used again.
                if entry.name.startswith(place.name) or (saved.head_bytes and entry.inode() == saved.inode):
                    yield Path(entry.path)

    def _open_unseen_rotations(self, now: float) -> None:
        """Open the generations that began and ended while the agent did not run, oldest first."""
        if not self._generations:
            return
        newest = self._generations[-1]
        written_ns, unseen = os.fstat(newest.descriptor).st_mtime_ns, []
        if (present := read_head(self.path)) and present[0].st_ino == newest.inode:
            return
        for place in self._writer_paths(newest.target):
            for entry in _list_folder(place.parent):
                if is_rotated_name(entry.name, place.name) and (rotated := read_head(entry.path)):
                    status, head = rotated
                    if status.st_mtime_ns > written_ns and is_text(head):
                        unseen.append((status.st_mtime_ns, entry.path, (status.st_dev, status.st_ino)))
        for _, path, identity in sorted(unseen):
            if identity not in self._owners and (descriptor := _open_regular(Path(path))) is not None:
                self._add_generation(Generation(descriptor, 0, self._make_format(), newest.target), now)

    def _open_saved_file(self, saved: Position) -> int | None:
        for candidate in self._candidate_paths(saved):
            descriptor = _open_regular(candidate)
            if descriptor is None:
                continue
            status = os.fstat(descriptor)
            head = os.pread(descriptor, HEAD_BYTES, 0)
            if is_continued_by(
                saved, device=status.st_dev, inode=status.st_ino, size=status.st_size, head=head
            ):
                return descriptor
            os.close(descriptor)
        return None

    def _find_copy(self, saved: Position) -> int | None:
        """Open the copy that a rotation made before it truncated the file; None unless exactly one file fits."""
        copies = []
        for place in self._writer_paths(saved.target) if saved.head_bytes else ():
            for entry in _list_folder(place.parent):
                if is_rotated_name(entry.name, place.name) and (rotated := read_head(entry.path)):
                    status, head = rotated
                    is_free = (status.st_dev, status.st_ino) not in self._owners
                    if is_free and is_continued_by(
                        saved, device=saved.device, inode=saved.inode, size=status.st_size, head=head
                    ):
                        copies.append(Path(entry.path))
        return _open_regular(copies[0]) if len(copies) == 1 else None

    def _skip_large_backlog(self) -> None:
        """Skip the beginning of files that grew by more than `max-size` while the agent did not run."""
        maximum = self.config.max_size
        for generation in self._generations:
            behind = os.fstat(generation.descriptor).st_size - generation.splitter.offset
            if not maximum or behind <= maximum:
                continue
            end = os.fstat(generation.descriptor).st_size
            start = _last_line_boundary(generation.descriptor, end - maximum)
            skipped = start - generation.splitter.offset
            generation.start_at(start)
            text = (
                f"File '{self.path}' grew by more than max-size ({maximum} bytes) while the agent did not run. "
                f"Skipping {skipped} bytes."
            )
            self._losses.report(text)

    # Looking and reading

    def check(self, now: float) -> bool:
        """Detect rotation and truncation without reading; True when there may be data to read."""
        status = self._check_rotation(now, is_first=False)
        if status is None or len(self._generations) != 1:
            return bool(self._generations)
        newest = self._generations[0]
        return bool(newest.ready) or status.st_size != newest.splitter.offset or newest.is_overdue(now)

    def _check_rotation(self, now: float, *, is_first: bool) -> os.stat_result | None:
        """The status of the file when the path still names the followed one, else None."""
        newest = self._generations[-1] if self._generations else None
        try:
            status = os.stat(self.path)
        except OSError as error:
            self._report_unreadable(error)
            if newest is not None and newest.superseded_at is None:
                newest.superseded_at = now
            return None
        if newest is not None and (newest.device, newest.inode) == (status.st_dev, status.st_ino):
            newest.superseded_at = None
            if newest.was_cut(status):
                self._restart_after_truncation(newest)
            else:
                newest.size = status.st_size
            return status
        if newest is not None and newest.superseded_at is None:
            newest.superseded_at = now
        self._open_new(now, at_end=is_first and self.config.only_future_events)
        return None

    def _open_new(self, now: float, *, at_end: bool) -> None:
        descriptor = _open_regular(Path(self.path))
        if descriptor is None:
            self._report_unreadable(None)
            return
        self._last_error = ""
        status = os.fstat(descriptor)
        owner = self._owners.get((status.st_dev, status.st_ino))
        if owner is not None:
            os.close(descriptor)
            if (moved := owner.release(status.st_dev, status.st_ino)) is not None:
                self._add_generation(moved, now)
            return
        start = _last_line_boundary(descriptor, status.st_size) if at_end else 0
        self._add_generation(Generation(descriptor, start, self._make_format(), self._symlink_target()), now)

    def _add_generation(self, generation: Generation, now: float) -> None:
        for older in self._generations:
            if older.superseded_at is None:
                older.superseded_at = now
        generation.superseded_at = None
        self._owners[generation.device, generation.inode] = self
        self._generations.append(generation)
        if len(self._generations) > MAX_GENERATIONS:
            self._losses.report(
                f"File '{self.path}' was rotated {MAX_GENERATIONS} times before its lines could be sent. "
                "The oldest lines are lost.",
            )
            self._drop_generation(self._generations[0])

    def _drop_generation(self, generation: Generation) -> None:
        self._generations.remove(generation)
        self._owners.pop((generation.device, generation.inode), None)
        generation.close()

    def release(self, device: int, inode: int) -> Generation | None:
        """Give up an inode that was moved to another followed path; None while this path still names it."""
        with contextlib.suppress(OSError):
            status = os.stat(self.path)
            if (status.st_dev, status.st_ino) == (device, inode):
                return None
        for generation in self._generations:
            if (generation.device, generation.inode) == (device, inode):
                self._generations.remove(generation)
                return generation
        return None

    def _restart_after_truncation(self, cut: Generation) -> None:
        self._log("INFO", f"File '{self.path}' was truncated. Reading it from its start.")
        if cut.ready or cut.size > cut.splitter.offset:
            self._losses.report(f"File '{self.path}' was truncated before all of its lines could be sent.")
        descriptor = os.dup(cut.descriptor)
        cut.close()
        self._generations[-1] = Generation(descriptor, 0, self._make_format(), cut.target)

    def read(self, now: float, room: int) -> int:
        """Offer at most `room` events from one chunk of each generation; returns their number."""
        offered = 0
        for generation in list(self._generations):
            offered += self._read_generation(generation, now, room - offered)
            if self._is_done(generation, now):
                self._drop_generation(generation)
            elif offered >= room or generation.has_more():
                break  # lines of an older generation are sent first
        return offered

    def _read_generation(self, generation: Generation, now: float, room: int) -> int:
        if not generation.ready:
            data = generation.read()
            if data:
                generation.read_at = now
                for line in generation.splitter.feed(data):
                    if line.was_cut:
                        self._log("ERROR", too_long_text(self.path, line))
                    events = generation.format.feed(line)
                    if not events and self.config.log_format == "json" and line.text.strip():
                        self._losses.report_once(
                            f"File '{self.path}' has lines that are no whole JSON object. These lines are not sent."
                        )
                    generation.ready.extend(events)
            elif self._is_done(generation, now):
                for line in generation.splitter.finish():
                    generation.ready.extend(generation.format.feed(line))
                generation.ready.extend(generation.format.finish())
            elif generation.is_overdue(now):
                generation.ready.extend(generation.format.finish())
        if generation.splitter.dropped:
            self._losses.report_once(
                f"File '{self.path}' has lines with a NUL byte. These lines are not sent."
            )
        offered = 0
        while generation.ready and offered < room:
            text = generation.ready.popleft()
            if self._filter.passes(text.text):
                self._offer(generation, text)
                offered += 1
        return offered

    def _is_done(self, generation: Generation, now: float) -> bool:
        if generation.superseded_at is None or generation.ready or generation.sent_to < generation.offered_to:
            return False  # a restart finds unsent events only by the position of this generation
        quiet_since = max(generation.superseded_at, generation.read_at)
        is_at_end = os.fstat(generation.descriptor).st_size <= generation.splitter.offset
        return is_at_end and now - quiet_since >= LINGER_S

    def _offer(self, generation: Generation, text: EventText) -> None:
        shown = text.text
        generation.offered_to = text.end
        if self.config.out_format:
            shown = apply_out_format(self.config.out_format, shown, self._out_format_values())
        self._losses.note_event(self.path, shown)
        self.events += 1
        self.bytes += len(shown)
        event = encode_event(WireEvent(queue="1", location=self._location, text=shown))
        self._deps.offer(QueuedEvent(event, generation, text.end))

    def _out_format_values(self) -> OutFormatValues:
        stamp = self._deps.clock.now().astimezone().strftime("%b %d %H:%M:%S")
        return OutFormatValues(location=self.path, hostname=self._deps.hostname, timestamp=stamp)

    def has_more(self) -> bool:
        """True when there is data that `read` did not offer yet."""
        return any(generation.has_more() for generation in self._generations)

    def positions(self) -> list[Position]:
        """The position in each generation, oldest first."""
        return [generation.position(self.path) for generation in self._generations]

    @property
    def is_gone(self) -> bool:
        """True when the path has no file and no old generation left."""
        return not self._generations

    def written_at(self) -> float:
        """The Unix time of the last write to an open generation; 0 without any."""
        return max((os.fstat(one.descriptor).st_mtime for one in self._generations), default=0.0)

    def is_idle(self, now: float) -> bool:
        """True when nothing was read for IDLE_S and no data waits."""
        return not self.has_more() and all(now - one.read_at > IDLE_S for one in self._generations)

    def close(self) -> None:
        """Close all its files."""
        for generation in list(self._generations):
            self._drop_generation(generation)

    def _make_format(self) -> Format:
        collect = make_format(self.config)
        assert collect is not None, "the collector refuses sources with unknown formats"
        return collect

    def _report_unreadable(self, error: OSError | None) -> None:
        text = f"[({error.errno})-({error.strerror})]" if error else "[not a regular file, or not readable]"
        if text != self._last_error:
            self._last_error = text
            self._log("ERROR", f"(1103): Could not open file '{self.path}' due to {text}.")

    def _log(self, level: str, text: str) -> None:
        self._deps.log(AgentLogLine(level, text, LOGCOLLECTOR))


def _grouping_options(config: LocalfileConfig) -> tuple[object, ...]:
    """The options that decide how lines become events."""
    multiline = (config.multiline_regex, config.multiline_match, config.multiline_replace)
    return (config.log_format, config.labels, *multiline, config.multiline_timeout_s)


def _open_regular(path: Path) -> int | None:
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC | os.O_NOCTTY)
    except OSError:
        return None
    if stat.S_ISREG(os.fstat(descriptor).st_mode):
        return descriptor
    os.close(descriptor)
    return None


def _list_folder(folder: Path) -> list[os.DirEntry[str]]:
    """The entries of a folder; none if it cannot be listed."""
    try:
        with os.scandir(folder) as entries:
            return list(entries)
    except OSError:
        return []


def read_head(path: str) -> tuple[os.stat_result, bytes] | None:
    """The status of a regular file and its first CHUNK_BYTES; None for one that cannot be read."""
    descriptor = _open_regular(Path(path))
    if descriptor is None:
        return None
    try:
        return os.fstat(descriptor), os.pread(descriptor, CHUNK_BYTES, 0)
    finally:
        os.close(descriptor)


def _last_line_boundary(descriptor: int, end: int) -> int:
    """The offset behind the last newline before `end`, so that no line is split."""
    start = max(0, end - CHUNK_BYTES)
    newline = os.pread(descriptor, end - start, start).rfind(b"\n")
    return start + newline + 1 if newline >= 0 or start == 0 else end


Owners = dict[tuple[int, int], FollowedFile]
"""The follower of each (device, inode), so that a file that moves between two followed paths is read once."""
