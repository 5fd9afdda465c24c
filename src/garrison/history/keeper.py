"""Maintains the history of a running node: seals log records into Parquet when due, deletes old files, and reports
problems.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from garrison.config.model import HistoryConfig
from garrison.core.clock import Clock
from garrison.core.clock_guard import read_time_for_ages
from garrison.core.errors import PeerError, StoreError
from garrison.core.log import printable
from garrison.core.process import describe_exit_code, spawn
from garrison.core.tasks import Stop, sleep_or_stop
from garrison.history.folder_store import list_segment_folders
from garrison.history.log_files_store import HISTORY_READER, delete_old_log_files
from garrison.history.sealer import Sealer
from garrison.history.segments import KINDS, select_active_segments
from garrison.history.source_logs import BLOCK_BYTES, STREAMS
from garrison.history.upkeep_store import delete_obsolete_files, scan_local_history_folders

log = logging.getLogger(__name__)

POLL_INTERVAL_S = 15.0
"""Interval between two checks for records that are due for sealing into Parquet."""
IDLE_ROUND_INTERVAL_S = 300.0
"""Interval between two maintenance rounds while the log files hardly grow."""
RETRY_INTERVAL_S = 45.0
"""Interval after a round with problems, so that the status clears soon after a repair."""
MAX_CHILD_S = 3600.0
"""Time after which a child that merges, seals a mirror or uploads is killed."""
NICENESS = 15
"""Niceness of these children. Nothing waits for them, so they also yield to searches and jobs."""


async def run_history_child_process(module: str, *arguments: object, request: bytes = b"") -> list[str]:
    """Run a module of this package as a low-priority child process, and return the error messages that it reports."""
    child = await spawn(f"garrison.history.{module}", *arguments, niceness=NICENESS)
    errors = []
    try:
        async with asyncio.timeout(MAX_CHILD_S):
            if request:
                child.channel.send(request)
            with suppress(EOFError):
                while True:
                    errors.append(printable((await child.channel.receive()).decode(), 250))
            code = await child.wait()
    except TimeoutError:
        return ["the process took too long and was stopped"]
    except PeerError as error:
        return [*errors, f"the process failed: {error.reason}"]
    finally:
        await child.shut_down()
    return [*errors, f"the process failed: {describe_exit_code(code)}"] if code else errors


class HistoryKeeper:
    """Maintains the Parquet history below `logs`.

    `since` holds the Unix time of the oldest stored alert and of the oldest stored event, or 0 if there is none.
    """

    def __init__(
        self,
        logs: Path,
        config: HistoryConfig,
        clock: Clock,
        find_undelivered: Callable[[], Mapping[Path, str]] = dict,
    ) -> None:
        """Create the keeper. `find_undelivered` returns the alert files that an output has not fully delivered, each
        with that output's name.

        It is called in a thread.
        """
        self._find_undelivered = find_undelivered
        self._logs = logs
        self._config = config
        self._clock = clock
        self._needs_sealing = self._needs_merging = False
        self._sealer = Sealer(logs)
        self.since = dict.fromkeys(KINDS, 0.0)
        self.deleted_until = dict.fromkeys(KINDS, 0)
        """The time of the newest deleted record of each kind, rounded up to seconds; 0 without one."""
        self.problems: list[str] = []

    async def run(self, stop: Stop) -> None:
        """Run a maintenance round at the start, whenever the log files have grown, and every few minutes."""
        seen, due_s = None, 0.0
        while True:
            poll_due_s = self._clock.monotonic() + min(POLL_INTERVAL_S, self._config.seal_after_s)
            growth = await asyncio.to_thread(self._read_log_block_counts)
            if growth != seen or self._clock.monotonic() >= due_s:
                await self.run_maintenance()
                has_backlog = (self._needs_sealing or self._needs_merging) and not self.problems
                interval_s = RETRY_INTERVAL_S if self.problems else IDLE_ROUND_INTERVAL_S
                wait_s = 0 if has_backlog else min(interval_s, self._config.seal_after_s)
                seen, due_s = growth, self._clock.monotonic() + wait_s
            if not await sleep_or_stop(self._clock, max(1.0, poll_due_s - self._clock.monotonic()), stop):
                return

    def _read_log_block_counts(self) -> list[tuple[int, int]]:
        """Return the inode and the number of full blocks of each open log file, so that the caller can detect growth or
        rotation.
        """
        block_counts = []
        for stream in STREAMS.values():
            with suppress(OSError):
                stat = (self._logs / stream.link_path).stat()
                block_counts.append((stat.st_ino, (stat.st_size - 1) // BLOCK_BYTES))
        return block_counts

    async def run_maintenance(self) -> None:
        """Run one maintenance round: verify one segment, seal log files (convert them to Parquet segments), merge
        segments, and delete expired files.
        """
        now_ms, errors, lost_paths = int(self._clock.now().timestamp() * 1000), list[str](), list[str]()
        readers: list[str] = []
        try:
            await asyncio.to_thread(self._verify_next_segment, now_ms)
            await asyncio.to_thread(self._rescan_history_folders, now_ms)
            if self._needs_sealing:
                messages = await self._sealer.run_round(now_ms, self._config.seal_after_s)
                errors += [printable(message, 250) for message in messages]
                await asyncio.to_thread(self._rescan_history_folders, now_ms)
            if self._needs_merging:
                errors += await run_history_child_process("merger", self._logs, now_ms)
            await asyncio.to_thread(
                delete_obsolete_files, self._logs, self._config, now_ms, self._read_age_ms()
            )
            unreadable, lost_paths = await asyncio.to_thread(self._rescan_history_folders, now_ms)
            errors += unreadable
            readers = await asyncio.to_thread(self._delete_old_log_files, now_ms, self._read_age_ms())
        except (OSError, StoreError) as error:
            errors.append(str(error))
        problems = [
            *(
                f"the history is not up to date: check the disk, or move a damaged file away ({error_message})"
                for error_message in errors[:1]
            ),
            *(
                f"a file of the history is damaged: restore it from a copy, or delete {lost_path}"
                for lost_path in lost_paths[:1]
            ),
            *(
                f"old log files are not deleted yet, because {reader} has not read them: see logs/ossec.log"
                for reader in readers
                if reader != HISTORY_READER or not self._needs_sealing  # else it reads them in the next round
            ),
        ]
        for problem in set(problems) - set(self.problems):
            log.warning("%s", problem)
        self.problems = problems

    def _read_age_ms(self) -> int:
        return int(read_time_for_ages(self._clock) * 1000)

    def _delete_old_log_files(self, now_ms: int, age_ms: int) -> list[str]:
        return delete_old_log_files(self._logs, self._config, self._find_undelivered(), now_ms, age_ms)

    def _verify_next_segment(self, now_ms: int) -> None:
        """Verify the checksum of one Parquet segment.

        The current time selects the segment, so that the checks rotate through all segments.

        Without this check, a corrupted byte could give wrong query results without any error.
        """
        segments = [
            (folder, stored_segment)
            for folder in list_segment_folders(self._logs)
            for stored_segment in select_active_segments(folder.list_segments())
        ]
        if segments:
            folder, segment = segments[int(now_ms / 1000 / IDLE_ROUND_INTERVAL_S) % len(segments)]
            if not folder.verify_checksum(segment):
                log.warning("%s has a wrong checksum and is no longer read.", folder.path / segment.path)

    def _rescan_history_folders(self, now_ms: int) -> tuple[list[str], list[str]]:
        """Rescan the history folders.

        Update the timestamps of the oldest stored record and of the newest deleted record. Also record whether any
        files need sealing or merging.

        Return the errors of unreadable log files, and the paths of lost segments.
        """
        surveys = scan_local_history_folders(self._logs, now_ms)
        self.since = {survey.folder.kind: survey.oldest_record_ms() / 1000 for survey in surveys}
        self.deleted_until = {
            survey.folder.kind: math.ceil(survey.folder.deleted_until_ms() / 1000) for survey in surveys
        }
        self._needs_sealing = any(survey.find_files_to_seal(self._config.seal_after_s) for survey in surveys)
        self._needs_merging = any(survey.find_segments_to_merge() for survey in surveys)
        losses = [
            f"logs/{survey.folder.get_segment_path(segment).relative_to(self._logs)}"
            for survey in surveys
            for segment in survey.find_unrecoverable_segments()
        ]
        return [error for survey in surveys for error in survey.read_errors], losses
