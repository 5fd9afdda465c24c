"""Appends this node's batches to the cluster's log, in order. A restricted node sends them to a gateway instead."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from contextlib import suppress

from msgspec.structs import replace

from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import CoordinationError, Refused
from garrison.core.log import printable
from garrison.core.tasks import Stop, Wakeup, pause
from garrison.hosts.replication.intake import HostIntake
from garrison.hosts.schema import SECOND, moment_of
from garrison.hosts.store.batch import HostBatch, encode_host_batch

log = logging.getLogger(__name__)

GATHER_S = 0.25
"""Time for which changes are collected into one entry of the log."""
RETRY_S = 1.0
MAX_QUIET_FAILURES = 15
"""Failures in a row before the status shows them."""


class BatchSender:
    """The batches of the node `name`. `append` returns the sequence of an entry. Set `wakeup` after filling `intake`."""

    def __init__(
        self, name: str, append: Callable[[bytes], Awaitable[int]], clock: Clock, entropy: Entropy
    ) -> None:
        self._name = name
        self._append = append
        self._clock = clock
        self._number = int.from_bytes(entropy.bytes(7))
        self._unconfirmed = b""
        self._turn = asyncio.Lock()
        self.intake = HostIntake()
        self.wakeup = Wakeup()
        self.problem = ""

    async def run(self, stop: Stop) -> None:
        """Send the waiting messages until `stop`."""
        failures = 0
        while await self.wakeup.wait(stop) and await pause(
            self._clock, RETRY_S if failures else GATHER_S, stop
        ):
            try:
                await self.flush()
                failures, self.problem = 0, ""
            except (CoordinationError, Refused) as error:
                failures += 1
                self.wakeup.set()
                if failures == MAX_QUIET_FAILURES:
                    self.problem = f"host states wait in this node's memory: {printable(str(error), 200)}"
                    log.warning("%s", self.problem)

    async def finish(self, within_s: float) -> None:
        """Try to send the rest at the node's end. Integrity checks repair a failure."""
        with suppress(CoordinationError, Refused, TimeoutError):
            await asyncio.wait_for(self.flush(), within_s)

    async def flush(self) -> None:
        """Return when all messages so far are in the log. After `CoordinationError` or `Refused`, they still wait."""
        async with self._turn:
            await self._flush()

    async def order(self, changes: HostBatch) -> int:
        """Return the sequence of a batch with these changes, which follows all messages so far."""
        async with self._turn:
            await self._flush()
            return await self._append(self._entry(changes, moment_of(self._clock.now())))

    async def _flush(self) -> None:
        left = len(self.intake)
        while self._unconfirmed or left > 0:
            if not self._unconfirmed:
                at, messages = self.intake.take()
                left -= len(messages)
                self._unconfirmed = self._entry(HostBatch(messages=messages), int(at * SECOND) + 1)
            await self._append(self._unconfirmed)
            self._unconfirmed = b""

    def _entry(self, batch: HostBatch, moment: int) -> bytes:
        self._number += 1
        return encode_host_batch(replace(batch, sender=self._name, number=self._number, moment=moment))
