"""The agent's log lines, with a limit for those that repeat. Pure: the caller brings the logger."""

from __future__ import annotations

import logging
from collections.abc import Callable

from garrison.agent.commands import AgentLogLine
from garrison.core.clock import Clock
from garrison.core.limits.rate import RateLimit
from garrison.core.log import printable

REPEATED_CHARS = 60
"""Warnings and errors count as repeated when they begin with the same characters."""

LOSS_BURST, LOSS_PER_S = 10, 1 / 60
"""Events about lost data from one module. Further losses are only in the agent's own log."""


class AgentLog:
    """Writes lines to logs/ossec.log. Repeated warnings and errors are limited, so that a fault does not fill the
    disk."""

    def __init__(self, logger: logging.Logger, clock: Clock) -> None:
        self._logger = logger
        self._clock = clock
        self._limit = RateLimit(burst=20, per_s=1)
        self._loss_limit = RateLimit(burst=LOSS_BURST, per_s=LOSS_PER_S)
        self.send: Callable[[bytes], object] = lambda message: None
        """Offers an event to the manager."""

    def write(self, line: AgentLogLine) -> None:
        """Write `line` under the name of its program."""
        level = logging.getLevelName(line.level)
        if line.is_loss and self._loss_limit.allows(line.program, self._clock.monotonic()):
            self.send(
                f"1:wazuh-agent:ossec: Agent misses data: {printable(line.text, 1000)}".encode(
                    errors="replace"
                )
            )
        is_limited = level in (logging.WARNING, logging.ERROR)
        if is_limited and not self._limit.allows(line.text[:REPEATED_CHARS], self._clock.monotonic()):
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
