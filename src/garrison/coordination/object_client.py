"""Reads and writes the chunks of one object in the engine, for `transfer`.

    $O.<store>.C.<nuid>     the chunks, in order
    $O.<store>.M.<name>     the description, written last

The client library sends and asks for a whole object at once, which blocks a slow connection until it is cut.
Source: NATS ADR-20.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from contextlib import suppress

import nats.errors
import nats.js.errors
from nats.aio.msg import Msg
from nats.aio.subscription import Subscription

from garrison.coordination.connection import EngineConnection
from garrison.coordination.session import READY_WAIT_S, EngineSession
from garrison.coordination.stream_reader import (
    END_WITHIN_S,
    add_pull_consumer,
    close_consumer,
    parse_delivery_info,
    pull_subject,
)
from garrison.coordination.transfer import Chunk
from garrison.core.errors import ClusterUnavailable, CoordinationError
from garrison.core.tasks import run_all

log = logging.getLogger(__name__)

CHUNK_BYTES = 16 << 10
"""One message of an object. Other messages wait behind it: for one second at 128 kbit/s. 0.3.0 wrote 128 KiB."""

MIN_LOCAL_BYTES = 256 << 10
"""An object of this size is read from the connected member, and written with that member as the leader."""

MAX_LAG = 2
"""Entries by which a member may be behind before a writer waits. Replication has no flow control, and all tables share
its connection."""

CATCHING_UP_LAG, SILENT_S = 64, 4.0
"""A writer does not wait for a member that is further behind or silent for longer, because that member was away."""

LAG_POLL_S = 0.05
"""Pause between two looks at the members. Each look sends a request to all of them, also over the slow link."""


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
        """Create a consumer that begins at the offset."""
        await self.close()
        del self._sequences[offset // self._chunk_bytes :]
        expected: deque[asyncio.Future[Msg]] = deque()
        self._expected, self._requested = expected, 0
        session = self._connection.session()

        async def take(message: Msg) -> None:
            if expected and not (future := expected.popleft()).done():
                future.set_result(message)

        with session.operation(f"reading from {self._stream}"):
            after = self._sequences[-1] if self._sequences else 0
            is_near = self._size_bytes >= MIN_LOCAL_BYTES
            consumer = await add_pull_consumer(session, self._stream, self._subject, after, is_near=is_near)
            self._open = (
                session,
                consumer.name,
                await session.client.subscribe(session.client.new_inbox(), cb=take),
            )

    async def move(self, offset: int, length: int, timeout_s: float) -> Chunk:
        """See `transfer.Move`. The calls come in the order of their offsets."""
        assert self._open is not None
        session, consumer, subscription = self._open
        count = -(-length // self._chunk_bytes)
        futures = [asyncio.get_running_loop().create_future() for _ in range(count)]
        self._expected.extend(futures)
        numbers = range(self._requested + 1, self._requested + count + 1)
        self._requested += count
        with session.operation(f"reading from {self._stream}"):
            subject = pull_subject(self._stream, consumer)
            await session.client.publish(subject, b"%d" % count, reply=subscription.subject)
            await session.wait_for(asyncio.wait(futures), timeout_s)
        messages: list[Msg] = [future.result() for future in futures]
        sequences = [parse_delivery_info(message.reply) for message in messages]
        if [number for _, number, _ in sequences] != list(numbers):
            raise ClusterUnavailable(f"reading from {self._stream}: a chunk was lost")
        index = offset // self._chunk_bytes
        self._sequences += [0] * (index + count - len(self._sequences))
        self._sequences[index : index + count] = [sequence for sequence, _, _ in sequences]
        return Chunk(b"".join(message.data for message in messages), self._size_bytes)

    async def close(self) -> None:
        """Delete the consumer."""
        if self._open is not None:
            (session, consumer, subscription), self._open = self._open, None
            await close_consumer(session, self._stream, consumer, subscription)


class ObjectWriter:
    """Writes `content` as chunks on `subject`, at the pace of the slowest member."""

    def __init__(self, connection: EngineConnection, stream: str, subject: str, content: bytes) -> None:
        self._connection = connection
        self._stream = stream
        self._subject = subject
        self._content = content
        self._polling = asyncio.Lock()
        self._sequences: dict[int, int] = {}
        """Offset -> the chunk's sequence in the stream."""

    async def prepare(self, offset: int) -> None:
        """Delete the chunks from the offset on. The engine may have stored some of them, and lost others."""
        session = self._connection.session()
        if self._connection.replicas > 1 and len(self._content) - offset >= MIN_LOCAL_BYTES:
            with session.operation(f"moving the leader of {self._stream}"):
                await session.wait_for(self._move_leader_here(session), READY_WAIT_S)
        with session.operation(f"writing to {self._stream}"), suppress(nats.js.errors.NotFoundError):
            while offset:
                last = await session.streams.get_last_msg(self._stream, self._subject)
                if last.seq is None or last.seq <= self._sequences[offset - CHUNK_BYTES]:
                    break
                await session.streams.delete_msg(self._stream, last.seq)

    async def _move_leader_here(self, session: EngineSession) -> None:
        """Make the connected member the leader, if it is up to date.

        The leader sends a copy to each other member. A distant leader would send the object back over its link twice.
        """
        here = session.client.server_name
        cluster = (await session.streams.stream_info(self._stream)).cluster
        if cluster is None or not any(peer.name == here and peer.current for peer in cluster.replicas or ()):
            return
        await session.move_leader(self._stream, to=here)
        while True:
            await asyncio.sleep(LAG_POLL_S)
            with suppress(nats.errors.TimeoutError):  # no member answers between two leaders
                info = await session.client.jetstream(timeout=1.0).stream_info(self._stream)
                if info.cluster is not None and info.cluster.leader:
                    return

    async def move(self, offset: int, length: int, timeout_s: float) -> Chunk:
        """See `transfer.Move`. The calls come in the order of their offsets."""
        session = self._connection.session()

        async def write(at: int) -> None:
            chunk = self._content[at : at + CHUNK_BYTES]
            self._sequences[at] = (await session.streams.publish(self._subject, chunk, timeout_s)).seq

        with session.operation(f"writing to {self._stream}"):
            writes = map(write, range(offset, offset + length, CHUNK_BYTES))
            await session.wait_for(run_all(*writes, name="chunks"), timeout_s)
            if self._connection.replicas > 1 and len(self._content) > CHUNK_BYTES:
                async with self._polling:
                    await session.wait_for(self._wait_until_replicated(session), timeout_s)
        return Chunk(self._content[offset : offset + length], len(self._content))

    async def _wait_until_replicated(self, session: EngineSession) -> None:
        while True:
            cluster = (await session.streams.stream_info(self._stream)).cluster
            if not any(
                MAX_LAG < (peer.lag or 0) < CATCHING_UP_LAG and (peer.active or 0) < SILENT_S * 1e9
                for peer in (cluster.replicas if cluster else None) or ()
            ):
                return
            await asyncio.sleep(LAG_POLL_S)

    async def count_chunks(self, session: EngineSession) -> int:
        """Return the number of chunks; `CoordinationError` unless the engine has exactly those, in order."""
        sequences = [sequence for _, sequence in sorted(self._sequences.items())]
        if len(sequences) > 1:
            stored = (await session.streams.stream_info(self._stream, self._subject)).state.subjects or {}
            if stored.get(self._subject) != len(sequences) or sequences != sorted(sequences):
                raise CoordinationError(f"{self._stream} did not store the chunks of a file in order")
        return len(sequences)

    async def discard(self) -> None:
        """Delete the chunks of an unfinished object, if the engine answers soon."""
        try:
            session = self._connection.session()
            with session.operation(f"deleting from {self._stream}"):
                await session.wait_for(
                    session.streams.purge_stream(self._stream, subject=self._subject), 4 * END_WITHIN_S
                )
        except CoordinationError as error:
            log.debug("The chunks of an unfinished file stay in the engine: %s", error)
