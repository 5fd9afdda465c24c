"""Moves large data between nodes in chunks: the one loop for shared files, feeds, host states, history, exports and jobs.

A transfer has no deadline. It keeps several requests in flight (see `transfer_window`), continues at the same byte after
an interruption, and ends only when it makes no progress. The node's status names it meanwhile. The loop checks the size
and the checksum. `TransferStore` is the other side for data in memory, and drops data that nobody asks for.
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
from garrison.core.tasks import Stop, pause, start

log = logging.getLogger(__name__)

ENGINE = ""
"""The peer of transfers to and from the engine's stores."""

MAX_ENGINE_AWAY_S = 900.0
MAX_NODE_AWAY_S = 60.0
"""Time without progress after which a transfer fails: without the engine, and with it but without the other node."""

RETRY_S = 1.0
"""Pause before an interrupted transfer continues."""

MAX_AHEAD = 8
"""Requests of one transfer at a time, far below the limits of `call_server` and the gateway."""

SHOWN_AFTER_S = 2.0
FAILING_AFTER_S = 20.0
"""The status names a transfer after the first time, and calls it a problem after failures for the second."""

FORGOTTEN_AFTER_S = 90.0
"""The status drops a failed transfer that nobody tries again. The slowest caller tries once a minute."""

MAX_SHOWN = 5
"""Transfers that the status of one node names, as under way and as failing. The oldest come first, and the others
are counted."""


class Chunk(NamedTuple):
    """Bytes from the requested offset on, and the size of the whole data."""

    data: bytes
    size_bytes: int


Take = Callable[[bytes], Awaitable[object]]

Move = Callable[[int, int, float], Awaitable[Chunk]]
"""Takes offset, length and a timeout in seconds. A node of 0.3.0 may return more bytes than the length."""


@dataclass(slots=True, kw_only=True)
class Transfer:
    """The order for one transfer, and its progress. `name` is for the status, and the same for each try."""

    name: str
    peer: str
    move: Move
    max_bytes: int
    size_bytes: int | None = None
    """None until the first answer tells it."""
    unit_bytes: int = 1
    """Offsets are multiples of it."""
    max_chunk_bytes: int = MAX_CHUNK_BYTES
    prepare: Callable[[int], Awaitable[None]] | None = None
    """Runs with the offset before the first request, and after each interruption."""
    sha256: str = ""
    """The checksum of the whole data in hex, set before the first chunk returns. A node of 0.3.0 may tell none."""
    offset: int = 0
    hasher: hashlib._Hash = field(default_factory=hashlib.sha256, init=False)


@dataclass(slots=True)
class _Failure:
    since: float
    last_at: float
    reason: str


@dataclass(slots=True)
class _Lane:
    """The requests to one peer. They start in the order of their arrival."""

    window: TransferWindow = field(default_factory=TransferWindow)
    turn: asyncio.Lock = field(default_factory=asyncio.Lock)
    freed: asyncio.Event = field(default_factory=asyncio.Event)
    in_flight_bytes: int = 0
    used_at: float = 0.0


class Transfers:
    """All transfers of one node."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._lanes: dict[str, _Lane] = {}
        self._running: dict[int, tuple[Transfer, float]] = {}
        self._failures: dict[str, _Failure] = {}

    async def read(self, transfer: Transfer) -> bytes:
        """Return the whole data. Errors as in `run`."""
        chunks: list[bytes] = []

        async def take(data: bytes) -> None:
            chunks.append(data)

        await self.run(transfer, take)
        return b"".join(chunks)

    async def run(self, transfer: Transfer, take: Take | None = None) -> None:
        """Move all chunks, and pass them to `take` in order.

        Raises the errors of `move`: `ClusterUnavailable` and `NodeUnavailable` before the first byte or after a long
        time without progress, all others at once. `CoordinationError` for chunks that do not fit the size,
        and for a wrong checksum; the caller then drops what it has taken.
        """
        self._running[id(transfer)] = transfer, self._clock.monotonic()
        try:
            with self.recording_failures(transfer.name):
                await self._move_all(transfer, take)
                if transfer.sha256 and transfer.sha256 != transfer.hasher.hexdigest():
                    raise CoordinationError(f"the transfer of {transfer.name} has a wrong checksum")
        finally:
            del self._running[id(transfer)]

    async def _move_all(self, transfer: Transfer, take: Take | None) -> None:
        moved_at = engine_away_at = self._clock.monotonic()
        while True:
            before = transfer.offset
            try:
                await self._move_rest(transfer, take)
                return
            except (ClusterUnavailable, NodeUnavailable) as error:
                now = self._clock.monotonic()
                moved_at = now if transfer.offset > before else moved_at
                engine_away_at = engine_away_at if isinstance(error, NodeUnavailable) else now
                is_node_gone = now - max(moved_at, engine_away_at) >= MAX_NODE_AWAY_S
                self._get_lane(transfer.peer).window.note_failure()
                if not transfer.offset or is_node_gone or now - moved_at >= MAX_ENGINE_AWAY_S:
                    raise
                log.debug("The transfer of %s continues at %d: %s", transfer.name, transfer.offset, error)
                self._record_failure(transfer.name, error)
            await self._clock.sleep(RETRY_S)

    async def _move_rest(self, transfer: Transfer, take: Take | None) -> None:
        if transfer.prepare is not None:
            await transfer.prepare(transfer.offset)
        requests: deque[tuple[int, asyncio.Task[Chunk]]] = deque()
        max_ahead = 1  # until an answer shows that the peer keeps to the requested length
        try:
            while transfer.size_bytes is None or transfer.offset < transfer.size_bytes:
                self._request_more(transfer, requests, max_ahead)
                length, request = requests[0]
                data, size_bytes = await request
                requests.popleft()
                left = size_bytes - transfer.offset
                if size_bytes > transfer.max_bytes or not min(length, left) <= len(data) <= left:
                    raise CoordinationError(
                        "the chunks of a transfer do not fit together, or it is too large"
                    )
                if take is not None:
                    await take(data)
                if transfer.sha256:
                    transfer.hasher.update(data)
                transfer.offset, transfer.size_bytes = transfer.offset + len(data), size_bytes
                self._failures.pop(transfer.name, None)
                max_ahead = MAX_AHEAD if len(data) == length else 1
                if len(data) != length:
                    await _cancel_requests(requests)
        finally:
            await _cancel_requests(requests)

    def _request_more(
        self, transfer: Transfer, requests: deque[tuple[int, asyncio.Task[Chunk]]], max_ahead: int
    ) -> None:
        window, ahead = self._get_lane(transfer.peer).window, sum(length for length, _ in requests)
        end = transfer.max_bytes if transfer.size_bytes is None else transfer.size_bytes
        while len(requests) < max_ahead and ahead < window.size_bytes and transfer.offset + ahead < end:
            offset = transfer.offset + ahead
            length = min(window.chunk_bytes(transfer.unit_bytes), transfer.max_chunk_bytes, end - offset)
            requests.append((length, start(self._request_chunk(transfer, offset, length), name="transfer")))
            ahead += length

    async def _request_chunk(self, transfer: Transfer, offset: int, length: int) -> Chunk:
        async with self.paced(transfer.peer, length) as timeout_s:
            return await transfer.move(offset, length, timeout_s)

    @asynccontextmanager
    async def paced(self, peer: str, size_bytes: int) -> AsyncIterator[float]:
        """Wait until the window has room for one request of about this size. Yields its timeout in seconds."""
        lane = self._get_lane(peer)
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

    def window_bytes(self, peer: str) -> int:
        """Return the size of a request that fills the link alone."""
        return self._get_lane(peer).window.size_bytes

    def _get_lane(self, peer: str) -> _Lane:
        """An idle lane forgets its measurements, because the link may have changed since."""
        now, lane = self._clock.monotonic(), self._lanes.setdefault(peer, _Lane())
        if not lane.in_flight_bytes and now - lane.used_at > RETRY_S * 2:
            lane.window, lane.used_at = TransferWindow(), now
        return lane

    @contextmanager
    def recording_failures(self, name: str) -> Iterator[None]:
        """Count an error inside the block as a failure of the transfer with this name. Progress ends the failure."""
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
        since = self._clock.monotonic() - FORGOTTEN_AFTER_S
        self._failures = {
            name: failure for name, failure in self._failures.items() if failure.last_at > since
        }

    def notices(self, paths: Mapping[str, str]) -> list[str]:
        """Return a text for each transfer under way. `paths` has the path of a shared file by its digest."""
        since = self._clock.monotonic() - SHOWN_AFTER_S
        texts = [
            f"the transfer of {paths.get(transfer.name, transfer.name)} is under way, "
            f"{transfer.offset >> 10} of {transfer.size_bytes >> 10} KiB: wait for its end"
            for transfer, began in self._running.values()
            if began <= since and transfer.size_bytes and transfer.name not in self._failures
        ]
        return _truncate_list(texts, "more transfers are under way: wait for their end")

    def problems(self, paths: Mapping[str, str]) -> list[str]:
        """Return a text for each transfer that keeps failing. `paths` as in `notices`."""
        self._forget_old_failures()
        texts = [
            f"the transfer of {paths.get(name, name)} keeps failing: "
            f"check the network and the other nodes ({failure.reason})"
            for name, failure in self._failures.items()
            if failure.last_at - failure.since >= FAILING_AFTER_S
        ]
        return _truncate_list(texts, "more transfers keep failing: check the network and the other nodes")


@dataclass(slots=True)
class _Stored:
    data: bytearray
    used_at: float = 0.0
    is_done: bool = False


class TransferStore:
    """Data in memory that peers upload or read in chunks. Its name is its SHA-256 in hex, or the start of that.

    Data expires after `idle_s` without a request. Beyond `max_items`, the store drops finished data first, then the
    data with the oldest request. A later request for it raises `Refused`. `subject` begins such reasons.
    """

    def __init__(self, subject: str, clock: Clock, *, max_items: int, max_bytes: int, idle_s: float) -> None:
        self._subject = subject
        self._clock = clock
        self._max_items = max_items
        self._max_bytes = max_bytes
        self._idle_s = idle_s
        self._items: dict[str, _Stored] = {}

    async def run(self, stop: Stop) -> None:
        """Free the memory of expired data, until `stop`."""
        while await pause(self._clock, self._idle_s, stop):
            self._expire()

    def offer(self, data: bytes) -> str:
        """Keep data for `read`, and return its name."""
        name = hashlib.sha256(data).hexdigest()
        self.write(name, 0, data)
        return name

    def read(self, name: str, offset: int, length: int) -> bytes:
        """Return a chunk of offered data."""
        stored = self._use(name)
        stored.is_done |= offset + length >= len(stored.data)
        return bytes(stored.data[offset : offset + length])

    def write(self, name: str, offset: int, chunk: bytes) -> None:
        """Add a chunk to an upload, which begins at offset 0. A repeated chunk changes nothing."""
        if offset == 0:
            self._begin(name)
        data, end = self._use(name).data, offset + len(chunk)
        if offset > len(data) or end > self._max_bytes:
            raise Refused(
                f"{self._subject} does not continue at byte {offset:,}, or exceeds {self._max_bytes:,} bytes",
                1000,
            )
        data[offset:end] = chunk

    async def uploaded(self, name: str) -> bytes:
        """Return a finished upload. Raises `Refused` when its checksum does not fit its name."""
        stored = self._use(name)
        data, stored.is_done = bytes(stored.data), True
        if not (await asyncio.to_thread(hashlib.sha256, data)).hexdigest().startswith(name):
            raise Refused(f"{self._subject} is incomplete or has a wrong checksum: try again", 1000)
        return data

    def _begin(self, name: str) -> None:
        self._expire()
        items = self._items
        if name not in items and len(items) >= self._max_items:
            del items[min(items, key=lambda other: (not items[other].is_done, items[other].used_at))]
        items[name] = _Stored(items[name].data if name in items else bytearray(), self._clock.monotonic())

    def _use(self, name: str) -> _Stored:
        self._expire()
        if name not in self._items:
            raise Refused(f"{self._subject} paused for too long, or too many began at once: try again", 1000)
        self._items[name].used_at = self._clock.monotonic()
        return self._items[name]

    def _expire(self) -> None:
        since = self._clock.monotonic() - self._idle_s
        self._items = {name: stored for name, stored in self._items.items() if stored.used_at > since}


def _truncate_list(texts: list[str], about_rest: str) -> list[str]:
    rest = len(texts) - MAX_SHOWN
    return [*texts[:MAX_SHOWN], f"{rest} {about_rest}"] if rest > 1 else texts


async def _cancel_requests(requests: deque[tuple[int, asyncio.Task[Chunk]]]) -> None:
    tasks = [task for _, task in requests]
    requests.clear()
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
