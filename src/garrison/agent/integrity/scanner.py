"""The agent's FIM module: runs scheduled scans, reports real-time changes from inotify, and synchronizes its file table
with the manager.

inotify only marks paths. One task examines the marked paths and runs the scans, so an older reading of a file never
replaces a newer one. Lost notifications start a full scan. The first scan compares the host with the saved baseline, and
is silent only about paths that were not watched before. Source: docs/protocol/host-states.md 1.2, 2.3.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from asyncinotify import Inotify, Mask

from garrison.agent.integrity.audit_follower import AuditFollower
from garrison.agent.integrity.baseline_store import BaselineStore
from garrison.agent.integrity.changes import (
    ExaminedFile,
    WatchedFileTable,
    encode_syscheck_message,
    rows_differ_in_common_attributes,
)
from garrison.agent.integrity.watched_paths import MAX_HASHED_BYTES, WalkStep, WatchedPaths
from garrison.agent.states.scan_module import RESTART_SCAN, ScanDependencies, ScanModule
from garrison.agent.states.table import ScannedRow, decode_sync_reply, escape_invalid_utf8
from garrison.config.sections.scans import SyscheckConfig
from garrison.core.errors import StoreError
from garrison.core.tasks import run_concurrently

DEBOUNCE_S = 0.2
"""The delay between an inotify event and examining the file, so that a burst of writes is handled once."""

WALK_BATCH_S = 0.02
"""How long the worker thread walks the file system before it returns a batch of results."""

MAX_DIRTY_PATHS = 16_384
"""Maximum number of paths that wait to be examined after inotify events. Reaching it triggers a full scan."""

SAVE_AFTER_S = 1.0
"""The delay between reporting a file change and saving the file's new state in the FIM baseline.

It gives the spool time to store the event first.

After a crash, the changes of this last interval are reported again.
"""

_CHANGES = Mask.MODIFY | Mask.CLOSE_WRITE | Mask.ATTRIB | Mask.CREATE | Mask.DELETE | Mask.MOVE


class IntegrityScanner(ScanModule):
    """The agent module for file integrity monitoring, as configured in `<syscheck>`."""

    _paths: WatchedPaths

    def __init__(self, config: SyscheckConfig, deps: ScanDependencies) -> None:
        super().__init__(deps, "wazuh-syscheckd")
        self._store = BaselineStore(deps.home.absolute())
        ignored = (*config.ignore.prefixes, f"{self._store.path.parent}/")  # each save would be a change
        self._config = replace(config, ignore=replace(config.ignore, prefixes=ignored))
        self._is_loaded = False
        self._baseline_paths: WatchedPaths | None = None
        """The paths that were monitored when the baseline was saved. They are needed until the first scan ends."""
        self._was_limited = False
        """True when the saved baseline lacks files because of a `<file_limit>`."""
        self._unsaved: dict[str, ScannedRow | None] = {}
        self._has_unsaved = asyncio.Event()
        self._table = WatchedFileTable()
        self._audit = AuditFollower(self._warn_once)
        self._inotify: Inotify | None = None
        self._has_baseline = asyncio.Event()
        self._dirty_paths: set[str] = set()
        self._unseen: set[str] = set()
        """The tracked paths that the running scan has not found yet."""
        self._inotify_error = ""
        self._due = 0.0

    def submit_request(self, control_message: bytes) -> None:
        if control_message.strip() == RESTART_SCAN:
            self._request_immediate_full_scan()
        else:
            super().submit_request(control_message)

    def _request_immediate_full_scan(self) -> None:
        self._due = self._deps.clock.monotonic()
        self.wake()

    async def _scan_forever(self) -> None:
        for directory in self._config.directories:
            if not directory.path.startswith("/"):
                self._warn_once(f"The path '{directory.path}' is not absolute and is not watched.")
        waits = not (self._config.scan_on_start or self._has_baseline.is_set())
        self._due = self._deps.clock.monotonic() + (self._config.frequency_s if waits else 0)
        await self._load_baseline()
        async with contextlib.AsyncExitStack() as stack:
            stack.callback(lambda: self._save_baseline_rows(self._unsaved))
            stack.push_async_callback(self._audit.remove_rules)
            self._inotify = None
            if any(directory.realtime or directory.whodata for directory in self._config.directories):
                try:
                    self._inotify = stack.enter_context(Inotify())
                except OSError as error:
                    self._warn_once(f"Only scans find changes, because inotify is not available: {error}")
            await run_concurrently(
                self._run_inotify_and_full_scans_forever(),
                self._read_inotify_events_forever(),
                self._send_integrity_checks_forever(),
                self._save_baseline_forever(),
                name="syscheck",
            )

    # The saved baseline

    async def _load_baseline(self) -> None:
        if self._is_loaded:
            return
        try:
            rows, config = await asyncio.to_thread(self._store.load)
        except StoreError as error:
            self._warn_once(
                f"Changes since the last run are not reported, because the baseline is unreadable: {error}",
                is_loss=True,
            )
            with contextlib.suppress(StoreError):  # each save reports a file that stays unusable
                self._store.set_aside_damaged_file()
        else:
            for key, row in rows.items():
                self._table.put(key, row)
            if config is not None:
                self._baseline_paths = await asyncio.to_thread(WatchedPaths, config, lambda folder: None)
                self._was_limited = 0 < config.file_limit <= len(rows)
        self._is_loaded = True

    async def _save_baseline_forever(self) -> None:
        while await self._has_unsaved.wait():
            self._has_unsaved.clear()
            rows = dict(self._unsaved)
            await self._deps.clock.sleep(SAVE_AFTER_S)
            self._save_baseline_rows(
                {key: row for key, row in rows.items() if self._unsaved.get(key, False) is row}
            )

    def _save_baseline_rows(
        self, rows: dict[str, ScannedRow | None], *, is_scan_complete: bool = False
    ) -> None:
        if not (rows or is_scan_complete):
            return
        try:
            self._store.save(rows, self._config if is_scan_complete else None)
        except StoreError as error:
            self._warn_once(
                f"The baseline is not saved, so the next start may repeat or miss changes: {error}"
            )
        else:
            self._unsaved = {key: row for key, row in self._unsaved.items() if key not in rows}

    def _is_real_file_change(self, path: str, old_row: ScannedRow | None) -> bool:
        """Return True if the difference from `old_row` is a real change of the file and must be reported.

        A difference caused by the first scan or by a new `<syscheck>` configuration does not count.
        """
        former, row = self._baseline_paths, self._table.rows.get(path)
        if self._has_baseline.is_set():
            return True
        if former is None:
            return False
        if old_row is None:
            return former.is_file_monitored(path) and not self._was_limited
        if row is None:  # neither watches the folder of a wildcard after it was deleted
            return self._paths.is_file_monitored(path) or not former.is_file_monitored(path)
        before, after = former.find_directory_config(path), self._paths.find_directory_config(path)
        return bool(before and after and before.checks == after.checks) or rows_differ_in_common_attributes(
            old_row, row
        )

    # Notifications

    def _watch_folder(self, folder: str) -> None:
        """Add an inotify watch for `folder`. This is called from the thread that walks the file system."""
        try:
            if self._inotify is not None:  # a folder that was moved keeps its watch, with the old path
                self._inotify.add_watch(folder, _CHANGES | Mask.ONLYDIR).path = Path(folder)
        except (FileNotFoundError, NotADirectoryError):
            pass
        except OSError as error:
            self._inotify_error = self._inotify_error or str(error)

    async def _read_inotify_events_forever(self) -> None:
        while self._inotify is not None:
            event = await self._inotify.get()
            if Mask.Q_OVERFLOW in event.mask or len(self._dirty_paths) >= MAX_DIRTY_PATHS:
                self._warn_once("Files change faster than they are examined. A full scan follows.")
                self._request_immediate_full_scan()
            elif event.name is not None and event.path is not None:
                options = self._paths.find_directory_config(str(event.path))
                if options is not None and (options.realtime or options.whodata):
                    self._dirty_paths.add(str(event.path))
                    self.wake()

    # Scans

    async def _run_inotify_and_full_scans_forever(self) -> None:
        clock = self._deps.clock
        while True:
            await self._sleep_unless_woken(self._due - clock.monotonic())
            await self._scan_paths_reported_by_inotify()
            if clock.monotonic() >= self._due:
                self._due = float("inf")  # an order during the scan sets it again
                await self._run_full_scan()
                self._due = min(self._due, clock.monotonic() + self._config.frequency_s)

    async def _run_full_scan(self) -> None:
        self._log_info("(6008): File integrity monitoring scan started.")
        started = encode_syscheck_message("scan_start", {"timestamp": self._current_unix_time()})
        is_first = not self._has_baseline.is_set() and self._baseline_paths is None
        if not is_first:  # the first scan must not wait for a manager
            await self._send_rate_limited([started])
        self._paths = await asyncio.to_thread(WatchedPaths, self._config, self._watch_folder)
        for pattern in self._paths.too_broad:
            self._warn_once(
                f"The wildcards of '{pattern}' match too many paths. These paths are not watched.",
                is_loss=True,
            )
        for path, reason in self._paths.refused.items():
            self._warn_once(f"'{escape_invalid_utf8(path)}' is not watched, because {reason}.", is_loss=True)
        for path in [path for path, options in self._paths.roots.items() if options.whodata]:
            await self._audit.add_rule(path)
        self._unseen = set(self._table.rows)
        for path in self._paths.refused:  # its files keep their last state
            for form in (path, await asyncio.to_thread(os.path.realpath, path)):
                if form == path or not self._paths.find_directory_config(form, is_folder=True):
                    self._unseen.difference_update(self._table.list_paths_under(escape_invalid_utf8(form)))
        await self._scan_paths(list(self._paths.roots), self._unseen, "scheduled")
        if not self._has_baseline.is_set():
            if self._baseline_paths is not None:
                await self._deps.clock.sleep(SAVE_AFTER_S)
            self._save_baseline_rows(self._unsaved, is_scan_complete=True)
        self._log_info("(6009): File integrity monitoring scan ended.")
        await self._send_rate_limited(
            [started] * is_first
            + [encode_syscheck_message("scan_end", {"timestamp": self._current_unix_time()})]
        )
        self._has_baseline.set()

    async def _scan_paths_reported_by_inotify(self) -> None:
        if not self._dirty_paths or not self._has_baseline.is_set():
            return
        start_paths, self._dirty_paths = self._dirty_paths, set()
        await self._deps.clock.sleep(DEBOUNCE_S)
        self._dirty_paths -= start_paths
        tracked_paths = {
            key for path in start_paths for key in self._table.list_paths_under(escape_invalid_utf8(path))
        }
        inner = {
            root for root in self._paths.roots if not start_paths.isdisjoint(map(str, Path(root).parents))
        }
        await self._scan_paths(list(start_paths | inner), tracked_paths, "realtime")

    async def _scan_paths(self, start_paths: list[str], expected_paths: set[str], fim_mode: str) -> None:
        """Examine all files at and below `start_paths`, and report changes.

        Paths in `expected_paths` that are not found are recorded as deleted.
        """
        steps = self._paths.walk(start_paths)
        while True:
            batch = await asyncio.to_thread(_collect_next_file_walk_batch, steps)
            if any(directory.whodata for directory in self._config.directories):
                await self._audit.read_new_audit_records()
            for path, examined in batch:
                key = escape_invalid_utf8(path)
                if isinstance(examined, OSError):
                    self._warn_once(f"'{key}' cannot be read and keeps its last state: {examined.strerror}")
                    expected_paths.difference_update(self._table.list_paths_under(key))
                elif examined is not None:
                    expected_paths.discard(key)
                    self._unseen.discard(key)
                    await self._record_file_state_and_report_change(key, examined, fim_mode)
            if not batch:
                break
            if fim_mode == "scheduled":
                await self._scan_paths_reported_by_inotify()
        for key in sorted(expected_paths):
            await self._record_file_state_and_report_change(key, None, fim_mode)
        if self._inotify_error:
            self._warn_once(
                f"Only scans find changes in some folders (see fs.inotify.max_user_watches): {self._inotify_error}"
            )

    async def _record_file_state_and_report_change(
        self, path: str, examined_file: ExaminedFile | None, fim_mode: str
    ) -> None:
        table, now = self._table, self._current_unix_time()
        old = table.rows.get(path)
        if examined_file is not None and old is None and 0 < self._config.file_limit <= len(table.rows):
            self._warn_once(
                f"The <file_limit> of {self._config.file_limit} is reached. Further files are not watched.",
                is_loss=True,
            )
            return
        if (
            examined_file is not None
            and examined_file.content is not None
            and not table.has_memory_for_content_copies
        ):
            self._warn_once("The copies for report_changes fill their memory. Further files get no diff.")
        if examined_file is not None and examined_file.is_too_large:
            self._warn_once(
                f"'{path}' has no hashes, because it is larger than {MAX_HASHED_BYTES >> 20} MiB."
            )
        if (data := table.record_file_state(path, examined_file, now)) is None:
            return
        if self._is_real_file_change(path, old):
            await self._send_change_event(path, data, table.rows.get(path, old), fim_mode)
        self._unsaved[path] = table.rows.get(path)
        self._has_unsaved.set()

    async def _send_change_event(
        self, path: str, event_data: dict[str, object], file_row: ScannedRow | None, fim_mode: str
    ) -> None:
        now, event_data["mode"] = self._current_unix_time(), fim_mode
        if (options := self._paths.find_directory_config(path)) is not None:
            if (
                options.whodata
                and file_row
                and (
                    author := self._audit.authors.pop_whodata_for_file(
                        path, file_row.attributes["inode"], now
                    )
                )
            ):
                event_data |= {"mode": "whodata", "audit": author}
            if options.tags:
                event_data["tags"] = options.tags
        await self._send_rate_limited([encode_syscheck_message("event", event_data)], self._config.max_eps)

    # Synchronization

    async def _send_integrity_checks_forever(self) -> None:
        await self._has_baseline.wait()
        while self._config.sync_interval_s:
            await self._requests.join()  # a new check would ask again for the rows that still wait
            await self._send_rate_limited(
                table.start_integrity_check(self._current_unix_time()) for table in [self._table]
            )
            await self._deps.clock.sleep(self._config.sync_interval_s)

    async def _respond_to_manager_request(self, request: bytes) -> None:
        if (reply := decode_sync_reply(request)) is None:
            self._warn_once("The manager sent an invalid reply to an integrity check.")
        elif reply.component == self._table.component:
            await self._send_rate_limited(
                self._table.encode_requested_rows_or_checksums(reply), self._config.sync_max_eps
            )


def _collect_next_file_walk_batch(walk_results: Iterator[WalkStep]) -> list[WalkStep]:
    """Advance the file system walk for about WALK_BATCH_S and return its results.

    The list is empty when the walk is finished.
    """
    batch, deadline = [], time.monotonic() + WALK_BATCH_S
    for step in walk_results:
        batch.append(step)
        if time.monotonic() >= deadline:
            break
    return batch
