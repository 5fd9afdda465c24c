"""Runs the API's questions about host states in threads, with limits on their time and their results."""

from __future__ import annotations

import asyncio
import sqlite3
import threading
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import TypeVar

from garrison.api.backend.thread_pool import ThreadPool
from garrison.api.http.errors import failure
from garrison.hosts.reader import HostReader, read_hosts
from garrison.hosts.tables import HostTable

T = TypeVar("T")
ClearTables = Callable[[Sequence[int], Sequence[HostTable]], Awaitable[None]]

MAX_READ_S = 120
"""The limit with `wait_for_complete`."""

MAX_RESULT_BYTES = 48 << 20
"""The rows of one page. The 100,000 files of one host fit."""

STEPS_BETWEEN_CHECKS = 1_000_000
"""About 20 ms of SQLite's work."""


class ThreadedHostStates:
    """Implements `garrison.api.ports.HostStatesPort`."""

    def __init__(self, path: Path, clear: ClearTables) -> None:
        self._path = path
        self.clear = clear
        self._fleet_pool, self._host_pool = ThreadPool(), ThreadPool()

    async def read(self, work: Callable[[HostReader], T], *, is_fleet: bool = False) -> T:
        abandoned, pool = threading.Event(), self._fleet_pool if is_fleet else self._host_pool
        try:
            async with asyncio.timeout(MAX_READ_S):
                return await pool(lambda: self._read(work, abandoned))
        finally:
            abandoned.set()

    def _read(self, work: Callable[[HostReader], T], abandoned: threading.Event) -> T:
        with read_hosts(self._path) as hosts:
            hosts.db.set_progress_handler(abandoned.is_set, STEPS_BETWEEN_CHECKS)
            hosts.db.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, MAX_RESULT_BYTES)
            try:
                return work(hosts)
            except sqlite3.DataError as error:
                raise failure(
                    1405, f"the answer has over {MAX_RESULT_BYTES >> 20} MiB; ask for fewer items"
                ) from error
