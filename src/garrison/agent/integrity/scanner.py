"""The file integrity module: scheduled scans, changes that inotify reports, and the synchronization.

inotify only marks paths. One task examines the marked paths and runs the scans, so an older reading of a file never
replaces a newer one. Lost notifications start a full scan. The first scan compares the host with the saved baseline, and
is silent only about paths that were not watched before. Source: docs/protocol/host-states.md 1.2, 2.3.
"""

from __future__ import annotations

import asyncio
import contextlib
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
    differs_in_common_checks,
    syscheck_message,
)
from garrison.agent.integrity.watched_paths import MAX_HASHED_BYTES, WalkStep, WatchedPaths
from garrison.agent.states.scan_module import RESTART_SCAN, ScanDependencies, ScanModule
from garrison.agent.states.table import ScannedRow, decode_reply, escape_invalid_utf8
from garrison.config.sections.scans import SyscheckConfig
from garrison.core.errors import StoreError
from garrison.core.tasks import run_all

SETTLE_S = 0.2
"""Pause after a notification."""

BATCH_S = 0.02
"""Work of the thread in one piece."""

MAX_MARKED = 16_384
"""Marked paths; more start a full scan."""

SAVE_AFTER_S = 1.0
"""A row enters the saved baseline this long after its event, which the spool holds by then. A kill repeats the events of
this time."""

_CHANGES = Mask.MODIFY | Mask.CLOSE_WRITE | Mask.ATTRIB | Mask.CREATE | Mask.DELETE | Mask.MOVE


class IntegrityScanner(ScanModule):
    """`<syscheck>`."""

    _paths: WatchedPaths

    def __init__(self, config: SyscheckConfig, deps: ScanDependencies) -> None:
        super().__init__(deps, "wazuh-syscheckd")
        self._store = BaselineStore(deps.home.absolute())
        ignored = (*config.ignore.prefixes, f"{self._store.path.parent}/")  # each save would be a change
        self._config = replace(config, ignore=replace(config.ignore, prefixes=ignored))
        self._is_loaded = False
        self._former: WatchedPaths | None = None
        """The paths of the saved baseline, until the first scan has ended."""
        self._was_limited = False
        """True when the saved baseline lacks files because of a `<file_limit>`."""
        self._unsaved: dict[str, ScannedRow | None] = {}
        self._has_unsaved = asyncio.Event()
        self._table = WatchedFileTable()
        self._audit = AuditFollower(self._warn)
        self._inotify: Inotify | None = None
        self._has_baseline = asyncio.Event()
        self._marked: set[str] = set()
        self._unseen: set[str] = set()
        """Keys that the running scan has not found yet."""
        self._watch_fault = ""
        self._due = 0.0

    def order(self, text: bytes) -> None:
        if text.strip() == RESTART_SCAN:
            self._scan_soon()
        else:
            super().order(text)

    def _scan_soon(self) -> None:
        self._due = self._deps.clock.monotonic()
        self.wake()

    async def _scan_forever(self) -> None:
        for directory in self._config.directories:
            if not directory.path.startswith("/"):
                self._warn(f"The path '{directory.path}' is not absolute and is not watched.")
        waits = not (self._config.scan_on_start or self._has_baseline.is_set())
        self._due = self._deps.clock.monotonic() + (self._config.frequency_s if waits else 0)
        await self._load_baseline()
        async with contextlib.AsyncExitStack() as stack:
            stack.callback(lambda: self._save(self._unsaved))
            stack.push_async_callback(self._audit.remove_rules)
            self._inotify = None
            if any(directory.realtime or directory.whodata for directory in self._config.directories):
                try:
                    self._inotify = stack.enter_context(Inotify())
                except OSError as error:
                    self._warn(f"Only scans find changes, because inotify is not available: {error}")
            await run_all(
                self._examine_forever(),
                self._mark_changes_forever(),
                self._check_sync_forever(),
                self._save_forever(),
                name="syscheck",
            )

    # The saved baseline

    async def _load_baseline(self) -> None:
        if self._is_loaded:
            return
        try:
            rows, config = await asyncio.to_thread(self._store.load)
        except StoreError as error:
            self._warn(
                f"Changes since the last run are not reported, because the baseline is unreadable: {error}",
                is_loss=True,
            )
            with contextlib.suppress(StoreError):  # each save reports a file that stays unusable
                self._store.discard()
        else:
            for key, row in rows.items():
                self._table.put(key, row)
            if config is not None:
                self._former = await asyncio.to_thread(WatchedPaths, config, lambda folder: None)
                self._was_limited = 0 < config.file_limit <= len(rows)
        self._is_loaded = True

    async def _save_forever(self) -> None:
        while await self._has_unsaved.wait():
            self._has_unsaved.clear()
            rows = dict(self._unsaved)
            await self._deps.clock.sleep(SAVE_AFTER_S)
            self._save({key: row for key, row in rows.items() if self._unsaved.get(key, False) is row})

    def _save(self, rows: dict[str, ScannedRow | None], *, is_complete: bool = False) -> None:
        if not (rows or is_complete):
            return
        try:
            self._store.save(rows, self._config if is_complete else None)
        except StoreError as error:
            self._warn(f"The baseline is not saved, so the next start may repeat or miss changes: {error}")
        else:
            self._unsaved = {key: row for key, row in self._unsaved.items() if key not in rows}

    def _is_host_change(self, key: str, old: ScannedRow | None) -> bool:
        """True when the new state of `key` is a change of the host, and not one of the options."""
        former, row = self._former, self._table.rows.get(key)
        if self._has_baseline.is_set():
            return True
        if former is None:
            return False
        if old is None:
            return former.watches(key) and not self._was_limited
        if row is None:  # neither watches the folder of a wildcard after it was deleted
            return self._paths.watches(key) or not former.watches(key)
        before, after = former.options(key), self._paths.options(key)
        return bool(before and after and before.checks == after.checks) or differs_in_common_checks(old, row)

    # Notifications

    def _watch_folder(self, folder: str) -> None:
        """Have inotify report changes in `folder`. The thread of the walk calls this."""
        try:
            if self._inotify is not None:  # a folder that was moved keeps its watch, with the old path
                self._inotify.add_watch(folder, _CHANGES | Mask.ONLYDIR).path = Path(folder)
        except (FileNotFoundError, NotADirectoryError):
            pass
        except OSError as error:
            self._watch_fault = self._watch_fault or str(error)

    async def _mark_changes_forever(self) -> None:
        while self._inotify is not None:
            event = await self._inotify.get()
            if Mask.Q_OVERFLOW in event.mask or len(self._marked) >= MAX_MARKED:
                self._warn("Files change faster than they are examined. A full scan follows.")
                self._scan_soon()
            elif event.name is not None and event.path is not None:
                options = self._paths.options(str(event.path))
                if options is not None and (options.realtime or options.whodata):
                    self._marked.add(str(event.path))
                    self.wake()

    # Scans

    async def _examine_forever(self) -> None:
        clock = self._deps.clock
        while True:
            await self._pause(self._due - clock.monotonic())
            await self._examine_marked()
            if clock.monotonic() >= self._due:
                self._due = float("inf")  # an order during the scan sets it again
                await self._scan()
                self._due = min(self._due, clock.monotonic() + self._config.frequency_s)

    async def _scan(self) -> None:
        self._info("(6008): File integrity monitoring scan started.")
        started = syscheck_message("scan_start", {"timestamp": self._unix_time()})
        is_first = not self._has_baseline.is_set() and self._former is None
        if not is_first:  # the first scan must not wait for a manager
            await self._send([started])
        self._paths = await asyncio.to_thread(WatchedPaths, self._config, self._watch_folder)
        for pattern in self._paths.too_broad:
            self._warn(
                f"The wildcards of '{pattern}' match too many paths. These paths are not watched.",
                is_loss=True,
            )
        for path in [path for path, options in self._paths.roots.items() if options.whodata]:
            await self._audit.add_rule(path)
        self._unseen = set(self._table.rows)
        await self._walk(list(self._paths.roots), self._unseen, "scheduled")
        if not self._has_baseline.is_set():
            if self._former is not None:
                await self._deps.clock.sleep(SAVE_AFTER_S)
            self._save(self._unsaved, is_complete=True)
        self._info("(6009): File integrity monitoring scan ended.")
        await self._send(
            [started] * is_first + [syscheck_message("scan_end", {"timestamp": self._unix_time()})]
        )
        self._has_baseline.set()

    async def _examine_marked(self) -> None:
        if not self._marked or not self._has_baseline.is_set():
            return
        tops, self._marked = self._marked, set()
        await self._deps.clock.sleep(SETTLE_S)
        self._marked -= tops
        known = {key for path in tops for key in self._table.keys_below(escape_invalid_utf8(path))}
        inner = {root for root in self._paths.roots if not tops.isdisjoint(map(str, Path(root).parents))}
        await self._walk(list(tops | inner), known, "realtime")

    async def _walk(self, tops: list[str], unseen: set[str], mode: str) -> None:
        """Examine everything below `tops`. The keys of `unseen` that the walk does not find were deleted."""
        steps = self._paths.walk(tops)
        while True:
            batch = await asyncio.to_thread(_next_batch, steps)
            if any(directory.whodata for directory in self._config.directories):
                await self._audit.catch_up()
            for path, examined in batch:
                key = escape_invalid_utf8(path)
                if isinstance(examined, OSError):
                    self._warn(f"'{key}' cannot be read and keeps its last state: {examined.strerror}")
                    unseen.difference_update(self._table.keys_below(key))
                elif examined is not None:
                    unseen.discard(key)
                    self._unseen.discard(key)
                    await self._record_file_state(key, examined, mode)
            if not batch:
                break
            if mode == "scheduled":
                await self._examine_marked()
        for key in sorted(unseen):
            await self._record_file_state(key, None, mode)
        if self._watch_fault:
            self._warn(
                f"Only scans find changes in some folders (see fs.inotify.max_user_watches): {self._watch_fault}"
            )

    async def _record_file_state(self, key: str, found: ExaminedFile | None, mode: str) -> None:
        table, now = self._table, self._unix_time()
        old = table.rows.get(key)
        if found is not None and old is None and 0 < self._config.file_limit <= len(table.rows):
            self._warn(
                f"The <file_limit> of {self._config.file_limit} is reached. Further files are not watched.",
                is_loss=True,
            )
            return
        if found is not None and found.content is not None and not table.has_room_for_copies:
            self._warn("The copies for report_changes fill their memory. Further files get no diff.")
        if found is not None and found.is_too_large:
            self._warn(f"'{key}' has no hashes, because it is larger than {MAX_HASHED_BYTES >> 20} MiB.")
        if (data := table.change(key, found, now)) is None:
            return
        if self._is_host_change(key, old):
            await self._report(key, data, table.rows.get(key, old), mode)
        self._unsaved[key] = table.rows.get(key)
        self._has_unsaved.set()

    async def _report(self, key: str, data: dict[str, object], row: ScannedRow | None, mode: str) -> None:
        now, data["mode"] = self._unix_time(), mode
        if (options := self._paths.options(key)) is not None:
            if (
                options.whodata
                and row
                and (author := self._audit.authors.take(key, row.attributes["inode"], now))
            ):
                data |= {"mode": "whodata", "audit": author}
            if options.tags:
                data["tags"] = options.tags
        await self._send([syscheck_message("event", data)], self._config.max_eps)

    # Synchronization

    async def _check_sync_forever(self) -> None:
        await self._has_baseline.wait()
        while self._config.sync_interval_s:
            await self._orders.join()  # a new check would ask again for the rows that still wait
            await self._send(table.check(self._unix_time()) for table in [self._table])
            await self._deps.clock.sleep(self._config.sync_interval_s)

    async def _serve(self, order: bytes) -> None:
        if (reply := decode_reply(order)) is None:
            self._warn("The manager sent an invalid reply to an integrity check.")
        elif reply.component == self._table.component:
            await self._send(self._table.serve(reply), self._config.sync_max_eps)


def _next_batch(steps: Iterator[WalkStep]) -> list[WalkStep]:
    """The steps of about BATCH_S; none at the end of the walk."""
    batch, ends = [], time.monotonic() + BATCH_S
    for step in steps:
        batch.append(step)
        if time.monotonic() >= ends:
            break
    return batch
