"""Delivers the alerts of one output, at least once and in order.

    alert files ──follower──▶ filter ──▶ backlog ──batch──▶ destination ──receipt──▶ dead letters, then the cursor

The cursor moves only after the receipt, so a kill repeats at most one batch.
"""

from __future__ import annotations

import asyncio
import logging
import math
import sys
from collections.abc import Sequence
from datetime import datetime

import msgspec

from garrison.cluster.status.report import MAX_TEXT, OutputState, OutputStatus
from garrison.core.entropy import Entropy
from garrison.core.errors import StoreError
from garrison.core.tasks import Backoff, Stop, pause
from garrison.outputs.alert import OutgoingAlert, QueryTest, decode_alert, make_filter_predicates
from garrison.outputs.alert_reader import AlertFileReader
from garrison.outputs.backlog import OutputBacklog, decode_chunk
from garrison.outputs.connection_client import DestinationConnection, MakeDestination
from garrison.outputs.cursor import OutputCursor
from garrison.outputs.destination import (
    BatchReceipt,
    BatchRefused,
    Destination,
    DestinationUnavailable,
    OutputContext,
)
from garrison.outputs.store import DeadLetter, OutputStore

log = logging.getLogger(__name__)

POLL_S = 0.25
"""Pause at the end of the files."""

READ_BYTES = 512 << 10
"""Bytes that are decoded at a time."""

FIRST_RETRY_S, MAX_RETRY_S = 1.0, 30.0
"""The first and the longest pause after a failed delivery."""

MAX_LAG_S = 300.0
"""A greater lag is a problem."""

MEASURE_EVERY_S = 5.0
"""Age of the lag in bytes."""

CHECKPOINT_EVERY_S = 60.0
"""Time between two syncs of the cursor. A power failure repeats the alerts since then."""

REFUSAL_SHOWN_S = 600.0
"""A dead letter is a problem for this time, and is logged once in it."""


NEW_MEANING = "its <query> selects other alerts than in release 0.3.0; check it against docs/queries.md"


class OutputDelivery:
    """One output of a node."""

    def __init__(self, context: OutputContext, make: MakeDestination, entropy: Entropy) -> None:
        self.context = context
        self._name, self._clock = context.config.name, context.clock
        self._connection = DestinationConnection(context, make)
        self._store = OutputStore(context)
        self._tests = make_filter_predicates(context.config.filter)
        self._query = next((test for test in self._tests if isinstance(test, QueryTest)), None)
        self._upgrade_note = ""
        self._backoff = Backoff(entropy, first_s=FIRST_RETRY_S, max_s=MAX_RETRY_S)
        self._reading: tuple[AlertFileReader, OutputBacklog] | None = None
        self._saved: OutputCursor | None = None
        self._checkpoint_at = -math.inf
        self._letters: list[DeadLetter] = []
        self._batch_size = sys.maxsize
        """Halves after a refused batch, and doubles after an accepted one."""
        self._delivered = self._refused = self._failures = self._lag_bytes = 0
        self._failure = self._disk_fault = self._refusal = ""
        self._refused_at = self._refusal_logged_at = self._measured_at = self._waited_at = -math.inf
        self._is_waiting = False
        self._may_resend = True
        """False when no dead letter is queued. The last run may have left some."""
        self._queueing = asyncio.Lock()
        self._unread_since: datetime | None = None
        """The time of the last batch if the files have more. It gives the lag until the next batch is read."""

    async def open(self) -> tuple[AlertFileReader, OutputBacklog]:
        """Load the cursor, once. A new output sends the alerts that are written after this call. Raises `StoreError`."""
        if self._reading is None:
            cursor = await asyncio.to_thread(self._store.load)
            is_upgraded = await asyncio.to_thread(self._store.note_query_language)
            if is_upgraded and self._query is not None and self._query.has_new_meaning:
                self._upgrade_note = NEW_MEANING
                log.warning("Output '%s': %s", self._name, NEW_MEANING)
            self._reading = AlertFileReader(self._store.files, cursor), OutputBacklog(cursor)
            await self._save_progress(cursor)
            # notices a file that lost its end, before it grows again
            await self._read_into_backlog(*self._reading)
        return self._reading

    async def run(self, stop: Stop) -> None:
        """Deliver until `stop`."""
        try:
            while not stop.is_set():
                if wait_s := await self.step():
                    await pause(self._clock, wait_s, stop)
        finally:
            await self.close()

    async def close(self) -> None:
        """Close the destination and the alert file."""
        if self._reading is not None:
            self._reading[0].close()
        await self._connection.close()

    async def step(self) -> float:
        """Try one batch; return the seconds until the next step."""
        try:
            wait_s = await self._deliver_next_batch(*await self.open())
        except (DestinationUnavailable, StoreError) as error:
            if not self._failure:
                log.warning("Output '%s' fails; its alerts wait in the alert files: %s", self._name, error)
            self._failure = str(error)
            self._failures += 1
            await self._connection.close()
            return max(
                self._backoff.next_s(),
                error.retry_after_s if isinstance(error, DestinationUnavailable) else 0,
            )
        if self._is_waiting:
            return wait_s  # nothing was tried, so an earlier failure still counts
        if self._failure:
            log.info("Output '%s' works again.", self._name)
        self._failure = ""
        self._backoff.reset()
        return wait_s

    async def _deliver_next_batch(self, follower: AlertFileReader, backlog: OutputBacklog) -> float:
        await self._save_progress(backlog.cursor)
        is_at_end = backlog.has_room(1) and not await self._read_into_backlog(follower, backlog)
        await self._measure_lag(backlog)
        if self._query is not None and not self._query.is_usable:
            raise DestinationUnavailable(self._query.problem)
        destination = await self._connection.destination()
        self._is_waiting = False
        if not (oldest := backlog.first(1)):
            self._unread_since = None
            return await self._resend_dead_letter_batch(destination) if is_at_end else 0.0
        if (delay_s := destination.delay_s(oldest[0])) > 0:
            self._is_waiting, self._waited_at = True, self._clock.monotonic()
            return min(delay_s, MEASURE_EVERY_S)
        size = min(self._batch_size, destination.max_batch)
        while not is_at_end and backlog.has_room(size):
            try:
                is_at_end = not await self._read_into_backlog(follower, backlog)
            except StoreError:
                break  # the alerts before a damaged file go first; the next step meets the error again
        batch = backlog.first(size)
        backlog.remove(await self._send_batch(batch))
        self._unread_since = None if is_at_end else batch[-1].at
        await self._save_progress(backlog.cursor)
        return await self._resend_dead_letter_batch(destination) if is_at_end and backlog.has_room(1) else 0.0

    async def resend_dead_letters(self) -> int:
        """Return the number of dead letters that get another try, whenever no new alert waits. Raises `StoreError`."""
        async with self._queueing:
            self._may_resend, self._refused_at = True, -math.inf
            return await asyncio.to_thread(self._store.queue_dead_letters)

    async def _resend_dead_letter_batch(self, destination: Destination) -> float:
        """Try one batch of queued dead letters; return the seconds until the next step."""
        if not self._may_resend:
            return POLL_S
        async with self._queueing:
            size = min(self._batch_size, destination.max_batch)
            lines = await asyncio.to_thread(self._store.queued_dead_letters, size)
            self._may_resend = bool(lines)
        batch: list[OutgoingAlert] = []
        for line in lines:
            if isinstance(decoded := _decode_dead_letter(line, self._clock.now()), DeadLetter):
                if not batch:
                    self._add_dead_letter(decoded)
                break
            batch.append(decoded)
        if not lines or (batch and destination.delay_s(batch[0]) > 0):
            return POLL_S
        done = await self._send_batch(batch) if batch else 1
        await self._save_dead_letters()
        async with self._queueing:
            await asyncio.to_thread(self._store.dequeue_dead_letters, lines[:done])
        return 0.0

    async def _read_into_backlog(self, follower: AlertFileReader, backlog: OutputBacklog) -> bool:
        """Add the next lines to the backlog; False at the end of the files."""
        if (mark_and_lines := await asyncio.to_thread(follower.read, READ_BYTES)) is None:
            return False
        chunk = decode_chunk(*mark_and_lines, self.context.node_name, self._tests)
        for identity, line in chunk.damaged:
            text = line.decode("utf-8", "replace")
            self._add_dead_letter(
                DeadLetter(self._clock.now(), identity, "this line of the alert file is no alert", text)
            )
        backlog.add(chunk)
        return True

    async def _send_batch(self, batch: Sequence[OutgoingAlert]) -> int:
        """Return the number of alerts that are delivered or refused for good."""
        try:
            receipt = await self._connection.send(batch)
        except BatchRefused as error:
            self._batch_size = max(1, len(batch) // 2)
            if len(batch) > 1:
                return 0
            receipt = BatchReceipt(1, {0: str(error)})
        else:
            self._batch_size = max(self._batch_size, 2 * len(batch))
        for index, reason in receipt.refused.items():
            self._add_dead_letter(DeadLetter(self._clock.now(), batch[index].id, reason, batch[index].fields))
        self._delivered += receipt.done - len(receipt.refused)
        return receipt.done

    def _add_dead_letter(self, letter: DeadLetter) -> None:
        self._letters.append(letter)
        self._refused += 1
        self._refused_at = now = self._clock.monotonic()
        path = self._store.dead_letters.relative_to(self.context.home.root)
        self._refusal = f"{path} has new dead letters: {letter.reason}"
        if now - self._refusal_logged_at > REFUSAL_SHOWN_S:
            self._refusal_logged_at = now
            log.warning("Output '%s': %s", self._name, self._refusal)

    async def _save_progress(self, cursor: OutputCursor) -> None:
        """Write the dead letters, then the cursor.

        Delivery continues without a saved cursor, but not without the letters.
        """
        await self._save_dead_letters()
        if cursor != self._saved:
            is_due = self._clock.monotonic() - self._checkpoint_at >= CHECKPOINT_EVERY_S
            try:
                await asyncio.to_thread(self._store.save, cursor, is_checkpoint=is_due)
                if is_due:
                    self._checkpoint_at = self._clock.monotonic()
                self._saved, self._disk_fault = cursor, ""
            except StoreError as error:
                self._disk_fault = f"the cursor is not saved, so a restart repeats alerts: {error}"

    async def _save_dead_letters(self) -> None:
        if self._letters:
            await asyncio.to_thread(self._store.add_dead_letters, self._letters)
            self._letters = []

    async def _measure_lag(self, backlog: OutputBacklog) -> None:
        now = self._clock.monotonic()
        if backlog.first(1) and now - self._measured_at >= MEASURE_EVERY_S:
            self._measured_at = now
            self._lag_bytes = await asyncio.to_thread(self._store.files.unread_bytes, backlog.cursor)

    def status(self) -> OutputStatus:
        """Return health, lag and counts."""
        oldest = self._reading[1].first(1) if self._reading is not None else []
        since = oldest[0].at if oldest else self._unread_since
        lag_s = max(0.0, self._clock.now().timestamp() - since.timestamp()) if since else 0.0
        is_recent = self._clock.monotonic() - self._refused_at < REFUSAL_SHOWN_S
        problem = self._disk_fault or (self._refusal if is_recent else "")
        hints = [self._upgrade_note]
        if self._query is not None:
            problem = problem or self._query.problem
            hints.append(self._query.hint)
        state: OutputState = "waiting" if self._is_waiting else "ok"
        if self._failure:
            state, problem = "failing", self._failure
        elif min(lag_s, self._clock.monotonic() - self._waited_at) > MAX_LAG_S:
            state, problem = "behind", problem or f"delivery is {lag_s // 60:.0f} minutes behind"
        return OutputStatus(
            name=self._name,
            kind=self.context.config.kind,
            target=self.context.config.destination.target[:MAX_TEXT],
            state=state,
            delivered=self._delivered,
            refused=self._refused,
            failures=self._failures,
            lag_s=round(lag_s, 1),
            lag_bytes=self._lag_bytes if since else 0,
            problem=problem[:MAX_TEXT],
            hint="; ".join(filter(None, hints))[:MAX_TEXT],
        )


def _decode_dead_letter(line: bytes, now: datetime) -> OutgoingAlert | DeadLetter:
    """Return the alert of a dead letter with its former id; the letter itself if it has no alert."""
    try:
        letter = msgspec.json.decode(line, type=DeadLetter)
    except (ValueError, RecursionError):
        return DeadLetter(now, "", "this line is no dead letter", line.decode("utf-8", "replace"))
    return decode_alert(msgspec.json.encode(letter.alert), letter.id, 0) or letter
