"""The gateway of a trusted node: it executes the requests of restricted nodes that their permissions allow.

Restricted nodes have no direct access to the buckets and files of the cluster engine (see `nats.conf`). The engine
authenticates the sender of each request, and the `rights` module decides whether it is allowed. Each node has at most
MAX_REQUESTS_PER_NODE requests at a time.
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
from garrison.coordination.gateway.recent_files import FILE_CACHE_TTL_S, RecentFiles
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
from garrison.core.rpc import RPC_METHODS, Acknowledged, Request, decode, encode_response
from garrison.core.tasks import (
    Stop,
    TaskSet,
    keep_bucket_watch_running,
    run_with_restart_on_error,
    sleep_or_stop,
    wait_for_first,
)

log = logging.getLogger(__name__)

MAX_REQUESTS_PER_NODE = 32
"""The maximum number of concurrent gateway requests from one restricted node."""


BUCKET_TTLS_S = {"nodes": 10.0, "lease": 10.0}
"""Buckets with expiring entries, and their time to live as in `presence` and `lease`."""

CheckStatus = Callable[[str, BucketEntry | None, bytes], Awaitable[bytes]]
"""A callback that takes (node, current entry, new agent status) and returns the status to write.

It raises `Refused` for an implausible status.
"""


class _WatchedBucket:
    """The gateway's local copy of a bucket.

    The gateway starts watching the bucket when a restricted node first requests it.
    """

    def __init__(self, table: GatewayTable) -> None:
        self.table = table
        self.is_caught_up = asyncio.Event()
        self.changed = asyncio.Event()


class Gateway:
    """Executes the permitted bucket, file, publish and RPC requests of restricted nodes.

    Pass `handle_request` to `EngineLink.set_gateway_handler`.
    """

    def __init__(self, link: ClusterLink, clock: Clock, entropy: Entropy, check_status: CheckStatus) -> None:
        self._check_status = check_status
        self._link = link
        self._clock = clock
        self._entropy = entropy
        self._watched: dict[str, _WatchedBucket] = {}
        self._task_set = TaskSet("gateway")
        self._stop = Stop()
        self._files = RecentFiles(link, clock)
        self._open_requests: Counter[str] = Counter()
        self._log_limit = RateLimit(burst=3, per_s=1 / 60)
        self.refused_count = 0
        """The number of requests that were refused as forbidden or invalid."""
        self.on_host_states: Callable[[str, bytes], Awaitable[None]] | None = None
        self._handlers: dict[type[Request[Any]], Callable[[str, Any], Awaitable[Any]]] = {
            messages.GetEntry: self._get_bucket_entry,
            messages.GetPage: self._get_page_of_bucket_entries,
            messages.GetChanges: self._long_poll_bucket_changes,
            messages.WriteEntry: self._write_bucket_entry,
            messages.DeleteEntry: self._delete_bucket_entry,
            messages.GetChunk: self._read_shared_file_chunk,
            messages.PublishData: self._publish_on_behalf_of_node,
            messages.RelayCall: self._relay_call,
            messages.PassHostStates: self._forward_host_state_batch,
        }
        self.request_types = {RPC_METHODS[kind].name: kind for kind in self._handlers}

    async def run(self, stop: Stop) -> None:
        """Evict idle cached files periodically until `stop` is set, then cancel all file loads and bucket watches."""
        while await sleep_or_stop(self._clock, FILE_CACHE_TTL_S, stop):
            self._files.evict_files()
        self._stop.set()
        await self._files.close()
        await self._task_set.cancel_all()

    async def handle_request(self, node: str, command: str, data: bytes) -> bytes:
        """Execute one request of the restricted `node` and return the encoded response.

        Refusals and cluster errors are encoded in the response, not raised.
        """
        if self._open_requests[node] >= MAX_REQUESTS_PER_NODE:
            return messages.encode_error(Refused("Too many requests at a time"))
        self._open_requests[node] += 1
        try:
            request_type = self.request_types.get(command)
            if request_type is None:
                raise Refused(f"Unknown command: {printable(command, 40)}")
            request = decode(data, request_type)
            return encode_response(request, await self._handlers[request_type](node, request))
        except PeerError as error:
            self._record_refusal(node, error.reason)
            return messages.encode_error(Refused(error.reason))
        except (CoordinationError, Refused) as error:
            return messages.encode_error(error)
        finally:
            self._open_requests[node] -= 1
            if not self._open_requests[node]:
                del self._open_requests[node]

    def _record_refusal(self, node: str, reason: str) -> None:
        self.refused_count += 1
        if self._log_limit.try_acquire(node, self._clock.monotonic()):
            log.warning("Refused a request of the restricted node %s: %s", printable(node, 64), reason)

    def _make_forbidden_error(self, node: str, operation: str) -> Refused:
        self._record_refusal(node, operation)
        return Refused(
            f"This node has a worker's identity and may not do that ({operation}): ask a node that holds the key",
            4000,
        )

    # -- tables ------------------------------------------------------------------------------------------------------

    async def _open_bucket(self, name: str) -> Bucket:
        return await self._link.open_bucket(name, ttl_s=BUCKET_TTLS_S.get(name))

    def _require_bucket_read_permission(self, node: str, bucket_name: str) -> None:
        if not rights.may_read_bucket(bucket_name):
            raise self._make_forbidden_error(node, f"reading {printable(bucket_name, 64)}")

    async def _get_bucket_entry(self, node: str, request: messages.GetEntry) -> messages.FoundEntry:
        self._require_bucket_read_permission(node, request.bucket)
        bucket = await self._open_bucket(request.bucket)
        entry = await bucket.get(request.key)
        return messages.FoundEntry(entry=None if entry is None else messages.to_change_row(entry))

    async def _keep_bucket_watch_running(self, name: str, watched: _WatchedBucket, stop: Stop) -> None:
        await keep_bucket_watch_running(
            self._clock, partial(self._watch_bucket_and_apply_changes, name, watched), stop, name=name
        )

    async def _watch_bucket_and_apply_changes(self, name: str, watched: _WatchedBucket, stop: Stop) -> None:
        async for change in (await self._open_bucket(name)).watch(stop):
            if isinstance(change, CaughtUp):
                watched.is_caught_up.set()
            else:
                watched.table.apply_change(change)
            watched.changed.set()
            watched.changed = asyncio.Event()

    async def _get_or_start_bucket_watch(self, node: str, bucket_name: str) -> _WatchedBucket:
        self._require_bucket_read_permission(node, bucket_name)
        if (watched := self._watched.get(bucket_name)) is None:
            watched = self._watched[bucket_name] = _WatchedBucket(GatewayTable(self._entropy.bytes(8).hex()))
            watch_loop = run_with_restart_on_error(
                self._clock,
                partial(self._keep_bucket_watch_running, bucket_name, watched),
                self._stop,
                name=f"gateway: {bucket_name}",
            )
            self._task_set.start(watch_loop, name=bucket_name)
        await self._wait_up_to_long_poll_timeout(watched.is_caught_up)
        if not watched.is_caught_up.is_set():
            raise ClusterUnavailable(f"{bucket_name} is not known here yet")
        return watched

    async def _wait_up_to_long_poll_timeout(self, event: asyncio.Event) -> None:
        await wait_for_first(event.wait(), self._clock.sleep(messages.LONG_POLL_S))

    async def _get_page_of_bucket_entries(self, node: str, request: messages.GetPage) -> messages.EntryPage:
        watched = await self._get_or_start_bucket_watch(node, request.bucket)
        position = watched.table.position
        entries, has_more = watched.table.get_page(request.after, messages.PAGE_BYTES)
        return messages.EntryPage(
            gate=self._link.node_name,
            epoch=watched.table.epoch,
            position=position,
            entries=[messages.to_change_row(entry) for entry in entries],
            more=has_more,
        )

    async def _long_poll_bucket_changes(self, node: str, request: messages.GetChanges) -> messages.ChangePage:
        watched, since = await self._get_or_start_bucket_watch(node, request.bucket), request.since
        table = watched.table
        if request.epoch != table.epoch:
            return messages.ChangePage(reset=True)
        if since == table.position:
            await self._wait_up_to_long_poll_timeout(watched.changed)
        changes = table.get_changes_since(since, messages.PAGE_BYTES)
        if changes is None:
            return messages.ChangePage(reset=True)
        return messages.ChangePage(
            position=since + len(changes), changes=[messages.to_change_row(change) for change in changes]
        )

    async def _write_bucket_entry(self, node: str, request: messages.WriteEntry) -> messages.WrittenEntry:
        name, key, value, expected = request.bucket, request.key, request.value, request.expected
        if not rights.may_write_bucket_entry(node, name, key, value):
            raise self._make_forbidden_error(node, f"writing {printable(key, 64)} to {printable(name, 64)}")
        bucket = await self._open_bucket(name)
        if expected is None:
            if name == "status":
                raise PeerError("a status needs the revision that it replaces")
            return messages.WrittenEntry(revision=await bucket.put(key, value))
        if name == "status":
            value = await self._validate_agent_status_write(node, bucket, key, value, expected)
        if expected == 0:
            return messages.WrittenEntry(revision=await bucket.create(key, value))
        return messages.WrittenEntry(revision=await bucket.update(key, value, expected))

    async def _validate_agent_status_write(
        self, node: str, bucket: Bucket, key: str, value: bytes, expected_revision: int
    ) -> bytes:
        """Validate an agent status that a restricted node wants to write, and return the value to store.

        The new status is checked against the stored entry, which must have `expected_revision`.
        """
        current = await bucket.get(key)
        if current is None and expected_revision:
            raise WrongRevision(key)
        if current is not None and current.revision != expected_revision:
            raise WrongRevision(key) if expected_revision else KeyTaken(key)
        try:
            return await self._check_status(node, current, value)
        except Refused as refusal:
            self._record_refusal(node, refusal.message)
            raise

    async def _delete_bucket_entry(self, node: str, request: messages.DeleteEntry) -> Acknowledged:
        name, key = request.bucket, request.key
        if not rights.may_delete_bucket_entry(node, name, key):
            raise self._make_forbidden_error(
                node, f"deleting {printable(key, 64)} from {printable(name, 64)}"
            )
        await (await self._open_bucket(name)).delete(key, request.expected)
        return Acknowledged()

    # -- files, subjects, calls --------------------------------------------------------------------------------------

    async def _read_shared_file_chunk(self, node: str, request: messages.GetChunk) -> messages.FileChunk:
        name, offset = request.store, request.offset
        if name not in rights.READABLE_FILES:
            raise self._make_forbidden_error(node, f"reading files of {printable(name, 64)}")
        content = await self._files.get(name, request.digest)
        end = offset + (request.length or messages.CHUNK_BYTES)
        return messages.FileChunk(size=len(content), data=content[offset:end])

    async def _publish_on_behalf_of_node(self, node: str, request: messages.PublishData) -> Acknowledged:
        subject, data = request.subject, request.data
        if not rights.may_publish(node, subject, data):
            raise self._make_forbidden_error(node, f"publishing on {printable(subject, 64)}")
        await self._link.publish(subject, data)
        return Acknowledged()

    async def _forward_host_state_batch(self, node: str, request: messages.PassHostStates) -> Acknowledged:
        if self.on_host_states is None:
            raise Refused("This node keeps no host states")
        await self.on_host_states(node, request.batch)
        return Acknowledged()

    async def _relay_call(self, node: str, request: messages.RelayCall) -> messages.RelayedAnswer:
        target, command = request.node, request.command
        if not rights.may_call(node, command, request.data):
            raise self._make_forbidden_error(node, f"calling {printable(command, 64)}")
        response = await self._link.call(target, command, request.data, request.within_s)
        return messages.RelayedAnswer(data=response)
