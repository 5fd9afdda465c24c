"""The gateway of a trusted node: it carries out requests of restricted nodes within their rights.

Restricted nodes reach no table and no file of the engine themselves (see `nats.conf`). They send requests under a
name that the engine guarantees, and `rights` decides. Each node has at most MAX_ASKED requests at a time.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any

from garrison.coordination.gateway import message as messages
from garrison.coordination.gateway import rights
from garrison.coordination.gateway.recent_files import KEPT_S, RecentFiles
from garrison.coordination.gateway.table import GatewayTable
from garrison.coordination.link import Bucket, BucketEntry, CaughtUp, ClusterLink
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import (
    ClusterUnavailable,
    CoordinationError,
    KeyTaken,
    PeerError,
    Refused,
    WrongRevision,
)
from garrison.core.limits.rate import RateLimit
from garrison.core.log import printable
from garrison.core.rpc import TABLE, Acknowledged, Request, decode, encode_answer
from garrison.core.tasks import Stop, TaskSet, first_of, follow, keep_running, pause

log = logging.getLogger(__name__)

MAX_ASKED = 32
"""Requests of one node at a time."""


SHORT_LIVED_S = {"nodes": 10.0, "lease": 10.0}
"""Buckets with expiring entries, and their time to live as in `presence` and `lease`."""

CheckStatus = Callable[[str, BucketEntry | None, bytes], Awaitable[bytes]]
"""Takes (node, present entry, new status) and returns the status to write; `Refused` when it cannot be true."""


class _Watched:
    """A bucket that the gateway follows since the first request for it."""

    def __init__(self, table: GatewayTable) -> None:
        self.table = table
        self.is_caught_up = asyncio.Event()
        self.changed = asyncio.Event()


class Gateway:
    """Answers restricted nodes. `answer` is for `EngineLink.open_gateway`."""

    def __init__(self, link: ClusterLink, clock: Clock, entropy: Entropy, check_status: CheckStatus) -> None:
        self._check_status = check_status
        self._link = link
        self._clock = clock
        self._entropy = entropy
        self._watched: dict[str, _Watched] = {}
        self._task_set = TaskSet("gateway")
        self._stop = Stop()
        self._files = RecentFiles(link, clock)
        self._asked: Counter[str] = Counter()
        self._log_limit = RateLimit(burst=3, per_s=1 / 60)
        self.refused = 0
        """Requests beyond a node's rights, and invalid requests."""
        self.take_host_states: Callable[[str, bytes], Awaitable[None]] | None = None
        self._handlers: dict[type[Request[Any]], Callable[[str, Any], Awaitable[Any]]] = {
            messages.GetEntry: self._handle_get,
            messages.GetPage: self._handle_entry_page,
            messages.GetChanges: self._handle_changes,
            messages.WriteEntry: self._write,
            messages.DeleteEntry: self._handle_delete,
            messages.GetChunk: self._handle_file_chunk,
            messages.PublishData: self._handle_publish,
            messages.RelayCall: self._relay_call,
            messages.PassHostStates: self._handle_host_states,
        }
        self.served = {TABLE[kind].name: kind for kind in self._handlers}

    async def run(self, stop: Stop) -> None:
        """Follows the requested buckets until `stop`."""
        while await pause(self._clock, KEPT_S, stop):
            self._files.expire()
        self._stop.set()
        await self._files.end()
        await self._task_set.end()

    async def answer(self, node: str, command: str, data: bytes) -> bytes:
        """The answer to `node`, which may hold an error."""
        if self._asked[node] >= MAX_ASKED:
            return messages.encode_error(Refused("Too many requests at a time"))
        self._asked[node] += 1
        try:
            kind = self.served.get(command)
            if kind is None:
                raise Refused(f"Unknown command: {printable(command, 40)}")
            question = decode(data, kind)
            return encode_answer(question, await self._handlers[kind](node, question))
        except PeerError as error:
            self._record_refusal(node, error.reason)
            return messages.encode_error(Refused(error.reason))
        except (CoordinationError, Refused) as error:
            return messages.encode_error(error)
        finally:
            self._asked[node] -= 1
            if not self._asked[node]:
                del self._asked[node]

    def _record_refusal(self, node: str, what: str) -> None:
        self.refused += 1
        if self._log_limit.allows(node, self._clock.monotonic()):
            log.warning("Refused a request of the restricted node %s: %s", printable(node, 64), what)

    def _make_forbidden_error(self, node: str, what: str) -> Refused:
        self._record_refusal(node, what)
        return Refused(
            f"This node has a worker's identity and may not do that ({what}): ask a node that holds the key",
            4000,
        )

    # -- tables ------------------------------------------------------------------------------------------------------

    async def _open_bucket(self, name: str) -> Bucket:
        return await self._link.bucket(name, ttl_s=SHORT_LIVED_S.get(name))

    def _require_readable(self, node: str, name: str) -> None:
        if not rights.may_read(name):
            raise self._make_forbidden_error(node, f"reading {printable(name, 64)}")

    async def _handle_get(self, node: str, request: messages.GetEntry) -> messages.FoundEntry:
        self._require_readable(node, request.bucket)
        bucket = await self._open_bucket(request.bucket)
        entry = await bucket.get(request.key)
        return messages.FoundEntry(entry=None if entry is None else messages.to_change_row(entry))

    async def _follow_bucket(self, name: str, watched: _Watched, stop: Stop) -> None:
        await follow(self._clock, partial(self._watch_table, name, watched), stop, name=name)

    async def _watch_table(self, name: str, watched: _Watched, stop: Stop) -> None:
        async for change in (await self._open_bucket(name)).watch(stop):
            if isinstance(change, CaughtUp):
                watched.is_caught_up.set()
            else:
                watched.table.take(change)
            watched.changed.set()
            watched.changed = asyncio.Event()

    async def _ensure_watched(self, node: str, name: str) -> _Watched:
        self._require_readable(node, name)
        if (watched := self._watched.get(name)) is None:
            watched = self._watched[name] = _Watched(GatewayTable(self._entropy.bytes(8).hex()))
            duty = keep_running(
                self._clock, partial(self._follow_bucket, name, watched), self._stop, name=f"gateway: {name}"
            )
            self._task_set.start(duty, name=name)
        await self._wait_with_timeout(watched.is_caught_up)
        if not watched.is_caught_up.is_set():
            raise ClusterUnavailable(f"{name} is not known here yet")
        return watched

    async def _wait_with_timeout(self, event: asyncio.Event) -> None:
        await first_of(event.wait(), self._clock.sleep(messages.HELD_S))

    async def _handle_entry_page(self, node: str, request: messages.GetPage) -> messages.EntryPage:
        watched = await self._ensure_watched(node, request.bucket)
        position = watched.table.position
        entries, more = watched.table.page(request.after, messages.PAGE_BYTES)
        return messages.EntryPage(
            gate=self._link.node_name,
            epoch=watched.table.epoch,
            position=position,
            entries=[messages.to_change_row(entry) for entry in entries],
            more=more,
        )

    async def _handle_changes(self, node: str, request: messages.GetChanges) -> messages.ChangePage:
        watched, since = await self._ensure_watched(node, request.bucket), request.since
        table = watched.table
        if request.epoch != table.epoch:
            return messages.ChangePage(reset=True)
        if since == table.position:
            await self._wait_with_timeout(watched.changed)
        changes = table.since(since, messages.PAGE_BYTES)
        if changes is None:
            return messages.ChangePage(reset=True)
        return messages.ChangePage(
            position=since + len(changes), changes=[messages.to_change_row(change) for change in changes]
        )

    async def _write(self, node: str, request: messages.WriteEntry) -> messages.WrittenEntry:
        name, key, value, expected = request.bucket, request.key, request.value, request.expected
        if not rights.may_write(node, name, key, value):
            raise self._make_forbidden_error(node, f"writing {printable(key, 64)} to {printable(name, 64)}")
        bucket = await self._open_bucket(name)
        if expected is None:
            if name == "status":
                raise PeerError("a status needs the revision that it replaces")
            return messages.WrittenEntry(revision=await bucket.put(key, value))
        if name == "status":
            value = await self._validate_status(node, bucket, key, value, expected)
        if expected == 0:
            return messages.WrittenEntry(revision=await bucket.create(key, value))
        return messages.WrittenEntry(revision=await bucket.update(key, value, expected))

    async def _validate_status(
        self, node: str, bucket: Bucket, key: str, value: bytes, expected: int
    ) -> bytes:
        """The checked status. The check gets exactly the status that the write replaces."""
        before = await bucket.get(key)
        if before is None and expected:
            raise WrongRevision(key)
        if before is not None and before.revision != expected:
            raise WrongRevision(key) if expected else KeyTaken(key)
        try:
            return await self._check_status(node, before, value)
        except Refused as refusal:
            self._record_refusal(node, refusal.message)
            raise

    async def _handle_delete(self, node: str, request: messages.DeleteEntry) -> Acknowledged:
        name, key = request.bucket, request.key
        if not rights.may_delete(node, name, key):
            raise self._make_forbidden_error(
                node, f"deleting {printable(key, 64)} from {printable(name, 64)}"
            )
        await (await self._open_bucket(name)).delete(key, request.expected)
        return Acknowledged()

    # -- files, subjects, calls --------------------------------------------------------------------------------------

    async def _handle_file_chunk(self, node: str, request: messages.GetChunk) -> messages.FileChunk:
        name, offset = request.store, request.offset
        if name not in rights.READABLE_FILES:
            raise self._make_forbidden_error(node, f"reading files of {printable(name, 64)}")
        content = await self._files.get(name, request.digest)
        end = offset + (request.length or messages.CHUNK_BYTES)
        return messages.FileChunk(size=len(content), data=content[offset:end])

    async def _handle_publish(self, node: str, request: messages.PublishData) -> Acknowledged:
        subject, data = request.subject, request.data
        if not rights.may_publish(node, subject, data):
            raise self._make_forbidden_error(node, f"publishing on {printable(subject, 64)}")
        await self._link.publish(subject, data)
        return Acknowledged()

    async def _handle_host_states(self, node: str, request: messages.PassHostStates) -> Acknowledged:
        if self.take_host_states is None:
            raise Refused("This node keeps no host states")
        await self.take_host_states(node, request.batch)
        return Acknowledged()

    async def _relay_call(self, node: str, request: messages.RelayCall) -> messages.RelayedAnswer:
        target, command = request.node, request.command
        if command not in rights.CALLABLE:
            raise self._make_forbidden_error(node, f"calling {printable(command, 64)}")
        answer = await self._link.call(target, command, request.data, request.within_s)
        return messages.RelayedAnswer(data=answer)
