"""Seals the due log files of a running node into Parquet, in a thread of that node.

The thread only reads blocks and names files. The core does the rest in a thread of low priority, without the GIL.
"""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import chain, zip_longest
from pathlib import Path

from garrison.core.allocator import release_free_memory
from garrison.core.errors import StoreError
from garrison.history.seal_store import seal_log_file
from garrison.history.upkeep_store import MAX_ROUND_S, scan_local_history_folders

log = logging.getLogger(__name__)

THREAD_NAME = "sealer"
"""The name that `top -H` shows. The name of the core's thread begins with it."""
MAX_SEALING_S = 3600.0
"""Time after which a round is stopped, and reported as a problem."""


def seal_due_files(
    logs: Path, now_ms: int, seal_after_s: int, stop: threading.Event | None = None
) -> Iterator[str]:
    """Seal the due log files, and yield a message for each error. An error in one file does not stop the others."""
    deadline = time.monotonic() + MAX_ROUND_S
    due = [
        [(survey.folder, file) for file in survey.find_files_to_seal(seal_after_s)]
        for survey in scan_local_history_folders(logs, now_ms)
    ]
    for folder, file in filter(None, chain.from_iterable(zip_longest(*reversed(due)))):
        try:
            for _ in seal_log_file(folder, file, stop):
                if time.monotonic() > deadline and not file.is_compressed:  # gzip cannot resume in the middle
                    return
        except (StoreError, MemoryError) as error:
            yield str(error)
        if time.monotonic() > deadline or (stop is not None and stop.is_set()):
            return


def _name_thread() -> None:
    with suppress(OSError):
        Path("/proc/thread-self/comm").write_text(THREAD_NAME)


class Sealer:
    """The sealing thread of a node. It starts with the first round, and ends with the node."""

    def __init__(self, logs: Path) -> None:
        self._logs = logs
        self._thread = ThreadPoolExecutor(1, THREAD_NAME, _name_thread)

    async def run_round(self, now_ms: int, seal_after_s: int) -> list[str]:
        """Seal the due files, and return the error messages. A canceled round ends after its current block."""
        stop = threading.Event()
        try:
            async with asyncio.timeout(MAX_SEALING_S):
                return await asyncio.wrap_future(self._thread.submit(self._seal, now_ms, seal_after_s, stop))
        except TimeoutError:
            return ["the sealing took too long and was stopped"]
        except OSError as error:
            return [str(error)]
        except Exception as error:  # the root of the thread's work: no log file may end the node
            log.exception("The sealing of the history failed.")
            return [f"the sealing failed: {error!r}"]
        finally:
            stop.set()

    def _seal(self, now_ms: int, seal_after_s: int, stop: threading.Event) -> list[str]:
        try:
            return list(seal_due_files(self._logs, now_ms, seal_after_s, stop))
        finally:
            release_free_memory()
