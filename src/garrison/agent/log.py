"""Writes the agent's log, and rate-limits repeated messages. Pure. The caller supplies the logger."""

from __future__ import annotations

import logging
from collections.abc import Callable

from garrison.agent.commands import AgentLogLine
from garrison.core.clock import Clock
from garrison.core.limits.rate import RateLimit
from garrison.core.log import printable

DUPLICATE_PREFIX_CHARS = 60
"""Warnings and errors count as repeats if this many leading characters are equal."""

LOSS_BURST, LOSS_PER_S = 10, 1 / 60
"""The rate limit, per module, for events that report lost data to the manager.

Losses beyond the limit appear only in the agent's local log.
"""


class AgentLog:
    """Writes lines to logs/ossec.log.

    Repeated warnings and errors are rate-limited, so that a persistent failure does not fill the disk.
    """

    def __init__(self, logger: logging.Logger, clock: Clock) -> None:
        self._logger = logger
        self._clock = clock
        self._limit = RateLimit(burst=20, per_s=1)
        self._loss_limit = RateLimit(burst=LOSS_BURST, per_s=LOSS_PER_S)
        self.send: Callable[[bytes], object] = lambda message: None
        """A callback that queues an event for the manager."""

    def write(self, line: AgentLogLine) -> None:
        """Write `line` to the agent's log, tagged with the name of its program.

        A line that reports lost data is also sent to the manager as an event.
        """
        level = logging.getLevelName(line.level)
        if line.is_loss and self._loss_limit.try_acquire(line.program, self._clock.monotonic()):
            self.send(
                f"1:wazuh-agent:ossec: Agent misses data: {printable(line.text, 1000)}".encode(
                    errors="replace"
                )
            )
        is_limited = level in (logging.WARNING, logging.ERROR)
        if is_limited and not self._limit.try_acquire(
            line.text[:DUPLICATE_PREFIX_CHARS], self._clock.monotonic()
        ):
            return
        self._logger.log(level, "%s", line.text, extra={"program": line.program})

    def info(self, text: str) -> None:
        self.write(AgentLogLine("INFO", text))

    def warning(self, text: str) -> None:
        self.write(AgentLogLine("WARNING", text))

    def error(self, text: str) -> None:
        self.write(AgentLogLine("ERROR", text))

    def critical(self, text: str) -> None:
        self.write(AgentLogLine("CRITICAL", text))
