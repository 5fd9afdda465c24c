"""Waits for a condition with a timeout, so that tests need no fixed sleeps."""

from __future__ import annotations

import asyncio
import inspect
import time
from collections.abc import Awaitable, Callable
from typing import Any

from garrison.cluster.control.client import NotRunning
from garrison.core.errors import TEMPORARY_CODES, ClusterDataLost, GarrisonError, Refused

POLL_S = 0.1
"""The pause between two looks at a cheap condition."""
MAX_PAUSE_S = 1.0


def poll(
    condition: Callable[[], Any], within_s: float = 60.0, what: str = "", explain: Callable[[], str] = str
) -> Any:
    """Return the first true value of `condition`; after `within_s`, fail with the text of `explain`.

    A temporary failure counts as false. The last look begins after the deadline.
    """
    started = time.monotonic()
    while True:
        looked, fault = time.monotonic(), None
        try:
            if value := condition():
                return value
        except GarrisonError as error:
            if not is_temporary(fault := error):
                raise
        if looked > started + within_s:
            raise AssertionError(f"not within {within_s:g} s: {what or condition}\n{explain()}") from fault
        time.sleep(_choose_pause_s(started, looked))


async def until(
    condition: Callable[[], Any | Awaitable[Any]], *, within_s: float = 60.0, what: str = ""
) -> Any:
    """Do what `poll` does, in an event loop."""
    started = time.monotonic()
    while True:
        looked, fault = time.monotonic(), None
        try:
            value = condition()
            if value := await value if inspect.isawaitable(value) else value:
                return value
        except GarrisonError as error:
            if not is_temporary(fault := error):
                raise
        if looked > started + within_s:
            raise AssertionError(f"not within {within_s:g} s: {what or condition}") from fault
        await asyncio.sleep(_choose_pause_s(started, looked))


def is_temporary(error: GarrisonError) -> bool:
    """Return True if the failure can end: by itself, with the start of the node, or with a recovery under way."""
    if isinstance(error, Refused) and error.code in TEMPORARY_CODES:
        return True  # a node of the previous release sends only the code
    return error.is_temporary or isinstance(error, NotRunning | ClusterDataLost)


def _choose_pause_s(started: float, looked: float) -> float:
    """A look may run a command or search all nodes. Such a look gets a longer pause, or it would starve the nodes."""
    now = time.monotonic()
    return min(0.005 + (now - started) / 3, max(POLL_S, 10 * (now - looked)), MAX_PAUSE_S)
