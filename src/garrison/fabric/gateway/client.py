"""The link of a restricted node. It has the interface of `EngineLink`, and sends every operation to a gateway.

The connection is that of `EngineLink`. Tables, files, subjects and calls go through a trusted node (see
`gateway.server`). An operation beyond the node's rights raises `Refused`.
"""

from __future__ import annotations

import hashlib
import logging
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from typing import Any, TypeVar

from garrison.fabric import calls
from garrison.fabric.client import EngineLink
from garrison.fabric.gateway import message as messages
from garrison.fabric.link import (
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
from garrison.fabric.stream_load import present_entries, without_ghosts
from garrison.ground.errors import FabricError, PeerError, WrongRevision
from garrison.ground.tasks import Stop

log = logging.getLogger(__name__)

ASKED_WITHIN_S = 10.0
"""Longer than `message.HELD_S`. Halved: requests for changes fail without changes. Doubled: a lost gateway is noticed
later."""

T = TypeVar("T")
Read = Callable[[dict[str, Any]], T]
"""Reads a value from an answer; `PeerError` when it is missing."""


class GatewayLink(EngineLink):
    """See `garrison.fabric.link.Link`."""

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
        await self.ask("publish", {"subject": subject, "data": data}, _nothing)

    async def call(self, node: str, command: str, data: bytes, timeout_s: float) -> bytes:
        question = {"node": node, "command": command, "data": data, "within_s": timeout_s}
        return await self.ask("call", question, _data, within_s=timeout_s + ASKED_WITHIN_S)

    async def replicas_of(self, bucket: str) -> dict[str, int]:
        """Empty, because restricted nodes do not see the members."""
        return {}

    async def lead_elsewhere(self, bucket: str) -> None:
        """Does nothing, because a restricted node has no member."""

    async def ask(
        self,
        command: str,
        question: Mapping[str, Any],
        read: Read[T],
        *,
        gateway: str = messages.ANY,
        within_s: float = ASKED_WITHIN_S,
    ) -> T:
        """The value that `read` takes from the gateway's answer. Raises the error in the answer; `EngineAway` without
        a gateway."""
        session = self.session()
        subject = messages.gate_subject(self.node_name, gateway, command)
        with session.operation(f"requesting {command} from the gateway"):
            message = await session.client.request(subject, messages.encode(question), timeout=within_s)
        try:
            return read(messages.decode_answer(calls.decode_reply(message.data)))
        except PeerError as error:
            raise FabricError(f"the gateway sent an invalid answer: {error.reason}") from error


class GatewayBucket:
    """See `garrison.fabric.link.Bucket`."""

    def __init__(self, link: GatewayLink, name: str) -> None:
        self._link = link
        self._name = name

    async def _ask(
        self, command: str, question: Mapping[str, Any], read: Read[T], gateway: str = messages.ANY
    ) -> T:
        return await self._link.ask(command, {"bucket": self._name, **question}, read, gateway=gateway)

    async def get(self, key: str) -> BucketEntry | None:
        return await self._ask("get", {"key": key}, _entry)

    async def create(self, key: str, value: bytes) -> int:
        return await self._write(key, value, 0)

    async def put(self, key: str, value: bytes) -> int:
        return await self._write(key, value, None)

    async def update(self, key: str, value: bytes, revision: int) -> int:
        if revision <= 0:
            raise WrongRevision(key)
        return await self._write(key, value, revision)

    async def _write(self, key: str, value: bytes, expected: int | None) -> int:
        return await self._ask("write", {"key": key, "value": value, "expected": expected}, _revision)

    async def delete(self, key: str, revision: int | None = None) -> None:
        await self._ask("delete", {"key": key, "expected": revision}, _nothing)

    async def write(self, writes: Sequence[BucketWrite]) -> list[int]:
        raise FabricError("a node with a worker's identity writes one key at a time")

    async def entries(self) -> list[BucketEntry]:
        return await present_entries(self._follow(Stop()), self._name)

    async def watch(
        self, stop: Stop, after: int = 0, known: Iterable[str] = (), begins: Begins | None = None
    ) -> AsyncIterator[Change]:
        """Always delivers all entries, because a gateway does not know the changes since a revision."""
        delivered = set(known)
        while await self._link.wait_session(stop):
            try:
                if begins is not None and not await begins():
                    return
                async with aclosing(self._follow(stop)) as changes:
                    async for change in without_ghosts(changes, delivered):
                        yield change
            except FabricError as error:
                log.debug("Watching %s through the gateway: %s", self._name, error)
            if not await self._link.pause_before_retry(stop):
                return

    async def _follow(self, stop: Stop) -> AsyncGenerator[Change, None]:
        """All entries, `CaughtUp`, then changes. Ends when the gateway has forgotten this position, or at `stop`."""
        page = first = await self._ask("page", {"after": ""}, _page)
        entries = list(page.entries)
        while page.more:
            page = await self._ask("page", {"after": entries[-1].key}, _page, first.gateway)
            if page.epoch != first.epoch:
                return
            entries += page.entries
        for entry in sorted(entries, key=lambda entry: entry.revision):
            yield entry
        position, is_caught_up = first.position, False
        while not stop.is_set():
            if not is_caught_up and position >= page.position:
                is_caught_up = True
                yield CaughtUp()
            question = {"epoch": first.epoch, "since": position}
            news = await self._ask("changes", question, _news, first.gateway)
            if news is None:
                return
            for change in news.changes:
                yield change
            position = news.position


class GatewayFiles:
    """See `garrison.fabric.link.FileStore`. Restricted nodes only read."""

    def __init__(self, link: GatewayLink, name: str) -> None:
        self._link = link
        self._name = name

    async def put(self, content: bytes) -> str:
        raise FabricError("a node with a worker's identity stores no shared files")

    async def delete(self, digest: str) -> None:
        raise FabricError("a node with a worker's identity deletes no shared files")

    async def get(self, digest: str) -> bytes:
        content = b""
        while True:
            question = {"store": self._name, "digest": digest, "offset": len(content)}
            size, data = await self._link.ask("file", question, _chunk)
            content += data
            if len(content) >= size:
                break
            if not data or size > MAX_FILE_BYTES:
                raise FabricError(f"the gateway did not send the whole file {digest[:64]}")
        if hashlib.sha256(content).hexdigest() != digest:
            raise FabricError(f"the file {digest[:64]} has another content")
        return content


@dataclass(frozen=True, slots=True)
class _Page:
    gateway: str
    epoch: str
    position: int
    entries: list[BucketEntry]
    more: bool


@dataclass(frozen=True, slots=True)
class _News:
    position: int
    changes: list[BucketEntry | Removed]


def _page(answer: dict[str, Any]) -> _Page:
    changes = [messages.change_of(row) for row in messages.rows_of(answer, "entries")]
    entries = [change for change in changes if isinstance(change, BucketEntry)]
    return _Page(
        gateway=messages.text_of(answer, "gate", 128),
        epoch=messages.text_of(answer, "epoch", 64),
        position=messages.number_of(answer, "position"),
        entries=entries,
        more=answer.get("more") is True and bool(entries),
    )


def _news(answer: dict[str, Any]) -> _News | None:
    if answer.get("reset") is True:
        return None
    changes = [messages.change_of(row) for row in messages.rows_of(answer, "changes")]
    return _News(messages.number_of(answer, "position"), changes)


def _entry(answer: dict[str, Any]) -> BucketEntry | None:
    row = answer.get("entry")
    change = messages.change_of(row) if row is not None else None
    return change if isinstance(change, BucketEntry) else None


def _revision(answer: dict[str, Any]) -> int:
    return messages.number_of(answer, "revision")


def _data(answer: dict[str, Any]) -> bytes:
    return messages.bytes_of(answer, "data")


def _chunk(answer: dict[str, Any]) -> tuple[int, bytes]:
    return messages.number_of(answer, "size"), messages.bytes_of(answer, "data")


def _nothing(answer: dict[str, Any]) -> None:
    return None
