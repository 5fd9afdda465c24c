"""Reads a JetStream stream in order, through a consumer with server-side flow control.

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

from garrison.coordination.link import TIMELINE_KEY, BucketEntry, CaughtUp, Change, Removed
from garrison.coordination.session import OPERATION_TIMEOUT_S, EngineSession
from garrison.coordination.transfer import ENGINE, Transfers
from garrison.coordination.transfer_window import MAX_TIMEOUT_S
from garrison.core.errors import ClusterUnavailable, CoordinationError
from garrison.core.tasks import start_task

log = logging.getLogger(__name__)

HEARTBEAT_S = 1.0
"""Interval of the idle heartbeats that JetStream sends to a consumer."""

STALE_S = 3.5
"""Silence after which a watch restarts; longer than three heartbeats."""

_CONSUMER_IDLE_S = 15.0
"""Time after which the engine deletes a consumer without a reader."""

CONSUMER_DELETE_TIMEOUT_S = 0.25
"""Timeout for the deletion of a consumer, which a member without a quorum never confirms."""

MAX_PLACEMENTS = 12
"""Attempts to get a consumer placed on the connected member, so that bulk data does not cross a slow link again.

JetStream picks the member at random.
"""

_OVERHEAD_BYTES = 200
"""Estimated size of the subject, reply subject and headers of one message on the connection."""


def parse_delivery_info(reply: str) -> tuple[int, int, int]:
    """Parse a JetStream reply subject into the stream sequence, the consumer sequence and the number of pending
    messages.

        $JS.ACK[.domain.account].stream.consumer.delivered.STREAM.CONSUMER.time.PENDING[.token]

    The client library's parser is not used, because it accounts for a tenth of the time needed to read a large bucket.
    Raises `ClusterUnavailable` for any other format; the watch then restarts.
    """
    tokens = reply.split(".")
    first = 5 if len(tokens) == 9 else 7
    try:
        if tokens[:2] != ["$JS", "ACK"] or len(tokens) == 10:
            raise ValueError(reply)
        return int(tokens[first]), int(tokens[first + 1]), int(tokens[first + 3])
    except (ValueError, IndexError) as error:
        raise ClusterUnavailable("a message of the engine without its sequence") from error


class MessageFeed:
    """A queue of the messages from one JetStream consumer, in delivery order. It ends when `end_task` finishes.

    The engine's flow control limits their number; see `reply_to_flow_control`.
    """

    def __init__(self, end_task: asyncio.Task[None]) -> None:
        self._messages: deque[Msg] = deque()
        self._arrived = asyncio.Event()
        self._end_task = end_task
        end_task.add_done_callback(lambda _: self._arrived.set())

    async def enqueue_message(self, message: Msg) -> None:
        self._messages.append(message)
        self._arrived.set()

    async def next_message(self) -> Msg | None:
        """Return the next message, or None if the feed has ended or was silent for STALE_S."""
        if not self._messages and not self._end_task.done():
            self._arrived.clear()
            with suppress(TimeoutError):
                async with asyncio.timeout(STALE_S):
                    await self._arrived.wait()
        return None if self._end_task.done() or not self._messages else self._messages.popleft()

    async def close(self) -> None:
        """Close the message feed, and cancel the background task that detects the feed's end."""
        self._end_task.cancel()
        await asyncio.gather(self._end_task, return_exceptions=True)


def build_push_consumer_config(inbox: str, subjects: str, after_sequence: int) -> ConsumerConfig:
    return ConsumerConfig(
        deliver_subject=inbox,
        deliver_policy=DeliverPolicy.BY_START_SEQUENCE if after_sequence else DeliverPolicy.ALL,
        opt_start_seq=after_sequence + 1 if after_sequence else None,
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
    session: EngineSession, stream: str, subjects: str, after_sequence: int, *, prefer_local: bool = True
) -> ConsumerInfo:
    """Create a JetStream pull consumer.

    With `prefer_local`, try to place it on the connected member. Call it inside `session.translate_errors`.
    """
    config = ConsumerConfig(
        deliver_policy=DeliverPolicy.BY_START_SEQUENCE,
        opt_start_seq=after_sequence + 1,
        ack_policy=AckPolicy.NONE,
        filter_subject=subjects,
        inactive_threshold=2 * MAX_TIMEOUT_S,
        mem_storage=True,
        num_replicas=1,
    )
    consumer = await session.streams.add_consumer(stream, config)
    for _ in range(MAX_PLACEMENTS if prefer_local else 0):
        if consumer.cluster is None or consumer.cluster.leader in (None, session.client.server_name):
            break
        _, consumer = await asyncio.gather(
            session.streams.delete_consumer(stream, consumer.name),
            session.streams.add_consumer(stream, config),
        )
    return consumer


async def read_backlog(
    session: EngineSession,
    transfers: Transfers,
    feed: MessageFeed,
    stream: str,
    subjects: str,
    after_sequence: int,
) -> AsyncGenerator[tuple[int, Msg], None]:
    """Yield the messages already in the stream with their sequence numbers, fetched in pages sized to the link's speed.

    A push consumer would send megabytes at once, and lease renewals would wait behind them. Raises `ClusterUnavailable`
    if a message is lost, or if `feed` ends or falls silent.
    """
    consumer, subscription = "", None
    try:
        with session.translate_errors(f"reading {stream}"):
            subscription = await session.client.subscribe(session.client.new_inbox(), cb=feed.enqueue_message)
            info = await add_pull_consumer(session, stream, subjects, after_sequence)
        consumer, received, message_bytes = info.name, 0, 2 * _OVERHEAD_BYTES
        while (remaining := (info.num_pending or 0) - received) > 0:
            count = max(1, min(remaining, transfers.window_bytes(ENGINE) // message_bytes))
            async with transfers.reserve_window(ENGINE, count * message_bytes):
                with session.translate_errors(f"reading {stream}"):
                    await session.client.publish(
                        pull_subject(stream, consumer),
                        b'{"batch":%d,"no_wait":true}' % count,
                        reply=subscription.subject,
                    )
                page = await _read_page_of_messages(feed, received, count)
            for entry in page:
                yield entry
            if len(page) < count:  # entries were replaced or have expired meanwhile
                return
            received += count
            message_bytes = _OVERHEAD_BYTES + sum(len(message.data) for _, message in page) // count
    finally:
        if subscription is not None:
            await close_consumer(session, stream, consumer, subscription)


async def _read_page_of_messages(feed: MessageFeed, received_count: int, count: int) -> list[tuple[int, Msg]]:
    page: list[tuple[int, Msg]] = []
    while len(page) < count:
        if (message := await feed.next_message()) is None:
            raise ClusterUnavailable("the cluster engine stopped sending a table")
        if message.headers and "Status" in message.headers:
            break
        sequence, consumed, _ = parse_delivery_info(message.reply)
        if consumed != received_count + len(page) + 1:
            raise ClusterUnavailable("an entry of a table was lost")
        page.append((sequence, message))
    return page


async def reply_to_flow_control(session: EngineSession, message: Msg, received_count: int) -> bool:
    """Reply to a JetStream flow control message or heartbeat.

    Return False if a heartbeat shows that the number of sent messages differs from `received_count`, which means that
    messages were lost.
    """
    headers = message.headers or {}
    if reply := message.reply or headers.get("Nats-Consumer-Stalled"):
        with session.translate_errors("flow control"):
            await session.client.publish(reply, b"")
    last = headers.get("Nats-Last-Consumer")
    return last is None or last == str(received_count)


def is_idle_heartbeat(control_message: Msg) -> bool:
    """Return True if the control message is the heartbeat of a consumer that has nothing to send."""
    return not control_message.reply and "Nats-Consumer-Stalled" not in (control_message.headers or {})


async def close_consumer(
    session: EngineSession, stream: str, consumer: str, subscription: Subscription | None
) -> None:
    """Unsubscribe and delete the consumer. If that fails, JetStream deletes the inactive consumer later."""
    if session.lost.is_set():
        return

    async def unsubscribe_and_delete() -> None:
        try:
            with session.translate_errors("ending a watch"):
                if subscription is not None:
                    await subscription.unsubscribe()
                if consumer:
                    await session.streams.delete_consumer(stream, consumer)
        except CoordinationError:
            pass

    # Shielded, because a cancellation often ends the watch. The request goes on until its own timeout.
    try:
        async with asyncio.timeout(CONSUMER_DELETE_TIMEOUT_S):
            await asyncio.shield(start_task(unsubscribe_and_delete(), name="coordination.forget"))
    except TimeoutError:
        log.debug("A watch of %s could not be ended in time", stream)


async def collect_current_entries(
    changes: AsyncGenerator[Change, None], bucket_name: str, min_revision: int = 0
) -> list[BucketEntry]:
    """Consume a bucket watch and return the bucket's current entries, sorted by key.

    Reading stops when the watch has caught up and has reached `min_revision`.

    Raises `ClusterUnavailable` if the watch ends earlier or takes too long.
    """
    entries_by_key: dict[str, BucketEntry] = {}
    is_caught_up, revision = False, 0
    with suppress(TimeoutError):
        async with asyncio.timeout(None) as deadline, aclosing(changes):
            async for change in changes:
                if isinstance(change, CaughtUp):
                    is_caught_up = True
                    deadline.reschedule(asyncio.get_running_loop().time() + OPERATION_TIMEOUT_S)
                elif isinstance(change, BucketEntry):
                    revision, entries_by_key[change.key] = change.revision, change
                else:
                    revision = change.revision
                    entries_by_key.pop(change.key, None)
                if is_caught_up and revision >= min_revision:
                    entries_by_key.pop(TIMELINE_KEY, None)
                    return sorted(entries_by_key.values(), key=lambda entry: entry.key)
    raise ClusterUnavailable(f"reading {bucket_name}: the cluster engine went away")


async def with_missed_removals(
    changes: AsyncIterator[Change], delivered_keys: set[str], existing_keys: set[str] | None = None
) -> AsyncIterator[Change]:
    """Yield the changes of a bucket watch, and add the deletions that were missed during a disconnect.

    Before `CaughtUp`, yield `Removed` for each key in `delivered_keys` that no longer exists.

    If the watch resumed from a revision and so does not repeat all entries, pass all current keys as `existing_keys`.
    """
    existing_keys = set() if existing_keys is None else existing_keys
    async for change in changes:
        if isinstance(change, BucketEntry):
            delivered_keys.add(change.key)  # at once, because the read may break off before `CaughtUp`
            existing_keys.add(change.key)
            yield change
        elif isinstance(change, Removed):
            is_known = change.key in delivered_keys or change.key in existing_keys
            existing_keys.discard(change.key)
            delivered_keys.discard(change.key)
            if is_known:
                yield change
        else:
            for key in sorted(delivered_keys - existing_keys):
                yield Removed(key=key, revision=0)
            delivered_keys.clear()
            delivered_keys.update(existing_keys)
            yield change


def pull_subject(stream: str, consumer: str) -> str:
    """Return the subject on which a pull consumer takes requests for messages."""
    return f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}"
