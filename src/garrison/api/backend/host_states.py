"""Runs the API's SQLite queries on host state (inventory, file integrity, SCA) in threads, with limits on their time
and result size.
"""

from __future__ import annotations

import asyncio
import sqlite3
import threading
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import TypeVar

from garrison.api.backend.thread_pool import ThreadPool
from garrison.api.http.errors import build_api_error
from garrison.hosts.reader import HostReader, read_hosts
from garrison.hosts.tables import HostTable

T = TypeVar("T")
ClearTables = Callable[[Sequence[int], Sequence[HostTable]], Awaitable[None]]

MAX_READ_S = 120
"""Timeout of a host state query, which applies even to requests with `wait_for_complete`."""

MAX_RESULT_BYTES = 48 << 20
"""Maximum size of one page of query results. The 100,000 monitored files of one host fit."""

STEPS_BETWEEN_CHECKS = 1_000_000
"""SQLite steps (about 20 ms) between two checks of whether a query was abandoned."""


class ThreadedHostStates:
    """Runs queries on the host state database in thread pools. Implements `garrison.api.ports.HostStatesPort`."""

    def __init__(self, path: Path, clear: ClearTables) -> None:
        self._path = path
        self.clear = clear
        self._fleet_pool, self._host_pool = ThreadPool(), ThreadPool()

    async def read(self, query: Callable[[HostReader], T], *, is_fleet_wide: bool = False) -> T:
        abandoned, pool = threading.Event(), self._fleet_pool if is_fleet_wide else self._host_pool
        try:
            async with asyncio.timeout(MAX_READ_S):
                return await pool(lambda: self._run_query(query, abandoned))
        finally:
            abandoned.set()

    def _run_query(self, query: Callable[[HostReader], T], cancel_event: threading.Event) -> T:
        with read_hosts(self._path) as hosts:
            hosts.db.set_progress_handler(cancel_event.is_set, STEPS_BETWEEN_CHECKS)
            hosts.db.setlimit(sqlite3.SQLITE_LIMIT_LENGTH, MAX_RESULT_BYTES)
            try:
                return query(hosts)
            except sqlite3.DataError as error:
                raise build_api_error(
                    1405, f"the answer has over {MAX_RESULT_BYTES >> 20} MiB; ask for fewer items"
                ) from error
