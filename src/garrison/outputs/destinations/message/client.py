"""Sends one short message for each alert, through a child process with Apprise."""

from __future__ import annotations

import asyncio
import math
import re
import sys
from collections.abc import Sequence
from contextlib import suppress
from subprocess import DEVNULL, PIPE

import msgspec

from garrison.config.outputs.kinds import MessageOutputConfig
from garrison.core.log import printable
from garrison.core.process import exit_text
from garrison.outputs.alert import OutgoingAlert
from garrison.outputs.destination import BatchReceipt, Destination, DestinationUnavailable, OutputContext
from garrison.outputs.destinations.message import apprise_process

MAX_LOG_CHARS = 400
"""Characters of a log line in a message, within the limits of common services."""

_PAUSES_S = {"dingtalk": 3.1, "wecombot": 3.1}
"""These bots take 20 messages a minute, and Apprise does not read their refusals."""

_MENTION = re.compile(r"(?<!\w)@|<")


def message_of(alert: OutgoingAlert) -> tuple[str, str, str]:
    """Return title, body and Apprise's type. A zero-width space keeps a log line from mentioning a whole channel."""
    title = printable(f"Level {alert.level}: {alert.text('rule.description')}")
    about = printable(f"Rule {alert.text('rule.id')} at {alert.at:%Y-%m-%d %H:%M:%S %z}, {alert.origin}")
    body = f"{about}\n{printable(alert.text('full_log'), MAX_LOG_CHARS)}"
    kind = "failure" if alert.level >= 12 else "warning" if alert.level >= 7 else "info"
    return _MENTION.sub("\\g<0>\u200b", title), _MENTION.sub("\\g<0>\u200b", body), kind


class MessageDestination(Destination):
    """Apprise does not tell a refusal from an outage, so the alerts wait after every failure."""

    max_batch = 1

    def __init__(self, config: MessageOutputConfig, context: OutputContext) -> None:
        self._config = config
        self._clock = context.clock
        self._sent_at = -math.inf
        self._child: asyncio.subprocess.Process | None = None

    async def start(self) -> None:
        self._child = await asyncio.create_subprocess_exec(
            sys.executable, "-P", apprise_process.__file__, stdin=PIPE, stdout=PIPE, stderr=DEVNULL
        )

    def delay_s(self, oldest: OutgoingAlert) -> float:
        return self._sent_at + _PAUSES_S.get(self._config.target, 0) - self._clock.monotonic()

    async def send(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        child = self._child
        assert child is not None and child.stdin is not None and child.stdout is not None
        if child.returncode is None:
            child.stdin.write(msgspec.json.encode([self._config.url, *message_of(batch[0])]) + b"\n")
        if not (answer := await child.stdout.readline()):
            raise DestinationUnavailable(f"the process of Apprise: {exit_text(await child.wait())}")
        self._sent_at = self._clock.monotonic()
        if reason := msgspec.json.decode(answer, type=str):
            raise DestinationUnavailable(reason)
        return BatchReceipt(1)

    async def close(self) -> None:
        if self._child is not None:
            with suppress(ProcessLookupError):
                self._child.kill()
            await self._child.wait()
