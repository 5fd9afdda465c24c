"""Transfers large data between nodes in resumable chunks.

Shared files, feeds, host states, history, exports and jobs all use this module.

A transfer has no deadline. It keeps several requests in flight (see `transfer_window`), continues at the same byte after
an interruption, and ends only when it makes no progress. The node's status lists it meanwhile. The loop checks the size
and the checksum. `TransferStore` is the serving side for data in memory, and drops data that is no longer requested.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from typing import NamedTuple

from garrison.coordination.transfer_window import MAX_CHUNK_BYTES, TransferWindow
from garrison.core.clock import Clock
from garrison.core.errors import (
    ClusterUnavailable,
    CoordinationError,
    GarrisonError,
    NodeUnavailable,
    Refused,
)
from garrison.core.log import printable
from garrison.core.tasks import Stop, sleep_or_stop, start_task

log = logging.getLogger(__name__)

ENGINE = ""
"""The peer name for transfers to and from the cluster engine's stores."""

MAX_ENGINE_OUTAGE_S = 900.0
MAX_NODE_OUTAGE_S = 60.0
"""Time without progress after which a transfer fails while the other node is unavailable.

MAX_ENGINE_OUTAGE_S applies while the cluster engine is unavailable.
"""

RETRY_S = 1.0
"""Pause before an interrupted transfer continues."""

MAX_REQUESTS_IN_FLIGHT = 8
"""Maximum concurrent chunk requests of one transfer, far below the limits of `call_server` and the gateway."""

SHOWN_AFTER_S = 2.0
FAILING_AFTER_S = 20.0
"""The node status reports a transfer as a problem after it has failed for this long.

It lists a running transfer after SHOWN_AFTER_S.
"""

FAILURE_TTL_S = 90.0
"""Time after which the node status drops a failed transfer that is not retried.

The slowest caller retries once a minute.
"""

MAX_SHOWN = 5
"""Maximum number of running transfers, and of failing transfers, that a node's status lists by name, oldest first.

The others are only counted.
"""


class Chunk(NamedTuple):
    """The bytes returned for one chunk request, and the total size of the data."""

    data: bytes
    size_bytes: int


Take = Callable[[bytes], Awaitable[object]]

Move = Callable[[int, int, float], Awaitable[Chunk]]
"""Callback that transfers one chunk, given its offset, its length and a timeout in seconds."""


@dataclass(slots=True, kw_only=True)
class Transfer:
    """The parameters and progress of one chunked transfer.

    `name` appears in the node status, and stays the same across retries.
    """

    name: str
    peer: str
    move: Move
    max_bytes: int
    size_bytes: int | None = None
    """Total size of the data; None until the first response reports it."""
    unit_bytes: int = 1
    """Alignment of chunks: every offset is a multiple of this size."""
    max_chunk_bytes: int = MAX_CHUNK_BYTES
    prepare: Callable[[int], Awaitable[None]] | None = None
    """A callback that prepares the transfer to start or resume at a byte offset.

    It runs before the first request and after each interruption.
    """
    sha256: str = ""
    """Expected SHA-256 of the whole data in hex, set before the first chunk returns. Empty if the peer has none."""
    offset: int = 0
    hasher: hashlib._Hash = field(default_factory=hashlib.sha256, init=False)


@dataclass(slots=True)
class _Failure:
    since: float
    last_at: float
    reason: str


@dataclass(slots=True)
class _PeerLane:
    """Flow control state of the chunk requests to one peer. Requests start in arrival order."""

    window: TransferWindow = field(default_factory=TransferWindow)
    turn: asyncio.Lock = field(default_factory=asyncio.Lock)
    freed: asyncio.Event = field(default_factory=asyncio.Event)
    in_flight_bytes: int = 0
    used_at: float = 0.0


class Transfers:
    """Runs a node's chunked transfers with flow control per peer, and tracks their progress and failures."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._lanes: dict[str, _PeerLane] = {}
        self._running: dict[int, tuple[Transfer, float]] = {}
        self._failures: dict[str, _Failure] = {}

    async def download(self, transfer: Transfer) -> bytes:
        """Run the transfer and return all its data as bytes. Raises the same errors as `run`."""
        chunks: list[bytes] = []

        async def collect_chunk(data: bytes) -> None:
            chunks.append(data)

        await self.run(transfer, collect_chunk)
        return b"".join(chunks)

    async def run(self, transfer: Transfer, on_chunk: Take | None = None) -> None:
        """Transfer all chunks, and pass each chunk to `on_chunk` in order.

        Once the first byte has arrived, `ClusterUnavailable` and `NodeUnavailable` are retried until the transfer
        stalls for too long. All other errors are raised at once. A wrong size or checksum raises `CoordinationError`,
        and the caller must then discard the received chunks.
        """
        self._running[id(transfer)] = transfer, self._clock.monotonic()
        try:
            with self.recording_failures(transfer.name):
                await self._transfer_with_retries(transfer, on_chunk)
                if transfer.sha256 and transfer.sha256 != transfer.hasher.hexdigest():
                    raise CoordinationError(f"the transfer of {transfer.name} has a wrong checksum")
        finally:
            del self._running[id(transfer)]

    async def _transfer_with_retries(self, transfer: Transfer, on_chunk: Take | None) -> None:
        progressed_at = engine_unavailable_at = self._clock.monotonic()
        while True:
            start_offset = transfer.offset
            try:
                await self._transfer_remaining_chunks(transfer, on_chunk)
                return
            except (ClusterUnavailable, NodeUnavailable) as error:
                now = self._clock.monotonic()
                progressed_at = now if transfer.offset > start_offset else progressed_at
                engine_unavailable_at = engine_unavailable_at if isinstance(error, NodeUnavailable) else now
                is_node_gone = now - max(progressed_at, engine_unavailable_at) >= MAX_NODE_OUTAGE_S
                self._get_peer_flow_control(transfer.peer).window.record_failure()
                if not transfer.offset or is_node_gone or now - progressed_at >= MAX_ENGINE_OUTAGE_S:
                    raise
                log.debug("The transfer of %s continues at %d: %s", transfer.name, transfer.offset, error)
                self._record_failure(transfer.name, error)
            await self._clock.sleep(RETRY_S)

    async def _transfer_remaining_chunks(self, transfer: Transfer, on_chunk: Take | None) -> None:
        if transfer.prepare is not None:
            await transfer.prepare(transfer.offset)
        requests: deque[tuple[int, asyncio.Task[Chunk]]] = deque()
        max_in_flight = 1  # until a response shows that the peer honors the requested length
        try:
            while transfer.size_bytes is None or transfer.offset < transfer.size_bytes:
                self._fill_request_window(transfer, requests, max_in_flight)
                length, request = requests[0]
                data, size_bytes = await request
                requests.popleft()
                remaining_bytes = size_bytes - transfer.offset
                if (
                    size_bytes > transfer.max_bytes
                    or not min(length, remaining_bytes) <= len(data) <= remaining_bytes
                ):
                    raise CoordinationError(
                        "the chunks of a transfer do not fit together, or it is too large"
                    )
                if on_chunk is not None:
                    await on_chunk(data)
                if transfer.sha256:
                    transfer.hasher.update(data)
                transfer.offset, transfer.size_bytes = transfer.offset + len(data), size_bytes
                self._failures.pop(transfer.name, None)
                max_in_flight = MAX_REQUESTS_IN_FLIGHT if len(data) == length else 1
                if len(data) != length:
                    await _cancel_requests(requests)
        finally:
            await _cancel_requests(requests)

    def _fill_request_window(
        self, transfer: Transfer, requests: deque[tuple[int, asyncio.Task[Chunk]]], max_in_flight: int
    ) -> None:
        window, requested_bytes = (
            self._get_peer_flow_control(transfer.peer).window,
            sum(length for length, _ in requests),
        )
        end = transfer.max_bytes if transfer.size_bytes is None else transfer.size_bytes
        while (
            len(requests) < max_in_flight
            and requested_bytes < window.size_bytes
            and transfer.offset + requested_bytes < end
        ):
            offset = transfer.offset + requested_bytes
            length = min(
                window.next_chunk_size_bytes(transfer.unit_bytes), transfer.max_chunk_bytes, end - offset
            )
            requests.append(
                (length, start_task(self._request_chunk(transfer, offset, length), name="transfer"))
            )
            requested_bytes += length

    async def _request_chunk(self, transfer: Transfer, offset: int, length: int) -> Chunk:
        async with self.reserve_window(transfer.peer, length) as timeout_s:
            return await transfer.move(offset, length, timeout_s)

    @asynccontextmanager
    async def reserve_window(self, peer: str, size_bytes: int) -> AsyncIterator[float]:
        """Wait until the peer's flow control window has room, and reserve `size_bytes` for one request.

        Yield the request's timeout in seconds.
        """
        lane = self._get_peer_flow_control(peer)
        async with lane.turn:
            while lane.in_flight_bytes >= lane.window.size_bytes:
                lane.freed.clear()
                await lane.freed.wait()
            lane.in_flight_bytes += size_bytes
        began, in_flight_bytes = self._clock.monotonic(), lane.in_flight_bytes
        try:
            yield lane.window.timeout_s
            lane.window.record_response(size_bytes, in_flight_bytes, self._clock.monotonic() - began)
        finally:
            lane.in_flight_bytes -= size_bytes
            lane.used_at = self._clock.monotonic()
            lane.freed.set()

    def record_response(self, peer: str, size_bytes: int, elapsed_s: float) -> None:
        """Adjust the peer's window to a response that was no chunk of a transfer."""
        lane = self._get_peer_flow_control(peer)
        lane.window.record_response(size_bytes, lane.in_flight_bytes + size_bytes, elapsed_s)
        lane.used_at = self._clock.monotonic()

    def window_bytes(self, peer: str) -> int:
        """Return the current flow control window for the peer: the number of bytes in flight that saturates the link."""
        return self._get_peer_flow_control(peer).window.size_bytes

    def _get_peer_flow_control(self, peer: str) -> _PeerLane:
        """Return the peer's flow control state.

        After an idle period, the flow control window is reset, because the speed of the link may have changed.
        """
        now, lane = self._clock.monotonic(), self._lanes.setdefault(peer, _PeerLane())
        if not lane.in_flight_bytes and now - lane.used_at > RETRY_S * 2:
            lane.window, lane.used_at = TransferWindow(), now
        return lane

    @contextmanager
    def recording_failures(self, name: str) -> Iterator[None]:
        """Record an error inside the block as a failure of the named transfer. Later progress clears the failure."""
        try:
            yield
        except GarrisonError as error:
            self._record_failure(name, error)
            raise

    def _record_failure(self, name: str, error: GarrisonError) -> None:
        now = self._clock.monotonic()
        self._forget_old_failures()
        since = self._failures[name].since if name in self._failures else now
        self._failures[name] = _Failure(since, now, printable(str(error), 150))

    def _forget_old_failures(self) -> None:
        since = self._clock.monotonic() - FAILURE_TTL_S
        self._failures = {
            name: failure for name, failure in self._failures.items() if failure.last_at > since
        }

    def describe_running_transfers(self, paths_by_digest: Mapping[str, str]) -> list[str]:
        """Return a status message for each long-running transfer.

        `paths_by_digest` maps the digests of shared files to their paths.
        """
        since = self._clock.monotonic() - SHOWN_AFTER_S
        texts = [
            f"the transfer of {paths_by_digest.get(transfer.name, transfer.name)} is under way, "
            f"{transfer.offset >> 10} of {transfer.size_bytes >> 10} KiB: wait for its end"
            for transfer, began in self._running.values()
            if began <= since and transfer.size_bytes and transfer.name not in self._failures
        ]
        return _truncate_status_messages(texts, "more transfers are under way: wait for their end")

    def describe_failing_transfers(self, paths_by_digest: Mapping[str, str]) -> list[str]:
        """Return a status message for each transfer that keeps failing.

        `paths_by_digest` maps the digests of shared files to their paths.
        """
        self._forget_old_failures()
        texts = [
            f"the transfer of {paths_by_digest.get(name, name)} keeps failing: "
            f"check the network and the other nodes ({failure.reason})"
            for name, failure in self._failures.items()
            if failure.last_at - failure.since >= FAILING_AFTER_S
        ]
        return _truncate_status_messages(
            texts, "more transfers keep failing: check the network and the other nodes"
        )


@dataclass(slots=True)
class _StoredTransferData:
    data: bytearray
    used_at: float = 0.0
    is_done: bool = False


class TransferStore:
    """In-memory store of data that peers upload or download in chunks.

    Each item is named by its SHA-256 in hex, or a prefix of it.

    An item expires after `idle_s` without a request. Above `max_items`, the store evicts finished items first, then the
    least recently used one. A request for an evicted item raises `Refused`, with a message that begins with `subject`.
    """

    def __init__(self, subject: str, clock: Clock, *, max_items: int, max_bytes: int, idle_s: float) -> None:
        self._subject = subject
        self._clock = clock
        self._max_items = max_items
        self._max_bytes = max_bytes
        self._idle_s = idle_s
        self._items: dict[str, _StoredTransferData] = {}

    async def run(self, stop: Stop) -> None:
        """Periodically free the memory of expired data, until `stop` is set."""
        while await sleep_or_stop(self._clock, self._idle_s, stop):
            self._evict_idle_items()

    def add_download(self, data: bytes) -> str:
        """Store data for peers to download with `read`, and return its name (its SHA-256 in hex)."""
        name = hashlib.sha256(data).hexdigest()
        self.write(name, 0, data)
        return name

    def read(self, name: str, offset: int, length: int) -> bytes:
        """Return one chunk of the data stored under `name`."""
        stored = self._get_item_and_reset_idle_timer(name)
        stored.is_done |= offset + length >= len(stored.data)
        return bytes(stored.data[offset : offset + length])

    def write(self, name: str, offset: int, chunk: bytes) -> None:
        """Add a chunk to an upload, which begins at offset 0. A repeated chunk changes nothing."""
        if offset == 0:
            self._begin_upload(name)
        data, end = self._get_item_and_reset_idle_timer(name).data, offset + len(chunk)
        if offset > len(data) or end > self._max_bytes:
            raise Refused(
                f"{self._subject} does not continue at byte {offset:,}, or exceeds {self._max_bytes:,} bytes",
                1000,
            )
        data[offset:end] = chunk

    async def get_finished_upload(self, name: str) -> bytes:
        """Return the data of a finished upload. Raises `Refused` if its checksum does not match its name."""
        stored = self._get_item_and_reset_idle_timer(name)
        data, stored.is_done = bytes(stored.data), True
        if not (await asyncio.to_thread(hashlib.sha256, data)).hexdigest().startswith(name):
            raise Refused(f"{self._subject} is incomplete or has a wrong checksum: try again", 1000)
        return data

    def _begin_upload(self, name: str) -> None:
        self._evict_idle_items()
        items = self._items
        if name not in items and len(items) >= self._max_items:
            del items[min(items, key=lambda other: (not items[other].is_done, items[other].used_at))]
        items[name] = _StoredTransferData(
            items[name].data if name in items else bytearray(), self._clock.monotonic()
        )

    def _get_item_and_reset_idle_timer(self, name: str) -> _StoredTransferData:
        self._evict_idle_items()
        if name not in self._items:
            raise Refused(f"{self._subject} paused for too long, or too many began at once: try again", 1000)
        self._items[name].used_at = self._clock.monotonic()
        return self._items[name]

    def _evict_idle_items(self) -> None:
        since = self._clock.monotonic() - self._idle_s
        self._items = {name: stored for name, stored in self._items.items() if stored.used_at > since}


def _truncate_status_messages(texts: list[str], overflow_text: str) -> list[str]:
    omitted_count = len(texts) - MAX_SHOWN
    return [*texts[:MAX_SHOWN], f"{omitted_count} {overflow_text}"] if omitted_count > 1 else texts


async def _cancel_requests(requests: deque[tuple[int, asyncio.Task[Chunk]]]) -> None:
    tasks = [task for _, task in requests]
    requests.clear()
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
