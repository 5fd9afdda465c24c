"""Keeps one child process of the hub running. A process that ends by itself is restarted with backoff.

    hub ◀══ control ══▶ child     a Unix stream
    hub ◀══ events ════ child     a Unix stream; an analyzer receives events instead

A child sees the end of the hub at the end of its control stream. The kernel ends an acceptor together with the hub.
"""

from __future__ import annotations

import asyncio
import logging
import signal
import socket
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import ConfigError, Diagnostic
from garrison.core.process import ChildProcess, describe_exit_code, spawn
from garrison.core.tasks import Backoff, Stop, first_of, pause, start
from garrison.processes.control_link import Answering, ControlLink
from garrison.processes.messages import ChildFailed, EndChild, Message

END_WITHIN_S = 25.0
"""An acceptor reads the remaining data of its agents first."""

LATE_S = 5.0
"""A hub that was blocked for this time has not read its children's messages."""

SILENT_FOR_S = 30.0
"""A child that sends nothing for this time is killed, because it sends figures twice a second."""

STEADY_AFTER_S = 60.0
"""After this time the backoff begins again."""

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, kw_only=True)
class ChildRole:
    """The kind of a child. A new interpreter runs `module` with the numbers of its two descriptors."""

    name: str
    module: str
    message_union: Any
    dies_with_hub: bool = True


class Child:
    """The process and its streams."""

    def __init__(
        self,
        role: ChildRole,
        clock: Clock,
        entropy: Entropy,
        *,
        begin: Callable[[], Message],
        receive: Callable[[Message], None],
        answer: Answering,
        events: Callable[[], asyncio.BaseProtocol],
        ended: Callable[[str], None],
    ) -> None:
        """`begin` makes the first message, and `events` makes the hub's end of a new event stream.

        `receive` gets the child's messages. `ended` gets the reason when a process ended by itself.
        """
        self.role = role
        self._clock = clock
        self._backoff = Backoff(entropy, first_s=0.2, max_s=10.0)
        self._begin = begin
        self._on_message = receive
        self._answer = answer
        self._events = events
        self._ended = ended
        self._last_message_at = 0.0
        self._process: ChildProcess | None = None
        self.link: ControlLink | None = None
        self.starts = 0
        self.failure = ""
        """The fault of the configuration with which the child cannot work."""

    @property
    def pid(self) -> int | None:
        """The process id; None while no process runs."""
        return self._process.pid if self._process is not None else None

    def send(self, message: Message) -> None:
        """Sends a message. It is dropped while the child is away, because a new process gets the current state."""
        if self.link is not None:
            self.link.send(message)

    async def run(self, stop: Stop) -> None:
        """Keeps the child running until `stop`, then ends it. `ConfigError` when it cannot work with its
        configuration."""
        while not stop.is_set():
            began = self._clock.monotonic()
            try:
                await self._run_one_process(stop)
            except OSError as error:
                log.error("%s cannot be started: %s", self.role.name.capitalize(), error.strerror or error)
            if self.failure:
                fault = Diagnostic(path=self.role.name, line=0, found=self.failure, expected="")
                raise ConfigError([fault])
            if stop.is_set():
                return
            if self._clock.monotonic() - began > STEADY_AFTER_S:
                self._backoff.reset()
            await pause(self._clock, self._backoff.next_s(), stop)

    async def _run_one_process(self, stop: Stop) -> None:
        """Runs one process from its start to its end."""
        control, control_there = socket.socketpair()
        try:
            events, events_there = socket.socketpair()
        except OSError:
            control.close()
            control_there.close()
            raise
        try:
            self._process = process = await spawn(
                self.role.module,
                sockets=(control_there, events_there),
                outlives_parent=not self.role.dies_with_hub,
            )
        except BaseException:
            control.close()
            events.close()
            raise
        finally:
            control_there.close()
            events_there.close()
        self.starts += 1
        self._last_message_at = self._clock.monotonic()
        loop = asyncio.get_running_loop()
        link = ControlLink(self.role.message_union, self._handle_message, self._answer, lambda why: None)
        await loop.create_unix_connection(lambda: link, sock=control)
        await loop.create_unix_connection(self._events, sock=events)
        self.link = link
        link.send(self._begin())
        code = await self._watch_process(process, link, stop)
        self.link, self._process = None, None
        if not stop.is_set() and not self.failure:
            self._ended(describe_exit_code(code))
        await link.end()

    def _handle_message(self, message: Message) -> None:
        self._last_message_at = self._clock.monotonic()
        if isinstance(message, ChildFailed):
            self.failure = message.reason
            return
        self._on_message(message)

    async def _watch_process(self, process: ChildProcess, link: ControlLink, stop: Stop) -> int:
        """Return the return code of the process. Ends it when it is silent, when its stream is cut, or at `stop`."""
        gone = start(process.wait(), name=f"{self.role.name}.gone")
        try:
            while not (gone.done() or stop.is_set() or link.closed.is_set()):
                checked_at = self._clock.monotonic()
                await first_of(gone, stop.wait(), link.closed.wait(), asyncio.sleep(1.0))
                if self._clock.monotonic() - checked_at > LATE_S:
                    self._last_message_at = self._clock.monotonic()  # its messages are not read yet
                silent_s = self._clock.monotonic() - self._last_message_at
                if silent_s > SILENT_FOR_S and not gone.done():
                    log.error(
                        "%s (pid %d) has sent nothing for %d s: it is killed.",
                        self.role.name,
                        process.pid,
                        silent_s,
                    )
                    process.send_signal(signal.SIGKILL)
                    break
            if stop.is_set():
                link.send(EndChild())
            return await process.wait(kill_after_s=END_WITHIN_S)
        finally:
            await process.end()
            await asyncio.gather(gone, return_exceptions=True)


async def run_together(children: list[Child], stop: Stop) -> None:
    """Keeps all children running until `stop`. The first one with a fault in its configuration ends the others."""
    ending_all = Stop()
    tasks = [start(child.run(ending_all), name=child.role.name) for child in children]
    try:
        await first_of(*tasks, stop.wait())
    finally:
        ending_all.set()
        done = await asyncio.gather(*tasks, return_exceptions=True)
    for failure in done:
        if isinstance(failure, BaseException):
            raise failure
