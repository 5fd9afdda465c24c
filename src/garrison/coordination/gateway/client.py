"""The link of a restricted node. It has the interface of `EngineLink`, and sends every operation to a gateway.

The connection is that of `EngineLink`. Tables, files, subjects and calls go through a trusted node (see
`gateway.server`). An operation beyond the node's rights raises `Refused`.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncGenerator, AsyncIterator, Iterable, Sequence
from contextlib import aclosing

from garrison.coordination import calls
from garrison.coordination.client import EngineLink
from garrison.coordination.gateway import message as messages
from garrison.coordination.link import (
    MAX_FILE_BYTES,
    Begins,
    Bucket,
    BucketEntry,
    BucketWrite,
    CaughtUp,
    Change,
    FileStore,
    Removed,
)
from garrison.coordination.stream_reader import collect_current_entries, with_missed_removals
from garrison.coordination.transfer import ENGINE, Chunk, Transfer
from garrison.core.errors import CoordinationError, PeerError, WrongRevision
from garrison.core.rpc import TABLE, A, Request, answer_type, encode
from garrison.core.tasks import Stop

log = logging.getLogger(__name__)

ASKED_WITHIN_S = 10.0
"""Longer than `message.HELD_S`."""


class GatewayLink(EngineLink):
    """See `garrison.coordination.link.ClusterLink`."""

    def _refusal_text(self) -> str:
        return (
            "the cluster does not let this node's identity in: it was revoked, or signed with a former key. "
            f"garrison cluster issue {self.node_name} --replace, on a node with the key, makes another one: bring it "
            "here and restart this node"
        )

    async def bucket(self, name: str, *, ttl_s: float | None = None) -> Bucket:
        return GatewayBucket(self, name)

    async def files(self, name: str) -> FileStore:
        return GatewayFiles(self, name)

    async def publish(self, subject: str, data: bytes) -> None:
        await self.ask(messages.PublishData(subject, data))

    async def call(self, node: str, command: str, data: bytes, timeout_s: float) -> bytes:
        question = messages.RelayCall(node, command, data, timeout_s)
        return (await self.ask(question, within_s=timeout_s + ASKED_WITHIN_S)).data

    async def replicas_of(self, bucket: str) -> dict[str, int]:
        """Empty, because restricted nodes do not see the members."""
        return {}

    async def transfer_leadership(self, bucket: str) -> None:
        """Does nothing, because a restricted node has no member."""

    async def ask(
        self, request: Request[A], gateway: str = messages.ANY, within_s: float = ASKED_WITHIN_S
    ) -> A:
        """The gateway's answer. Raises the error in the answer; `ClusterUnavailable` without a gateway."""
        session, command = self.session(), TABLE[type(request)].name
        subject = messages.gateway_subject(self.node_name, gateway, command)
        with session.operation(f"requesting {command} from the gateway"):
            message = await self._request(session, subject, encode(request), within_s)
        try:
            return messages.decode_answer(calls.decode_reply(message.data), answer_type(request))
        except PeerError as error:
            raise CoordinationError(f"the gateway sent an invalid answer: {error.reason}") from error


class GatewayBucket:
    """See `garrison.coordination.link.Bucket`."""

    def __init__(self, link: GatewayLink, name: str) -> None:
        self._link = link
        self._name = name

    async def get(self, key: str) -> BucketEntry | None:
        row = (await self._link.ask(messages.GetEntry(self._name, key))).entry
        return row.entry() if row is not None else None

    async def create(self, key: str, value: bytes) -> int:
        return await self._write(key, value, 0)

    async def put(self, key: str, value: bytes) -> int:
        return await self._write(key, value, None)

    async def update(self, key: str, value: bytes, revision: int) -> int:
        if revision <= 0:
            raise WrongRevision(key)
        return await self._write(key, value, revision)

    async def _write(self, key: str, value: bytes, expected: int | None) -> int:
        return (await self._link.ask(messages.WriteEntry(self._name, key, value, expected))).revision

    async def delete(self, key: str, revision: int | None = None) -> None:
        await self._link.ask(messages.DeleteEntry(self._name, key, revision))

    async def write(self, writes: Sequence[BucketWrite]) -> list[int]:
        raise CoordinationError("a node with a worker's identity writes one key at a time")

    async def entries(self) -> list[BucketEntry]:
        return await collect_current_entries(self._stream_changes(Stop()), self._name)

    async def watch(
        self, stop: Stop, after: int = 0, known: Iterable[str] = (), begins: Begins | None = None
    ) -> AsyncIterator[Change]:
        """Always delivers all entries, because a gateway does not know the changes since a revision."""
        delivered = set(known)
        while await self._link.wait_session(stop):
            try:
                if begins is not None and not await begins():
                    return
                async with aclosing(self._stream_changes(stop)) as changes:
                    async for change in with_missed_removals(changes, delivered):
                        yield change
            except CoordinationError as error:
                log.debug("Watching %s through the gateway: %s", self._name, error)
            if not await self._link.pause_before_retry(stop):
                return

    async def _stream_changes(self, stop: Stop) -> AsyncGenerator[Change, None]:
        """All entries, `CaughtUp`, then changes. Ends when the gateway has forgotten this position, or at `stop`."""
        page = first = await self._link.ask(messages.GetPage(self._name, ""))
        rows = list(page.entries)
        while page.more and page.entries:
            page = await self._link.ask(messages.GetPage(self._name, rows[-1].key), first.gate)
            if page.epoch != first.epoch:
                return
            rows += page.entries
        for row in sorted(rows, key=lambda row: row.revision):
            if entry := row.entry():
                yield entry
        position, is_caught_up = first.position, False
        while not stop.is_set():
            if not is_caught_up and position >= page.position:
                is_caught_up = True
                yield CaughtUp()
            news = await self._link.ask(messages.GetChanges(self._name, first.epoch, position), first.gate)
            if news.reset:
                return
            for change in news.changes:
                yield change.entry() or Removed(key=change.key, revision=change.revision)
            position = news.position


class GatewayFiles:
    """See `garrison.coordination.link.FileStore`. Restricted nodes only read."""

    def __init__(self, link: GatewayLink, name: str) -> None:
        self._link = link
        self._name = name

    async def put(self, content: bytes) -> str:
        raise CoordinationError("a node with a worker's identity stores no shared files")

    async def delete(self, digest: str) -> None:
        raise CoordinationError("a node with a worker's identity deletes no shared files")

    async def get(self, digest: str) -> bytes:
        async def move(offset: int, length: int, timeout_s: float) -> Chunk:
            question = messages.GetChunk(self._name, digest, offset, length=length)
            chunk = await self._link.ask(question, within_s=timeout_s)
            return Chunk(chunk.data, chunk.size)

        transfer = Transfer(name=digest, peer=ENGINE, move=move, max_bytes=MAX_FILE_BYTES, sha256=digest)
        return await self._link.transfers.read(transfer)
