"""A bucket in the cluster engine: a JetStream stream with one message for each key, in the layout of NATS key-value.

    stream   KV_<bucket>                         subjects $KV.<bucket>.>
    subject  $KV.<bucket>.<token>                token: the escaped key (see `escape`)
    subject  $KV.<bucket>.unwatched.<token>      a key that begins with UNWATCHED
    header   KV-Operation: DEL                   a deletion by a node; the engine forgets it after a week
    header   Nats-Marker-Reason                  a deletion by the engine, because the entry expired

Reads go to the stream's leader, so that a node sees all earlier writes. `watch` reads a replica, which may be behind.
`entries` reads a replica too, and waits until it has everything that the leader had at the beginning.

Source: NATS ADR-8 (key-value), ADR-43 (per-message TTL), ADR-17 (ordered consumers), ADR-50 (atomic batches).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterator, Iterable, Sequence
from contextlib import aclosing

import nats.errors
import nats.js.errors
import orjson
from nats.aio.msg import Msg
from nats.js.api import (
    ConsumerInfo,
    DiscardPolicy,
    RawStreamMsg,
    StorageType,
    StreamConfig,
)

from garrison.coordination.connection import EngineConnection
from garrison.coordination.escape import escape, unescape
from garrison.coordination.link import (
    MAX_KEY_BYTES,
    MAX_TOGETHER,
    MAX_VALUE_BYTES,
    UNWATCHED,
    Begins,
    BucketEntry,
    BucketWrite,
    CaughtUp,
    Change,
    Removed,
)
from garrison.coordination.session import (
    MESSAGE_ABSENT,
    NOT_TOGETHER,
    OPERATION_TIMEOUT_S,
    STREAM_ABSENT,
    WRONG_LAST_SEQUENCE,
    EngineSession,
)
from garrison.coordination.stream_reader import (
    MessageFeed,
    close_consumer,
    collect_current_entries,
    consumer_config,
    handle_control_message,
    is_idle,
    parse_delivery_info,
    read_backlog,
    with_missed_removals,
)
from garrison.coordination.stream_writer import Message, store_messages
from garrison.core.errors import (
    ClusterUnavailable,
    Conflict,
    CoordinationError,
    KeyTaken,
    PeerError,
    WrongRevision,
)
from garrison.core.tasks import Stop, first_of, start

log = logging.getLogger(__name__)

TOMBSTONE_S = 7 * 24 * 3600
"""Time for which the engine remembers a deleted key. A node that was away for longer cannot distinguish many deleted
agents from lost ones, and asks the operator."""

MARKER_S = 60.0
"""Time for which the engine remembers that an entry expired."""

MAX_UNPACED_ENTRIES = 500
"""A watch that begins with more entries reads them in pages, so that leases pass between them on a slow link."""

_EXPECTED = "Nats-Expected-Last-Subject-Sequence"
_CONFLICT_PAUSES_S = (0.0, 0.02, 0.04, 0.08, 0.16, 0.32, 0.64, 1.28)
"""Backoff after a conflict whose keys look unchanged: another write is still in flight. Fewer tries: a busy key fails
more often. More tries: the caller waits longer for the failure."""


def stream_config(name: str, ttl_s: float | None, replicas: int) -> StreamConfig:
    """The stream behind the bucket `name`."""
    return StreamConfig(
        name=f"KV_{name}",
        subjects=[f"$KV.{name}.>"],
        max_msgs_per_subject=1,
        max_age=ttl_s,
        max_bytes=-1,
        max_msgs=-1,
        max_consumers=-1,
        max_msg_size=MAX_VALUE_BYTES + 4096,
        duplicate_window=min(120.0, ttl_s) if ttl_s else 120.0,
        discard=DiscardPolicy.NEW,
        storage=StorageType.FILE,
        num_replicas=replicas,
        allow_rollup_hdrs=True,
        allow_msg_ttl=True,
        allow_direct=False,
        deny_delete=True,
        allow_atomic=True,
        subject_delete_marker_ttl=MARKER_S if ttl_s else None,
    )


class EngineBucket:
    """See `garrison.coordination.link.Bucket`."""

    def __init__(self, connection: EngineConnection, name: str, ttl_s: float | None, replicas: int) -> None:
        self._connection = connection
        self._name = name
        self._config = stream_config(name, ttl_s, replicas)
        self._prefix = f"$KV.{name}."
        self._lock = asyncio.Lock()
        self._made_in: EngineSession | None = None
        self.unreadable = 0
        """Messages with an invalid subject, which no node wrote. They are ignored."""

    async def ready(self) -> EngineSession:
        """The present session, after the bucket was created in it if needed."""
        session = self._connection.session()
        if self._made_in is not session:
            async with self._lock:
                if self._made_in is not session:
                    await session.ensure_stream(self._config)
                    self._made_in = session
        return session

    def _validated_subject(self, key: str, value: bytes = b"") -> str:
        if not 0 < len(key.encode("utf-8", "surrogatepass")) <= MAX_KEY_BYTES:
            raise CoordinationError("the key is empty or too long")
        if len(value) > MAX_VALUE_BYTES:
            raise CoordinationError(f"{len(value)} bytes are more than {MAX_VALUE_BYTES}")
        if key.startswith(UNWATCHED):
            return f"{self._prefix}unwatched.{escape(key.removeprefix(UNWATCHED))}"
        return self._prefix + escape(key)

    async def get(self, key: str) -> BucketEntry | None:
        message = await self._get_last_message(self._validated_subject(key))
        if message is None or _is_tombstone(message.headers):
            return None
        assert message.seq is not None
        return BucketEntry(key=key, value=message.data or b"", revision=message.seq)

    async def create(self, key: str, value: bytes) -> int:
        subject, expected = self._validated_subject(key, value), 0
        for _ in range(5):
            try:
                return await self._write(subject, value, {_EXPECTED: str(expected)})
            except WrongRevision:
                message = await self._get_last_message(subject)
                if message is not None and not _is_tombstone(message.headers):
                    raise KeyTaken(key) from None
                expected = message.seq or 0 if message is not None else 0
        raise ClusterUnavailable(f"creating in {self._name}: others kept creating and deleting the same key")

    async def put(self, key: str, value: bytes) -> int:
        return await self._write(self._validated_subject(key, value), value, {})

    async def update(self, key: str, value: bytes, revision: int) -> int:
        subject = self._validated_subject(key, value)
        if revision <= 0:
            raise WrongRevision(key)
        return await self._write(subject, value, {_EXPECTED: str(revision)})

    async def delete(self, key: str, revision: int | None = None) -> None:
        headers = self._tombstone_headers()
        if revision is not None:
            if revision <= 0:
                raise WrongRevision(key)
            headers[_EXPECTED] = str(revision)
        await self._write(self._validated_subject(key), b"", headers)

    def _tombstone_headers(self) -> dict[str, str]:
        headers = {"KV-Operation": "DEL"}
        if self._config.max_age is None:
            headers["Nats-TTL"] = str(TOMBSTONE_S)
        return headers

    async def write(self, writes: Sequence[BucketWrite]) -> list[int]:
        if not 0 < len(writes) <= MAX_TOGETHER:
            raise CoordinationError(f"{len(writes)} keys cannot be written together")
        messages = [self._build_message(write) for write in writes]
        for pause_s in _CONFLICT_PAUSES_S:
            try:
                last = await self._write(*messages[-1], before=messages[:-1])
            except WrongRevision:
                await self._check_revisions(writes, messages)
                await asyncio.sleep(pause_s)
            else:
                return list(range(last - len(writes) + 1, last + 1))
        raise ClusterUnavailable(f"writing to {self._name}: others kept writing to the same keys")

    def _build_message(self, write: BucketWrite) -> Message:
        headers = {_EXPECTED: str(write.revision)}
        if write.value is None:
            headers |= self._tombstone_headers()
        return self._validated_subject(write.key, write.value or b""), write.value or b"", headers

    async def _check_revisions(self, writes: Sequence[BucketWrite], messages: Sequence[Message]) -> None:
        """Raises `Conflict` with the keys that have another revision. Updates the headers for keys that were deleted."""
        wrong = set()
        last_messages = await asyncio.gather(*(self._get_last_message(subject) for subject, _, _ in messages))
        for write, (_, _, headers), last in zip(writes, messages, last_messages, strict=True):
            present = last.seq or 0 if last is not None and not _is_tombstone(last.headers) else 0
            if present != write.revision:
                wrong.add(write.key)
            elif last is not None:
                headers[_EXPECTED] = str(last.seq)
        if wrong:
            raise Conflict(frozenset(wrong))

    async def _write(
        self, subject: str, value: bytes, headers: dict[str, str], before: Sequence[Message] = ()
    ) -> int:
        """The message's sequence. The messages of `before` are stored with it, directly before it."""
        try:
            revision = await self._try_write(subject, value, headers, before)
        except ClusterUnavailable:
            self._connection.record_write_result(was_taken=False)
            raise
        self._connection.record_write_result(was_taken=True)
        return revision

    async def _try_write(
        self, subject: str, value: bytes, headers: dict[str, str], before: Sequence[Message]
    ) -> int:
        session = await self.ready()
        with session.operation(f"writing to {self._name}"):
            try:
                return await store_messages(session, [*before, (subject, value, headers)])
            except (nats.js.errors.NoStreamResponseError, nats.errors.NoRespondersError):
                self._made_in = None
                raise
            except nats.js.errors.APIError as error:
                if error.err_code in WRONG_LAST_SEQUENCE:
                    raise WrongRevision(f"in {self._name}") from error
                if error.err_code in NOT_TOGETHER:
                    self._made_in = None
                raise

    async def _get_last_message(self, subject: str) -> RawStreamMsg | None:
        session = await self.ready()
        with session.operation(f"reading from {self._name}"):
            try:
                return await session.streams.get_msg(str(self._config.name), subject=subject)
            except nats.js.errors.NotFoundError as error:
                if error.err_code == MESSAGE_ABSENT:
                    return None
                if error.err_code == STREAM_ABSENT:
                    self._made_in = None
                    raise nats.js.errors.NoStreamResponseError from error
                raise

    async def entries(self) -> list[BucketEntry]:
        last = await self._get_last_message(f"{self._prefix}*")
        minimum = last.seq or 0 if last is not None and self._is_readable(last) else 0
        session = await self.ready()
        return await collect_current_entries(self._stream_changes(session, Stop()), self._name, minimum)

    def _is_readable(self, message: RawStreamMsg) -> bool:
        """False for a message that a watch ignores: waiting for it would never end."""
        try:
            unescape((message.subject or "")[len(self._prefix) :])
        except PeerError:
            return False
        return True

    async def watch(
        self, stop: Stop, after: int = 0, known: Iterable[str] = (), begins: Begins | None = None
    ) -> AsyncIterator[Change]:
        delivered = set(known)
        while await self._connection.wait_session(stop):
            try:
                made = await first_of(self.ready(), stop.wait())  # `ready` waits long without a majority
                if stop.is_set():
                    return
                session = made.result()
                if begins is not None and not await begins():
                    return
                # The list of keys is one message, which a slow link may never deliver. So it gets one try.
                since, after = after, 0
                present = await self._list_keys(session) if since else set()
                async with aclosing(self._stream_changes(session, stop, since)) as changes:
                    async for change in with_missed_removals(changes, delivered, present):
                        yield change
            except ClusterUnavailable as error:
                log.debug("Watching %s: %s", self._name, error)
            if not await self._connection.pause_before_retry(stop):
                return

    async def _list_keys(self, session: EngineSession) -> set[str]:
        """The keys of all entries that can be watched, and of recent deletions."""
        keys: set[str] = set()
        with session.operation(f"listing the keys of {self._name}"):
            while True:
                question = orjson.dumps({"subjects_filter": f"{self._prefix}*", "offset": len(keys)})
                subject = f"$JS.API.STREAM.INFO.{self._config.name}"
                answer = await session.client.request(subject, question, timeout=OPERATION_TIMEOUT_S)
                fields = orjson.loads(answer.data)
                if "error" in fields:
                    raise nats.js.errors.APIError.from_error(fields["error"])
                subjects = fields["state"].get("subjects") or {}
                keys.update([unescape(subject[len(self._prefix) :]) for subject in subjects])
                if not subjects or len(keys) >= fields.get("total", 0):
                    return keys

    async def _stream_changes(
        self, session: EngineSession, stop: Stop, after: int = 0
    ) -> AsyncGenerator[Change, None]:
        """All entries, or the changes `after` a revision, then `CaughtUp`, then changes.

        Ends when the consumer is lost or silent, when it sends fewer entries than it announced, or at `stop`.
        """
        stream, subjects = str(self._config.name), f"{self._prefix}*"
        ending = start(_wait_until_lost(session, stop), name="coordination.ending")
        feed, inbox = MessageFeed(ending), session.client.new_inbox()
        consumer, subscription, paged_to = "", None, 0
        try:
            info = await self._add_consumer(session, inbox, after)  # it sends nothing before the subscription
            if (info.num_pending or 0) > MAX_UNPACED_ENTRIES:
                await close_consumer(session, stream, info.name, None)
                transfers = self._connection.transfers
                async with aclosing(
                    read_backlog(session, transfers, MessageFeed(ending), stream, subjects, after)
                ) as backlog:
                    async for paged_to, message in backlog:
                        if (change := self._decode_change(message, paged_to)) is not None:
                            yield change
                info = await self._add_consumer(session, inbox, paged_to or after)
            consumer = info.name
            with session.operation(f"watching {self._name}"):
                subscription = await session.client.subscribe(inbox, cb=feed.take)
            async with aclosing(self._read_feed(session, feed, info.num_pending or 0)) as changes:
                async for change in changes:
                    # This replica may be behind the one that sent the pages.
                    if isinstance(change, CaughtUp) or change.revision > paged_to:
                        yield change
        finally:
            await feed.end()
            if subscription is not None:
                await close_consumer(session, stream, consumer, subscription)

    async def _add_consumer(self, session: EngineSession, inbox: str, after: int) -> ConsumerInfo:
        with session.operation(f"watching {self._name}"):
            try:
                return await session.streams.add_consumer(
                    str(self._config.name), consumer_config(inbox, f"{self._prefix}*", after)
                )
            except nats.js.errors.NotFoundError as error:
                self._made_in = None
                raise nats.js.errors.NoStreamResponseError from error

    async def _read_feed(
        self, session: EngineSession, feed: MessageFeed, awaited: int
    ) -> AsyncGenerator[Change, None]:
        received, is_caught_up = 0, awaited == 0
        if is_caught_up:
            yield CaughtUp()
        while (message := await feed.next()) is not None:
            status = (message.headers or {}).get("Status")
            if status is not None:
                if status != "100" or not await handle_control_message(session, message, received):
                    return
                # The awaited entries may have expired, or may still come. Only a new count can tell.
                if not is_caught_up and is_idle(message):
                    return
                continue
            revision, consumed, pending = parse_delivery_info(message.reply)
            if consumed != received + 1:
                return
            received = consumed
            if (change := self._decode_change(message, revision)) is not None:
                yield change
            if not is_caught_up and (received >= awaited or pending == 0):
                is_caught_up = True
                yield CaughtUp()

    def _decode_change(self, message: Msg, revision: int) -> Change | None:
        try:
            key = unescape(message.subject[len(self._prefix) :])
        except PeerError:
            self.unreadable += 1
            return None
        if _is_tombstone(message.headers):
            return Removed(key=key, revision=revision)
        return BucketEntry(key=key, value=message.data, revision=revision)


async def _wait_until_lost(session: EngineSession, stop: Stop) -> None:
    await first_of(session.lost.wait(), stop.wait())


def _is_tombstone(headers: dict[str, str] | None) -> bool:
    return (
        bool(headers)
        and headers is not None
        and (headers.get("KV-Operation") in ("DEL", "PURGE") or "Nats-Marker-Reason" in headers)
    )
