"""The agent's log lines, with a limit for those that repeat. Pure: the caller brings the logger."""

from __future__ import annotations

import logging

from garrison.agent.commands import AgentLogLine
from garrison.ground.clock import Clock
from garrison.ground.limits.rate import RateLimit

REPEATED_CHARS = 60
"""Warnings and errors count as repeated when they begin with the same characters. Half as many may hide different lines;
twice as many let lines pass that differ only in a number."""


class AgentLog:
    """Writes lines to logs/ossec.log. Repeated warnings and errors are limited, so that a fault does not fill the
    disk."""

    def __init__(self, logger: logging.Logger, clock: Clock) -> None:
        self._logger = logger
        self._clock = clock
        self._limit = RateLimit(burst=20, per_s=1)

    def write(self, line: AgentLogLine) -> None:
        """Write `line` under the name of its program."""
        level = logging.getLevelName(line.level)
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
