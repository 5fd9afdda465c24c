"""The log collector: it reads files, commands and the journal in turn.

Patterns of file names are searched again every RESCAN_S. Nothing is read while the event buffer is full or no manager is
connected, because the files keep the lines. Rotations are still followed, so that no line is missed.

A check costs one `stat` for each file. Measured at POLL_S: 200 quiet files take 0.5 % of a core, and 1,000 take 2 %. A
line is sent 0.1 s after it was written on average; stock agents check every two seconds.
Source: docs/protocol/agent-channel.md 8.4; docs/decisions/006-the-agent-does-not-lose-lines.md.
"""

from __future__ import annotations

import asyncio
import glob
import time
from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime

from garrison.agent.commands import AgentLogLine
from garrison.agent.requests import CollectorStatistics, FileCount
from garrison.agent.sources.command_source import CommandSource
from garrison.agent.sources.followed_file import FollowedFile, Owners, read_head
from garrison.agent.sources.formats import COMMANDS, make_format
from garrison.agent.sources.journald import JournaldFilter
from garrison.agent.sources.journald_source import JournaldSource
from garrison.agent.sources.shared import (
    LOGCOLLECTOR,
    LineFilter,
    LossReporter,
    SourceDependencies,
    parse_pipeline,
)
from garrison.agent.sources.tail import (
    HEAD_BYTES,
    MAX_FILES,
    FilePattern,
    Position,
    could_match,
    expand_date,
    is_glob,
    is_text,
    make_position,
)
from garrison.config.model import LocalfileConfig
from garrison.config.sections.default_logs import JOURNALD
from garrison.core.tasks import Stop, TaskSet, pause

NO_SOURCE = (
    "No log is followed, so this agent sends no events: name one in a <localfile> of etc/ossec.conf, or in the "
    "agent.conf of its group. <log_format>journald</log_format> follows the systemd journal."
)

POLL_S = 0.2
"""Time between two reads of a quiet file."""

RESCAN_S = 2.0
"""Time between two searches for new files that match a pattern."""

SAVE_S = 5.0
"""Interval of saving positions."""

NO_SOURCE_AFTER_S = 60.0
"""An agent without any log source warns after this time."""

INTERVAL_S = 60.0
"""Length of the `interval` statistics; stock agents have the same."""


MAX_MISSED_HOURS = 366 * 24
"""A start looks this far back for files with a date in their name. Older files are not read."""


class Collector:
    """The log sources of one agent.

    `saved`, `cursor` and `patterns` come from the last run. Without `patterns`, the saved positions tell them.
    """

    def __init__(
        self,
        deps: SourceDependencies,
        saved: list[Position],
        cursor: str = "",
        patterns: list[FilePattern] | None = None,
    ) -> None:
        self._deps = deps
        self._former_patterns = patterns
        self._follows: dict[str, FollowedFile] = {}
        self._commands: list[CommandSource] = []
        self.journal = JournaldSource(deps, cursor)
        self._saved: dict[str, list[Position]] = {}
        for one in saved:
            self._saved.setdefault(one.path, []).append(one)
        self._skipped: dict[str, list[Position]] = {}
        """The ends of files that were too old to be followed."""
        self._localfiles: tuple[LocalfileConfig, ...] = ()
        self._rescan_at = float("-inf")
        self._owners: Owners = {}
        self._fresh: set[LocalfileConfig] = set()
        """The sources that the running `configure` adds."""
        self._resumed: set[LocalfileConfig] = set()
        """The fresh sources that the last run followed too. Their new files are read from the start."""
        self._turn = 0
        self._task_set = TaskSet("commands")
        self._running: set[int] = set()
        self._logged: set[str] = set()
        self._losses = LossReporter(deps.log)
        self._without_sources_since: float | None = None
        self._started = deps.clock.now()
        self._span: tuple[CollectorStatistics, CollectorStatistics] | None = None
        self._before: dict[str, tuple[int, int]] = {}

    def configure(self, localfiles: tuple[LocalfileConfig, ...]) -> None:
        """Follow `localfiles` from now on; sources that stay configured keep their positions."""
        before = set(self._localfiles)
        sources = (replace(one, line=0) for one in localfiles)
        self._localfiles = tuple(one for one in sources if self._can_collect(one))
        self._fresh = set(self._localfiles) - before
        kept = {source.config: source for source in self._commands}
        self._commands = []
        for config in self._localfiles:
            if config.log_format not in COMMANDS:
                continue
            if config in kept:
                self._commands.append(kept[config])
                continue
            source = CommandSource(config, self._deps)
            full = "full output" if config.log_format == "full_command" else "output"
            self._log("INFO", f"Monitoring {full} of command({config.frequency_s:g}): {config.command}")
            self._commands.append(source)
        self.journal.configure([config for config in self._localfiles if config.log_format == JOURNALD])
        self._resume_files()
        self._rescan_at = float("-inf")
        self._rescan(self._deps.clock.monotonic())
        self._fresh, self._resumed, self._saved, self._former_patterns = set(), set(), {}, []

    def _file_sources(self) -> list[LocalfileConfig]:
        return [
            one for one in self._localfiles if one.location and one.log_format not in (*COMMANDS, JOURNALD)
        ]

    def patterns(self) -> list[FilePattern]:
        """The patterns of the followed files. Save them after the positions."""
        return [_pattern_of(config) for config in self._file_sources()]

    def _resume_files(self) -> None:
        """Continue the files of the last run, including those that no pattern finds any more.

        All saved files are opened first, so that a rotated file keeps its position under a name that matches too.
        """
        sources, former = self._file_sources(), self._former_patterns
        wanted = dict(self._find_configured_files()) if self._saved else {}
        if former is None:
            former = [
                _pattern_of(one) for one in sources if any(_is_source_path(one, path) for path in self._saved)
            ]
        self._resumed = {config for config in sources if _pattern_of(config) in former}
        follows = []
        for path in list(self._saved):
            config = wanted.get(path) or next(
                (one for one in self._resumed if _is_source_path(one, path)), None
            )
            if config and not self._is_skipped(path, config) and (follow := self._add_file(path, config)):
                follow.resume(self._saved.pop(path))
                follows.append(follow)
        for follow in follows:
            follow.begin(is_new_source=False)
        for config in self._resumed:
            written_at = max((one.written_at() for one in follows if one.config == config), default=0.0)
            for path in self._dated_files(config, written_at) if written_at else ():
                if path not in self._follows and not self._is_skipped(path, config):
                    self._follow_file(path, config)

    def _dated_files(self, config: LocalfileConfig, since: float) -> list[str]:
        """The files that a pattern with a date named after the Unix time `since`, and that were written later."""
        now, patterns = self._deps.clock.now().timestamp(), dict[FilePattern, None]()
        if "%" not in (config.location or ""):
            return []
        for hours in range(min(MAX_MISSED_HOURS, int((now - since) // 3600) + 1), 0, -1):
            patterns[_expand_dates(config, time.localtime(now - 3600 * hours))] = None
        paths = (path for pattern in patterns for path in _find_matching_files(*pattern))
        return [path for path in paths if (file := read_head(path)) and file[0].st_mtime > since]

    def _can_collect(self, config: LocalfileConfig) -> bool:
        where = config.command or config.location or config.log_format
        if "agent" not in config.targets:
            return False
        try:
            LineFilter(config, self._deps.log)
            for filter_config in config.filters:
                JournaldFilter(filter_config)
            has_format = config.log_format in (*COMMANDS, JOURNALD) or make_format(config) is not None
        except ValueError as error:
            self._log(
                "ERROR", f"'{where}' is not collected, because one of its patterns is invalid: {error}."
            )
            return False
        if config.log_format in COMMANDS:
            try:
                parse_pipeline(config.command or "")
            except ValueError as error:
                self._log("ERROR", f"Command '{where}' is not run, because {error}.")
                return False
            return True
        if not has_format:
            text = f"'{where}' is not collected, because log format '{config.log_format}' is not supported."
            self._log("ERROR", text)
            return False
        return True

    async def run(self, stop: Stop) -> None:
        """Collect until `stop` is set."""
        while True:
            has_more = self.poll(self._deps.clock.monotonic())
            if has_more and self._deps.room() > 0:
                await asyncio.sleep(0)
                if stop.is_set():
                    break
            elif not await pause(self._deps.clock, POLL_S / 4 if has_more else POLL_S, stop):
                break
        await self._task_set.end()

    def poll(self, now: float) -> bool:
        """Read from each source once; True when there is more to read at once."""
        self._rescan(now)
        follows = [follow for follow in self._follows.values() if follow.check(now)]
        self._turn += 1
        has_more = False
        for at in range(len(follows)):
            room = self._deps.room()
            if room <= 0:
                has_more = True
                break
            follow = follows[(at + self._turn) % len(follows)]
            share = max(1, min(room, room // 2 if len(follows) > 1 else room))
            follow.read(now, share)
            has_more = follow.has_more() or has_more
        has_more = self.journal.read(now, self._deps.room()) or has_more
        self._start_commands(now)
        return has_more

    def _start_commands(self, now: float) -> None:
        for source in self._commands:
            if source.due_at > now or id(source) in self._running or self._deps.room() <= 0:
                continue
            self._running.add(id(source))
            self._task_set.start(self._run_command(source, now), name=source.name[:40])

    async def _run_command(self, source: CommandSource, now: float) -> None:
        try:
            await source.run(now)
        finally:
            self._running.discard(id(source))

    def _rescan(self, now: float) -> None:
        if now < self._rescan_at:
            return
        began = time.perf_counter()
        wanted = dict(self._find_configured_files())
        for path, follow in list(self._follows.items()):
            if path in wanted:
                continue
            if follow.config not in self._localfiles or follow.is_gone or follow.is_idle(now):
                self._follows.pop(path).close()
        self._skipped = {path: ends for path, ends in self._skipped.items() if path in wanted}
        for path, config in wanted.items():
            if path not in self._follows:
                if not self._is_skipped(path, config):
                    self._follow_file(path, config)
            elif self._follows[path].config != config:
                self._follows[path].reconfigure(config)
        self._warn_without_sources(now)
        took_s = time.perf_counter() - began
        self._rescan_at = now + max(RESCAN_S, 50 * took_s)

    def _is_skipped(self, path: str, config: LocalfileConfig) -> bool:
        """True for a file that is older than `<age>`, and for a binary one with `<ignore_binaries>`.

        When something writes to the file later, it is read from its present end.
        """
        if config.age_s is None and not config.ignore_binaries:
            return False
        status_and_head = read_head(path)
        if status_and_head is None:
            return False
        status, head = status_and_head
        is_old = (
            config.age_s is not None and self._deps.clock.now().timestamp() - status.st_mtime > config.age_s
        )
        if is_old and path not in self._skipped:
            end = make_position(path, status.st_dev, status.st_ino, status.st_size, head[:HEAD_BYTES])
            self._skipped[path] = self._saved.pop(path, [end])
        return is_old or (config.ignore_binaries and not is_text(head))

    def sources(self) -> int:
        """The number of followed files, commands and journals."""
        files = sum(not follow.is_gone for follow in self._follows.values())
        return files + len(self._commands) + self.journal.is_running

    def _warn_without_sources(self, now: float) -> None:
        if self.sources():
            self._without_sources_since = None
        elif self._without_sources_since is None:
            self._without_sources_since = now
        elif now - self._without_sources_since >= NO_SOURCE_AFTER_S:
            self._log_once("WARNING", NO_SOURCE)

    def _add_file(self, path: str, config: LocalfileConfig) -> FollowedFile | None:
        if len(self._follows) >= MAX_FILES:
            text = f"More than {MAX_FILES} files match the configuration. The others are not followed."
            self._losses.report_once(text)
            return None
        follow = FollowedFile(path, config, self._deps, self._owners)
        self._follows[path] = follow
        self._log("INFO", f"(1950): Analyzing file: '{path}'.")
        return follow

    def _follow_file(self, path: str, config: LocalfileConfig) -> None:
        if (follow := self._add_file(path, config)) is None:
            return
        follow.resume(saved := self._skipped.pop(path, []))
        if saved or config in self._fresh:
            follow.begin(is_new_source=not saved and config not in self._resumed)

    def _find_configured_files(self) -> Iterator[tuple[str, LocalfileConfig]]:
        local_time = self._deps.clock.now().astimezone().timetuple()
        for config in self._file_sources():
            for path in _find_matching_files(*_expand_dates(config, local_time)):
                yield path, config

    def positions(self) -> list[Position]:
        """The positions in all files, skipped ones included; generations of one path are in order of age."""
        followed = [one for follow in self._follows.values() for one in follow.positions()]
        return followed + [one for ends in self._skipped.values() for one in ends]

    def statistics(self) -> tuple[CollectorStatistics, CollectorStatistics] | None:
        """Statistics since the start and of the last complete interval."""
        return self._span

    def count(self) -> None:
        """End an interval of the statistics."""
        now = self._deps.clock.now()
        sources = [(f.path, f.events, f.bytes) for f in self._follows.values()]
        sources += [(c.name, c.events, c.bytes) for c in self._commands]
        if self.journal.is_running:
            sources.append((JOURNALD, self.journal.events, self.journal.bytes))
        start, stamp = _format_time(self._started), _format_time(now)
        total = [FileCount(location=name, events=events, bytes=size) for name, events, size in sources]
        last = [
            FileCount(
                location=name,
                events=events - self._before.get(name, (0, 0))[0],
                bytes=size - self._before.get(name, (0, 0))[1],
            )
            for name, events, size in sources
        ]
        before = self._span[1].end if self._span else start
        self._before = {name: (events, size) for name, events, size in sources}
        self._span = (
            CollectorStatistics(start=start, end=stamp, files=total),
            CollectorStatistics(start=before, end=stamp, files=last),
        )

    def close(self) -> None:
        """Close all files and the journal."""
        self.journal.close()
        for follow in self._follows.values():
            follow.close()

    def _log(self, level: str, text: str) -> None:
        self._deps.log(AgentLogLine(level, text, LOGCOLLECTOR))

    def _log_once(self, level: str, text: str) -> None:
        if text not in self._logged:
            self._logged.add(text)
            self._log(level, text)


def _pattern_of(config: LocalfileConfig) -> FilePattern:
    return FilePattern(config.location or "", config.exclude or "")


def _expand_dates(config: LocalfileConfig, local_time: time.struct_time) -> FilePattern:
    return FilePattern(*(expand_date(text, local_time) for text in _pattern_of(config)))


def _find_matching_files(location: str, exclude: str) -> list[str]:
    """The files of a pattern, sorted. A name without wildcards counts even while its file is missing."""
    return (
        sorted(set(glob.glob(location)).difference(glob.glob(exclude))) if is_glob(location) else [location]
    )


def _is_source_path(config: LocalfileConfig, path: str) -> bool:
    """True when `path` belongs to the source at some date."""
    location, exclude = _pattern_of(config)
    return could_match(location, path) and not (exclude and could_match(exclude, path))


def _format_time(at: datetime) -> str:
    return at.astimezone().strftime("%Y-%m-%d %H:%M:%S")
