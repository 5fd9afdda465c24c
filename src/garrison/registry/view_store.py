"""The registry's copy on this node's disk: `client.keys` for tools, and the whole table for the next start."""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import Callable
from pathlib import Path

from garrison.config.home import Home
from garrison.core.clock import Clock
from garrison.core.errors import StoreError
from garrison.core.files import make_folder, write_atomic
from garrison.core.tasks import Stop, pause
from garrison.registry import keys_view
from garrison.registry.key_file_store import KeyFileStore
from garrison.registry.keys_view import RegistryView

log = logging.getLogger(__name__)

VIEW_EVERY_S = 1.0
"""Shortest pause between two writes."""

VIEW_SHARE = 0.05
"""Largest share of the time that goes into writing, because 100,000 agents take seconds."""


class ViewStore:
    """Writes the copy whenever it is old."""

    def __init__(self, home: Home, clock: Clock, view: Callable[[], RegistryView]) -> None:
        """`view` returns the present table."""
        self._home = home
        self._clock = clock
        self._view = view
        self._lock = threading.Lock()
        self._key_file = KeyFileStore(home.client_keys)
        self.is_old = asyncio.Event()
        self.found_keys: Path | None = None
        """A copy of a key file from before the node's first start. The operator may import its agents."""

    async def load(self) -> RegistryView | None:
        """The copy on disk; None before the first start."""
        path = self._home.registry_view
        if not path.is_file():
            self.found_keys = await asyncio.to_thread(self._key_file.keep, self._clock.now())
            return None
        view, damaged = keys_view.decode_view(await asyncio.to_thread(path.read_bytes))
        if damaged:
            log.error("%d damaged lines in %s ignored", damaged, path)
        if await asyncio.to_thread(self._is_key_file_of, view):
            self._key_file.trust()
        return view

    def _is_key_file_of(self, view: RegistryView) -> bool:
        try:
            return self._home.client_keys.read_bytes() == keys_view.client_keys_text(view.agents).encode()
        except OSError:
            return False

    async def run(self, stop: Stop) -> None:
        """Writes the copy after changes until `stop`."""
        while not stop.is_set():
            await self.is_old.wait()
            began = self._clock.monotonic()
            await self.save()
            took = self._clock.monotonic() - began
            await pause(self._clock, max(VIEW_EVERY_S, took / VIEW_SHARE), stop)

    async def save(self) -> None:
        """Writes the copy now; a failure is logged, and the copy stays marked as old."""
        self.is_old.clear()
        try:
            await asyncio.to_thread(self._write, self._view())
        except StoreError as error:
            self.is_old.set()
            log.error("The key file is not up to date: %s", error)

    def _write(self, view: RegistryView) -> None:
        with self._lock:
            for path in (self._home.registry_view, self._home.client_keys):
                make_folder(path.parent)
            self._key_file.write(keys_view.client_keys_text(view.agents).encode(), self._clock.now())
            write_atomic(self._home.registry_view, keys_view.encode_view(view))
            write_atomic(self._home.agents_timestamp, keys_view.format_timestamps_file(view.agents).encode())
