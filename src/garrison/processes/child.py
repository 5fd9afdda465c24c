"""The common part of all child processes: signals, logs, the two streams, and the end."""

from __future__ import annotations

import asyncio
import logging
import os
import signal
import socket
import sys
from abc import ABC, abstractmethod
from typing import Generic, TypeVar

from garrison.config.home import Home
from garrison.core.clock import SystemClock
from garrison.core.garbage import reduce_gc_frequency
from garrison.core.process import begin_child
from garrison.core.tasks import Stop
from garrison.processes.control_link import ControlLink
from garrison.processes.log_files import open_logs

log = logging.getLogger(__name__)

Begin = TypeVar("Begin")

FORCED_END_AFTER_S = 30
"""Time for a child to end after the hub is gone."""


def init_child_process() -> None:
    """Prepare a child of the hub. It talks on its own two streams, so it closes the general channel."""
    begin_child().connection.close()
    reduce_gc_frequency()


def init_child_logs(home: Home) -> None:
    """Opens the node's logs."""
    open_logs(home, to_terminal="GARRISON_BACKGROUND" not in os.environ)


class HubChild(ABC, Generic[Begin]):
    """The life of a child process. `Begin` is the type of the hub's first message."""

    link: ControlLink

    def __init__(self) -> None:
        self._clock = SystemClock()
        self._stop = Stop()
        self._begin: asyncio.Future[Begin] = asyncio.get_running_loop().create_future()

    @abstractmethod
    async def run(self) -> None:
        """Runs from the hub's first message to its last one."""

    async def serve(self, events: asyncio.Protocol) -> None:
        """Opens both streams, whose descriptors are the arguments of the process, and runs."""
        loop = asyncio.get_running_loop()
        await loop.create_unix_connection(lambda: self.link, sock=socket.socket(fileno=int(sys.argv[1])))
        await loop.create_unix_connection(lambda: events, sock=socket.socket(fileno=int(sys.argv[2])))
        try:
            await self.run()
        except asyncio.CancelledError:
            log.debug("The hub ended before its first message.")

    def _lost(self, why: str) -> None:
        """Ends the process after its remaining work, because the hub is gone."""
        if not self._stop.is_set():
            signal.alarm(FORCED_END_AFTER_S)
        self._stop.set()
        self._begin.cancel()
