"""Keeps the history of a running node: starts the sealer when work is due, deletes old files, and reports problems."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from garrison.config.model import HistoryConfig
from garrison.core.clock import Clock
from garrison.core.errors import PeerError, StoreError
from garrison.core.log import printable
from garrison.core.process import describe_exit_code, spawn
from garrison.core.tasks import Stop, pause
from garrison.history.folder_store import all_folders
from garrison.history.log_files_store import HISTORY, delete_old_log_files
from garrison.history.segments import KINDS, current_segments
from garrison.history.source_logs import BLOCK_BYTES, STREAMS
from garrison.history.upkeep_store import delete_obsolete_files, survey_local_folders

log = logging.getLogger(__name__)

POLL_S = 15.0
"""Time between two looks for records that are due for sealing."""
SURVEY_S = 300.0
"""Time between rounds while the log files hardly grow."""
MAX_CHILD_S = 3600.0
"""Time after which a child that seals or uploads is killed."""
NICENESS = 15
"""Nobody waits for these children, so they also give way to searches and jobs."""


async def run_child(module: str, *arguments: object, request: bytes = b"") -> list[str]:
    """Run a module of this package at a low priority, and return its faults, which it sends as one message each."""
    child = await spawn(f"garrison.history.{module}", *arguments, niceness=NICENESS)
    faults = []
    try:
        async with asyncio.timeout(MAX_CHILD_S):
            if request:
                child.channel.send(request)
            with suppress(EOFError):
                while True:
                    faults.append(printable((await child.channel.receive()).decode(), 250))
            code = await child.wait()
    except TimeoutError:
        return ["the process took too long and was stopped"]
    except PeerError as error:
        return [*faults, f"the process failed: {error.reason}"]
    finally:
        await child.end()
    return [*faults, f"the process failed: {describe_exit_code(code)}"] if code else faults


class HistoryKeeper:
    """The history below `logs`. `since` has the time of the oldest record of each kind in seconds, or 0."""

    def __init__(
        self,
        logs: Path,
        config: HistoryConfig,
        clock: Clock,
        undelivered: Callable[[], Mapping[Path, str]] = dict,
    ) -> None:
        """`undelivered` is called in a thread; see `delete_old_log_files`."""
        self._undelivered = undelivered
        self._logs = logs
        self._config = config
        self._clock = clock
        self._has_work = False
        self.since = dict.fromkeys(KINDS, 0.0)
        self.deleted_until = dict.fromkeys(KINDS, 0)
        """The time of the newest deleted record of each kind, rounded up to seconds; 0 without one."""
        self.problems: list[str] = []

    async def run(self, stop: Stop) -> None:
        """Do a round at the start, when the log files have grown, and every few minutes."""
        seen, due_s = None, 0.0
        while True:
            growth = await asyncio.to_thread(self._read_log_block_counts)
            if growth != seen or self._clock.monotonic() >= due_s:
                await self.round()
                has_backlog = self._has_work and not self.problems
                wait_s = 0 if has_backlog else min(SURVEY_S, self._config.seal_after_s)
                seen, due_s = growth, self._clock.monotonic() + wait_s
            if not await pause(self._clock, min(POLL_S, self._config.seal_after_s), stop):
                return

    def _read_log_block_counts(self) -> list[tuple[int, int]]:
        """Return a value that changes with each new block of the open log files."""
        block_counts = []
        for stream in STREAMS.values():
            with suppress(OSError):
                stat = (self._logs / stream.link_path).stat()
                block_counts.append((stat.st_ino, (stat.st_size - 1) // BLOCK_BYTES))
        return block_counts

    async def round(self) -> None:
        """Check one segment, seal, merge and delete once."""
        now_ms, faults, losses = int(self._clock.now().timestamp() * 1000), list[str](), list[str]()
        readers: list[str] = []
        try:
            await asyncio.to_thread(self._verify_next_segment, now_ms)
            await asyncio.to_thread(self._refresh_state, now_ms)
            if self._has_work:
                faults += await run_child("sealer", self._logs, now_ms, self._config.seal_after_s)
            await asyncio.to_thread(delete_obsolete_files, self._logs, self._config, now_ms)
            unreadable, losses = await asyncio.to_thread(self._refresh_state, now_ms)
            faults += unreadable
            readers = await asyncio.to_thread(self._delete_old_log_files, now_ms)
        except (OSError, StoreError) as error:
            faults.append(str(error))
        problems = [
            *(
                f"the history is not up to date: check the disk, or move a damaged file away ({error_message})"
                for error_message in faults[:1]
            ),
            *(
                f"a file of the history is damaged: restore it from a copy, or delete {lost_path}"
                for lost_path in losses[:1]
            ),
            *(
                f"old log files are not deleted yet, because {reader} has not read them: see logs/ossec.log"
                for reader in readers
                if reader != HISTORY or not self._has_work  # else it reads them in the next round
            ),
        ]
        for problem in set(problems) - set(self.problems):
            log.warning("%s", problem)
        self.problems = problems

    def _delete_old_log_files(self, now_ms: int) -> list[str]:
        return delete_old_log_files(self._logs, self._config, self._undelivered(), now_ms)

    def _verify_next_segment(self, now_ms: int) -> None:
        """Verify one segment after the other, because a changed byte can give wrong values without an error."""
        segments = [
            (folder, stored_segment)
            for folder in all_folders(self._logs)
            for stored_segment in current_segments(folder.segments())
        ]
        if segments:
            folder, segment = segments[int(now_ms / 1000 / SURVEY_S) % len(segments)]
            if not folder.verify(segment):
                log.warning("%s has a wrong checksum and is no longer read.", folder.path / segment.path)

    def _refresh_state(self, now_ms: int) -> tuple[list[str], list[str]]:
        """Update the state; return the unreadable log files and the paths of lost segments."""
        surveys = survey_local_folders(self._logs, now_ms)
        self.since = {survey.folder.kind: survey.since_ms() / 1000 for survey in surveys}
        self.deleted_until = {
            survey.folder.kind: math.ceil(survey.folder.deleted_until_ms() / 1000) for survey in surveys
        }
        self._has_work = any(survey.due(self._config.seal_after_s) or survey.merges() for survey in surveys)
        losses = [
            f"logs/history/{survey.folder.kind}/{segment.path}"
            for survey in surveys
            for segment in survey.lost()
        ]
        return [fault for survey in surveys for fault in survey.faults], losses
