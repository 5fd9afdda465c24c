"""Reads and writes the chunks of one object in a NATS object store, on behalf of the `transfer` module.

    $O.<store>.C.<nuid>     the chunks, in order
    $O.<store>.M.<name>     the metadata, written last

The client library sends and requests a whole object at once, which blocks a slow connection until it is cut.
Source: NATS ADR-20.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from contextlib import suppress

import nats.errors
import nats.js.errors
from nats.aio.client import NO_RESPONDERS_STATUS
from nats.aio.msg import Msg
from nats.aio.subscription import Subscription

from garrison.coordination.connection import EngineConnection
from garrison.coordination.session import READY_WAIT_S, EngineSession
from garrison.coordination.stream_reader import (
    CONSUMER_DELETE_TIMEOUT_S,
    add_pull_consumer,
    close_consumer,
    parse_delivery_info,
    pull_subject,
)
from garrison.coordination.transfer import Chunk
from garrison.core.errors import ClusterUnavailable, CoordinationError
from garrison.core.tasks import run_concurrently

log = logging.getLogger(__name__)

CHUNK_BYTES = 16 << 10
"""Size of one chunk message.

Other messages wait behind a chunk, for one second at 128 kbit/s.
"""

MIN_LOCAL_BYTES = 256 << 10
"""The object size from which transfers prefer the NATS server that this node is connected to.

Downloads read from that server, and uploads first make it the stream leader.
"""

MAX_LAG = 2
"""Number of entries by which a replica may lag before a writer waits.

Replication has no flow control, and all tables share its connection.
"""

CATCHING_UP_LAG, SILENT_S = 64, 4.0
"""An upload does not wait for a replica that lags by this many entries or was silent for SILENT_S.

Such a replica was offline and is still catching up.
One that has been offline since the stream was created reports no silence.
"""

MAX_FIRST_PULLS, FIRST_PULL_RETRY_S = 20, 0.05
"""The connected member may hear of a consumer on another member later than its creator. It then has no responder."""

LAG_POLL_S = 0.05
"""Interval between two polls of the replication lag. Each poll sends a request to all members, also over a slow link."""


class ObjectReader:
    """Reads the chunks on `subject` through a pull consumer."""

    def __init__(
        self, connection: EngineConnection, stream: str, subject: str, size_bytes: int, chunk_bytes: int
    ) -> None:
        self._connection = connection
        self._stream = stream
        self._subject = subject
        self._size_bytes = size_bytes
        self._chunk_bytes = chunk_bytes
        self._sequences: list[int] = []
        self._expected: deque[asyncio.Future[Msg]] = deque()
        self._requested = 0
        self._open: tuple[EngineSession, str, Subscription] | None = None

    async def prepare(self, offset: int) -> None:
        """Prepare to download the object from byte `offset` on, by creating a JetStream pull consumer at that chunk."""
        await self.close()
        del self._sequences[offset // self._chunk_bytes :]
        expected: deque[asyncio.Future[Msg]] = deque()
        self._expected, self._requested = expected, 0
        session = self._connection.require_session()

        async def resolve_next_chunk_future(message: Msg) -> None:
            if expected and not (future := expected.popleft()).done():
                future.set_result(message)

        with session.translate_errors(f"reading from {self._stream}"):
            after = self._sequences[-1] if self._sequences else 0
            is_near = self._size_bytes >= MIN_LOCAL_BYTES
            consumer = await add_pull_consumer(
                session, self._stream, self._subject, after, prefer_local=is_near
            )
            self._open = (
                session,
                consumer.name,
                await session.client.subscribe(session.client.new_inbox(), cb=resolve_next_chunk_future),
            )

    async def move(self, offset: int, length: int, timeout_s: float) -> Chunk:
        """Download `length` bytes of the object from `offset`; implements `transfer.Move`.

        Calls must come in offset order.
        """
        count = -(-length // self._chunk_bytes)
        numbers = range(self._requested + 1, self._requested + count + 1)
        tries = 1 if self._requested else MAX_FIRST_PULLS
        self._requested += count
        for tries_left in reversed(range(tries)):
            messages = await self._pull(count, timeout_s)
            if not (status := (messages[0].headers or {}).get("Status")):
                break
            if status != NO_RESPONDERS_STATUS or not tries_left:
                raise ClusterUnavailable(
                    f"reading from {self._stream}: the engine gave the status {status[:3]}"
                )
            await asyncio.sleep(FIRST_PULL_RETRY_S)
        sequences = [parse_delivery_info(message.reply) for message in messages]
        if [number for _, number, _ in sequences] != list(numbers):
            raise ClusterUnavailable(f"reading from {self._stream}: a chunk was lost")
        index = offset // self._chunk_bytes
        self._sequences += [0] * (index + count - len(self._sequences))
        self._sequences[index : index + count] = [sequence for sequence, _, _ in sequences]
        return Chunk(b"".join(message.data for message in messages), self._size_bytes)

    async def _pull(self, count: int, timeout_s: float) -> list[Msg]:
        """Return the consumer's next `count` messages, or only the status with which the engine refuses the request."""
        assert self._open is not None
        session, consumer, subscription = self._open
        futures = [asyncio.get_running_loop().create_future() for _ in range(count)]
        self._expected.extend(futures)

        async def receive() -> list[Msg]:
            await asyncio.wait(futures[:1])
            if "Status" in (futures[0].result().headers or {}):
                self._expected.clear()
                return [futures[0].result()]
            await asyncio.wait(futures)
            return [future.result() for future in futures]

        with session.translate_errors(f"reading from {self._stream}"):
            subject = pull_subject(self._stream, consumer)
            await session.client.publish(subject, b"%d" % count, reply=subscription.subject)
            return await session.wait_unless_disconnected(receive(), timeout_s)

    async def close(self) -> None:
        """Delete this reader's pull consumer and cancel its subscription."""
        if self._open is not None:
            (session, consumer, subscription), self._open = self._open, None
            await close_consumer(session, self._stream, consumer, subscription)


class ObjectWriter:
    """Uploads `content` to the NATS object store as chunks on `subject`.

    It slows down to the pace of the slowest replica.
    """

    def __init__(self, connection: EngineConnection, stream: str, subject: str, content: bytes) -> None:
        self._connection = connection
        self._stream = stream
        self._subject = subject
        self._content = content
        self._polling = asyncio.Lock()
        self._sequences: dict[int, int] = {}
        """Maps the byte offset of each chunk to its sequence number in the stream."""

    async def prepare(self, offset: int) -> None:
        """Prepare to resume the upload at `offset` by deleting later chunks.

        After an interruption, the cluster engine may have stored only some of the later chunks.
        """
        session = self._connection.require_session()
        if self._connection.replicas > 1 and len(self._content) - offset >= MIN_LOCAL_BYTES:
            with session.translate_errors(f"moving the leader of {self._stream}"):
                await session.wait_unless_disconnected(
                    self._make_connected_member_leader(session), READY_WAIT_S
                )
        with session.translate_errors(f"writing to {self._stream}"), suppress(nats.js.errors.NotFoundError):
            while offset:
                last = await session.streams.get_last_msg(self._stream, self._subject)
                if last.seq is None or last.seq <= self._sequences[offset - CHUNK_BYTES]:
                    break
                await session.streams.delete_msg(self._stream, last.seq)

    async def _make_connected_member_leader(self, session: EngineSession) -> None:
        """Make the connected member the stream leader, if its replica is up to date.

        The leader sends a copy of each chunk to every other member. With a distant leader, the object would travel back
        over the slow link twice.
        """
        server_name = session.client.server_name
        cluster = (await session.streams.stream_info(self._stream)).cluster
        if cluster is None or not any(
            peer.name == server_name and peer.current for peer in cluster.replicas or ()
        ):
            return
        await session.move_stream_leader(self._stream, to=server_name)
        while True:
            await asyncio.sleep(LAG_POLL_S)
            with suppress(nats.errors.TimeoutError):  # no member answers between two leaders
                info = await session.client.jetstream(timeout=1.0).stream_info(self._stream)
                if info.cluster is not None and info.cluster.leader:
                    return

    async def move(self, offset: int, length: int, timeout_s: float) -> Chunk:
        """Upload `length` bytes of the content from `offset`; implements `transfer.Move`.

        Calls must come in offset order.
        """
        session = self._connection.require_session()

        async def write_chunk(chunk_offset: int) -> None:
            chunk = self._content[chunk_offset : chunk_offset + CHUNK_BYTES]
            self._sequences[chunk_offset] = (
                await session.streams.publish(self._subject, chunk, timeout_s)
            ).seq

        with session.translate_errors(f"writing to {self._stream}"):
            writes = map(write_chunk, range(offset, offset + length, CHUNK_BYTES))
            await session.wait_unless_disconnected(run_concurrently(*writes, name="chunks"), timeout_s)
            if self._connection.replicas > 1 and len(self._content) > CHUNK_BYTES:
                async with self._polling:
                    await session.wait_unless_disconnected(self._wait_until_replicated(session), timeout_s)
        return Chunk(self._content[offset : offset + length], len(self._content))

    async def _wait_until_replicated(self, session: EngineSession) -> None:
        while True:
            cluster = (await session.streams.stream_info(self._stream)).cluster
            if not any(
                MAX_LAG < (peer.lag or 0) < CATCHING_UP_LAG and 0 < (peer.active or 0) < SILENT_S * 1e9
                for peer in (cluster.replicas if cluster else None) or ()
            ):
                return
            await asyncio.sleep(LAG_POLL_S)

    async def verify_and_count_chunks(self, session: EngineSession) -> int:
        """Return the number of chunks written.

        Raises `CoordinationError` unless the stream holds exactly those chunks, in order.
        """
        sequences = [sequence for _, sequence in sorted(self._sequences.items())]
        if len(sequences) > 1:
            stored = (await session.streams.stream_info(self._stream, self._subject)).state.subjects or {}
            if stored.get(self._subject) != len(sequences) or sequences != sorted(sequences):
                raise CoordinationError(f"{self._stream} did not store the chunks of a file in order")
        return len(sequences)

    async def delete_uploaded_chunks(self) -> None:
        """Delete the chunks of an unfinished upload. Give up if the cluster engine does not respond quickly."""
        try:
            session = self._connection.require_session()
            with session.translate_errors(f"deleting from {self._stream}"):
                await session.wait_unless_disconnected(
                    session.streams.purge_stream(self._stream, subject=self._subject),
                    4 * CONSUMER_DELETE_TIMEOUT_S,
                )
        except CoordinationError as error:
            log.debug("The chunks of an unfinished file stay in the engine: %s", error)
