"""Appends batches of the agents' host state messages to the cluster's log, in order.

A restricted node sends its batches to a gateway node instead.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress

from msgspec.structs import replace

from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import CoordinationError, PeerError, Refused
from garrison.core.log import printable
from garrison.core.tasks import Stop, Wakeup, sleep_or_stop
from garrison.hosts.schema import SECOND, to_timestamp_us
from garrison.hosts.store.batch import (
    MAX_BATCH_BYTES,
    MAX_MESSAGE_BYTES,
    AgentMessage,
    HostBatch,
    encode_host_batch,
)

log = logging.getLogger(__name__)


GATHER_S = 0.25
"""Time for which changes are collected into one entry of the log."""
RETRY_S = 1.0
MAX_QUIET_FAILURES = 15
"""Number of consecutive append failures after which the node's status reports a problem."""


# The messages of this node's agents that wait for the cluster's log. Pure; `now` is monotonic seconds.
#
# The queue never slows the agents down, because their alerts must not wait for their inventory. It drops the
# messages beyond an agent's share. When it fills up, it drops rows before checks. The next check repairs the loss.

MAX_WAITING_BYTES = 64 << 20
"""Maximum total size of the agent messages that are queued while the cluster engine is unavailable."""
MAX_SHARE_BYTES = 6 << 20
"""Maximum size of one agent's messages in the queue."""
MAX_HOURLY_BYTES = 192 << 20
"""Maximum size of the host state messages that one agent may send in an hour."""
_OVERHEAD_BYTES = 200
_HOUR = 3600


class HostIntake:
    """Bounded queue of the agent messages that wait for the cluster's log.

    `dropped` counts the messages that were dropped because the queue was full.
    """

    def __init__(self) -> None:
        self._waiting: deque[tuple[float, AgentMessage]] = deque()
        self._shares: dict[int, int] = {}
        self._hourly: dict[int, int] = {}
        self._hour = 0.0
        self.size_bytes = 0
        self.dropped = 0

    def __len__(self) -> int:
        return len(self._waiting)

    def add(self, message: AgentMessage, received_at: float, now: float) -> None:
        """Queue an agent's message that arrived at `received_at` (Unix seconds).

        Raises `PeerError` if the agent exceeds its limits.
        """
        agent, _, text = message
        if len(text) > MAX_MESSAGE_BYTES:
            raise PeerError(f"it has more than {MAX_MESSAGE_BYTES} bytes")
        if now // _HOUR != self._hour:
            self._hour, self._hourly = now // _HOUR, {}
        size = len(text) + _OVERHEAD_BYTES
        sent = self._hourly[agent] = self._hourly.get(agent, 0) + size
        if sent > MAX_HOURLY_BYTES:
            raise PeerError(f"it has sent {MAX_HOURLY_BYTES >> 20} MB in this hour")
        share = self._shares.get(agent, 0) + size
        is_surplus_row = self.size_bytes > MAX_WAITING_BYTES * 7 // 8 and b'"integrity_' not in text
        if share > MAX_SHARE_BYTES or is_surplus_row or self.size_bytes > MAX_WAITING_BYTES:
            self.dropped += 1
            return
        self._shares[agent] = share
        self.size_bytes += size
        self._waiting.append((received_at, message))

    def pop_batch(self) -> tuple[float, list[AgentMessage]]:
        """Remove the oldest queued messages as one batch. The arrival times within a batch span at most one second.

        Return the arrival time of the newest removed message, and the list of messages.
        """
        waiting, messages, last = self._waiting, list[AgentMessage](), 0.0
        until, rest = waiting[0][0] + 1 if waiting else 0, self.size_bytes - MAX_BATCH_BYTES
        while waiting and waiting[0][0] <= until and self.size_bytes > rest:
            received_at, message = waiting.popleft()
            size, last = len(message[2]) + _OVERHEAD_BYTES, max(last, received_at)
            self.size_bytes -= size
            self._shares[message[0]] -= size
            messages.append(message)
        if not waiting:
            self._shares.clear()
        return last, messages


class BatchSender:
    """Appends the queued agent messages of the node `name` to the cluster's log, in batches.

    The callback `append` writes one log entry and returns its sequence number. Callers add messages to `intake` and
    then set `wakeup`.
    """

    def __init__(
        self, name: str, append: Callable[[bytes], Awaitable[int]], clock: Clock, entropy: Entropy
    ) -> None:
        self._name = name
        self._append = append
        self._clock = clock
        self._number = int.from_bytes(entropy.bytes(7))
        self._unconfirmed = b""
        self._lock = asyncio.Lock()
        self.intake = HostIntake()
        self.wakeup = Wakeup()
        self.problem = ""

    async def run(self, stop: Stop) -> None:
        """Append the queued agent messages to the cluster's log until `stop` is set. Failed appends are retried."""
        failures = 0
        while await self.wakeup.wait(stop) and await sleep_or_stop(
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

    def count_unsent(self) -> int:
        """Return the number of waiting messages. A batch without a confirmation counts as one."""
        return len(self.intake) + bool(self._unconfirmed)

    async def flush_on_shutdown(self, timeout_s: float) -> None:
        """Try to send the remaining messages when the node stops.

        If sending fails, the agents' later integrity checks restore the lost data.
        """
        with suppress(CoordinationError, Refused, TimeoutError):
            await asyncio.wait_for(self.flush(), timeout_s)

    async def flush(self) -> None:
        """Append all queued messages to the log.

        After `CoordinationError` or `Refused`, the unsent messages stay queued.
        """
        async with self._lock:
            await self._append_queued_batches()

    async def append_changes(self, changes: HostBatch) -> int:
        """Flush the queued messages, append `changes` to the log as one batch, and return its sequence number."""
        async with self._lock:
            await self._append_queued_batches()
            return await self._append(self._encode_next_entry(changes, to_timestamp_us(self._clock.now())))

    async def _append_queued_batches(self) -> None:
        left = len(self.intake)
        while self._unconfirmed or left > 0:
            if not self._unconfirmed:
                at, messages = self.intake.pop_batch()
                left -= len(messages)
                self._unconfirmed = self._encode_next_entry(
                    HostBatch(messages=messages), int(at * SECOND) + 1
                )
            await self._append(self._unconfirmed)
            self._unconfirmed = b""

    def _encode_next_entry(self, batch: HostBatch, timestamp_us: int) -> bytes:
        self._number += 1
        return encode_host_batch(replace(batch, sender=self._name, number=self._number, moment=timestamp_us))
