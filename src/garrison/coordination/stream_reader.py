"""Reads a stream of the engine in order, through a consumer that the engine controls.

Source: NATS ADR-17 (ordered consumers).
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, suppress

from nats.aio.msg import Msg
from nats.aio.subscription import Subscription
from nats.js.api import AckPolicy, ConsumerConfig, ConsumerInfo, DeliverPolicy

from garrison.coordination.link import BucketEntry, CaughtUp, Change, Removed
from garrison.coordination.session import OPERATION_TIMEOUT_S, EngineSession
from garrison.coordination.transfer import ENGINE, Transfers
from garrison.coordination.transfer_window import MAX_TIMEOUT_S
from garrison.core.errors import ClusterUnavailable, CoordinationError
from garrison.core.tasks import start

log = logging.getLogger(__name__)

HEARTBEAT_S = 1.0
"""Interval of the engine's heartbeats."""

STALE_S = 3.5
"""Silence after which a watch begins again; more than three heartbeats."""

_CONSUMER_IDLE_S = 15.0
"""Time after which the engine deletes a consumer without a reader."""

END_WITHIN_S = 0.25
"""Wait for the deletion of a consumer, which a member without a majority never confirms."""

MAX_PLACEMENTS = 12
"""The engine puts a consumer on a random member. A reader of much data tries this often to get the member that it is
connected to, so that the data does not cross a slow link again."""

_OVERHEAD_BYTES = 200
"""Subject, reply subject and headers of one message on the connection."""


def parse_delivery_info(reply: str) -> tuple[int, int, int]:
    """The sequence in the stream, the sequence of the consumer, and the number of pending messages, from a reply
    subject.

        $JS.ACK[.domain.account].stream.consumer.delivered.STREAM.CONSUMER.time.PENDING[.token]

    The client library's own parser takes a tenth of the time in which a large bucket is read. `ClusterUnavailable` for
    another form: the watch then begins again.
    """
    words = reply.split(".")
    first = 5 if len(words) == 9 else 7
    try:
        if words[:2] != ["$JS", "ACK"] or len(words) == 10:
            raise ValueError(reply)
        return int(words[first]), int(words[first + 1]), int(words[first + 3])
    except (ValueError, IndexError) as error:
        raise ClusterUnavailable("a message of the engine without its sequence") from error


class MessageFeed:
    """Messages of one consumer in order, until `ending` is done.

    The engine's flow control limits their number; see `handle_control_message`.
    """

    def __init__(self, ending: asyncio.Task[None]) -> None:
        self._messages: deque[Msg] = deque()
        self._arrived = asyncio.Event()
        self._ending = ending
        ending.add_done_callback(lambda _: self._arrived.set())

    async def take(self, message: Msg) -> None:
        self._messages.append(message)
        self._arrived.set()

    async def next(self) -> Msg | None:
        """The next message; None at the end, or after STALE_S of silence."""
        if not self._messages and not self._ending.done():
            self._arrived.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(STALE_S):
                    await self._arrived.wait()
        return None if self._ending.done() or not self._messages else self._messages.popleft()

    async def end(self) -> None:
        """Stops waiting for the end."""
        self._ending.cancel()
        await asyncio.gather(self._ending, return_exceptions=True)


def consumer_config(inbox: str, subjects: str, after: int) -> ConsumerConfig:
    return ConsumerConfig(
        deliver_subject=inbox,
        deliver_policy=DeliverPolicy.BY_START_SEQUENCE if after else DeliverPolicy.ALL,
        opt_start_seq=after + 1 if after else None,
        ack_policy=AckPolicy.NONE,
        filter_subject=subjects,
        max_deliver=1,
        flow_control=True,
        idle_heartbeat=HEARTBEAT_S,
        inactive_threshold=_CONSUMER_IDLE_S,
        mem_storage=True,
        num_replicas=1,
    )


async def add_pull_consumer(
    session: EngineSession, stream: str, subjects: str, after: int, *, is_near: bool = True
) -> ConsumerInfo:
    """A consumer that sends on request; with `is_near`, on the connected member if possible. Call it in an operation."""
    config = ConsumerConfig(
        deliver_policy=DeliverPolicy.BY_START_SEQUENCE,
        opt_start_seq=after + 1,
        ack_policy=AckPolicy.NONE,
        filter_subject=subjects,
        inactive_threshold=2 * MAX_TIMEOUT_S,
        mem_storage=True,
        num_replicas=1,
    )
    consumer = await session.streams.add_consumer(stream, config)
    for _ in range(MAX_PLACEMENTS if is_near else 0):
        if consumer.cluster is None or consumer.cluster.leader in (None, session.client.server_name):
            break
        _, consumer = await asyncio.gather(
            session.streams.delete_consumer(stream, consumer.name),
            session.streams.add_consumer(stream, config),
        )
    return consumer


async def read_backlog(
    session: EngineSession, transfers: Transfers, feed: MessageFeed, stream: str, subjects: str, after: int
) -> AsyncGenerator[tuple[int, Msg], None]:
    """The present messages of the stream with their sequences, in pages at the pace of the link.

    A consumer that pushes would send megabytes at once, and leases would wait behind them. `ClusterUnavailable` when a
    message is lost, and at the end or silence of `feed`.
    """
    consumer, subscription = "", None
    try:
        with session.operation(f"reading {stream}"):
            subscription = await session.client.subscribe(session.client.new_inbox(), cb=feed.take)
            info = await add_pull_consumer(session, stream, subjects, after)
        consumer, received, message_bytes = info.name, 0, 2 * _OVERHEAD_BYTES
        while (left := (info.num_pending or 0) - received) > 0:
            count = max(1, min(left, transfers.window_bytes(ENGINE) // message_bytes))
            async with transfers.paced(ENGINE, count * message_bytes):
                with session.operation(f"reading {stream}"):
                    await session.client.publish(
                        pull_subject(stream, consumer),
                        b'{"batch":%d,"no_wait":true}' % count,
                        reply=subscription.subject,
                    )
                page = await _read_page(feed, received, count)
            for entry in page:
                yield entry
            if len(page) < count:  # entries were replaced or have expired meanwhile
                return
            received += count
            message_bytes = _OVERHEAD_BYTES + sum(len(message.data) for _, message in page) // count
    finally:
        if subscription is not None:
            await close_consumer(session, stream, consumer, subscription)


async def _read_page(feed: MessageFeed, received: int, count: int) -> list[tuple[int, Msg]]:
    page: list[tuple[int, Msg]] = []
    while len(page) < count:
        if (message := await feed.next()) is None:
            raise ClusterUnavailable("the cluster engine stopped sending a table")
        if message.headers and "Status" in message.headers:
            break
        sequence, consumed, _ = parse_delivery_info(message.reply)
        if consumed != received + len(page) + 1:
            raise ClusterUnavailable("an entry of a table was lost")
        page.append((sequence, message))
    return page


async def handle_control_message(session: EngineSession, message: Msg, received: int) -> bool:
    """Answers flow control; False when a heartbeat shows that messages were lost."""
    headers = message.headers or {}
    if reply := message.reply or headers.get("Nats-Consumer-Stalled"):
        with session.operation("flow control"):
            await session.client.publish(reply, b"")
    last = headers.get("Nats-Last-Consumer")
    return last is None or last == str(received)


def is_idle(control: Msg) -> bool:
    """True for the heartbeat of a consumer that has nothing to send."""
    return not control.reply and "Nats-Consumer-Stalled" not in (control.headers or {})


async def close_consumer(
    session: EngineSession, stream: str, consumer: str, subscription: Subscription | None
) -> None:
    """Ends the subscription and deletes the consumer. After a failure the engine deletes it later."""
    if session.lost.is_set():
        return

    async def forget() -> None:
        try:
            with session.operation("ending a watch"):
                if subscription is not None:
                    await subscription.unsubscribe()
                if consumer:
                    await session.streams.delete_consumer(stream, consumer)
        except CoordinationError:
            pass

    # Shielded, because a cancellation often ends the watch. The request goes on until its own timeout.
    try:
        async with asyncio.timeout(END_WITHIN_S):
            await asyncio.shield(start(forget(), name="coordination.forget"))
    except TimeoutError:
        log.debug("A watch of %s could not be ended in time", stream)


async def collect_current_entries(
    changes: AsyncGenerator[Change, None], name: str, minimum: int = 0
) -> list[BucketEntry]:
    """All entries with which `changes` begin, by key, including later changes up to the revision `minimum`.

    `ClusterUnavailable` when the changes end earlier, or take too long.
    """
    entries_by_key: dict[str, BucketEntry] = {}
    is_whole, revision = False, 0
    with suppress(TimeoutError):
        async with asyncio.timeout(None) as patience, aclosing(changes):
            async for change in changes:
                if isinstance(change, CaughtUp):
                    is_whole = True
                    patience.reschedule(asyncio.get_running_loop().time() + OPERATION_TIMEOUT_S)
                elif isinstance(change, BucketEntry):
                    revision, entries_by_key[change.key] = change.revision, change
                else:
                    revision = change.revision
                    entries_by_key.pop(change.key, None)
                if is_whole and revision >= minimum:
                    return sorted(entries_by_key.values(), key=lambda entry: entry.key)
    raise ClusterUnavailable(f"reading {name}: the cluster engine went away")


async def with_missed_removals(
    changes: AsyncIterator[Change], delivered: set[str], present: set[str] | None = None
) -> AsyncIterator[Change]:
    """`changes`, with a `Removed` before `CaughtUp` for each key of `delivered` that does not exist any more.

    If `changes` begin with a part of the entries, `present` has the keys of all entries.
    """
    present = set() if present is None else present
    is_caught_up = False
    async for change in changes:
        if isinstance(change, BucketEntry):
            (delivered if is_caught_up else present).add(change.key)
            yield change
        elif isinstance(change, Removed):
            known = change.key in delivered or change.key in present
            present.discard(change.key)
            delivered.discard(change.key)
            if known:
                yield change
        else:
            for key in sorted(delivered - present):
                yield Removed(key=key, revision=0)
            delivered.clear()
            delivered.update(present)
            is_caught_up = True
            yield change


def pull_subject(stream: str, consumer: str) -> str:
    """Return the subject on which a pull consumer takes requests for messages."""
    return f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}"
