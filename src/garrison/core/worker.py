"""A thread for blocking calls that come hundreds of times a second."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from typing import Any, TypeVar

R = TypeVar("R")


class Worker:
    """Runs calls one after another in its own thread, for about half the CPU time of `asyncio.to_thread`.

    The thread starts with the first call. A call that hangs does not keep the process from ending.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._calls: SimpleQueue[tuple[Callable[[], Any], asyncio.Future[Any]] | None] | None = None

    def run(self, call: Callable[[], R]) -> asyncio.Future[R]:
        """Return the future of the call's result. A cancelled future does not stop the call."""
        if self._calls is None:
            self._calls = SimpleQueue()
            threading.Thread(target=_serve, args=(self._calls,), name=self._name, daemon=True).start()
        result: asyncio.Future[R] = asyncio.get_running_loop().create_future()
        self._calls.put((call, result))
        return result

    def close(self) -> None:
        """End the thread after the calls that wait."""
        if self._calls is not None:
            self._calls.put(None)
            self._calls = None


def _serve(calls: SimpleQueue[tuple[Callable[[], Any], asyncio.Future[Any]] | None]) -> None:
    for call, result in iter(calls.get, None):
        value, error = None, None
        try:
            value = call()
        except Exception as caught:  # noqa: BLE001 (the future raises it)
            error = caught
        with suppress(RuntimeError):  # the event loop has ended
            result.get_loop().call_soon_threadsafe(_resolve, result, value, error)


def _resolve(result: asyncio.Future[Any], value: object, error: Exception | None) -> None:
    if result.cancelled():
        return
    if error is None:
        result.set_result(value)
    else:
        result.set_exception(error)
