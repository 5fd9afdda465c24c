"""Combines a node's concurrent writes to a NATS key-value bucket into one batch (group commit).

    batcher = WriteBatcher(bucket, clock)
    revisions = await batcher.write([BucketWrite(...), BucketWrite(...)])      all of these or none

One write is in flight at a time. Writes that arrive meanwhile, or shortly after, form the next one. A commit on a
majority of disks costs much more than one more entry in it, so a busy node pays less for each entry.

After a conflict, only the callers whose keys have changed get the error. The other writes are retried without them.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass

from garrison.coordination.link import MAX_BATCH_KEYS, Bucket, BucketWrite
from garrison.core.clock import Clock
from garrison.core.errors import ClusterUnavailable, Conflict, GarrisonError
from garrison.core.tasks import TaskSet

FULL_LINGER_CALLERS = 8
"""After a batch with this many callers, the next batch waits the full linger time for more writes."""


@dataclass(frozen=True, slots=True, eq=False)
class _PendingWriteRequest:
    writes: Sequence[BucketWrite]
    revisions: asyncio.Future[list[int]]

    def keys(self) -> set[str]:
        return {write.key for write in self.writes}

    def fail(self, error: GarrisonError) -> None:
        if not self.revisions.done():
            self.revisions.set_exception(error)


class WriteBatcher:
    """Combines one node's concurrent writes to one bucket into batches. Call `close` when done."""

    def __init__(
        self, get_bucket: Callable[[], Awaitable[Bucket]], clock: Clock, linger_s: float = 0.0
    ) -> None:
        """Create the batcher. `get_bucket` returns the bucket, and may raise the same errors as bucket operations.

        After each batch, the batcher pauses up to `linger_s` to collect more writes. The pause is proportionally
        shorter if the batch had fewer than `FULL_LINGER_CALLERS` callers.
        """
        self._get_bucket = get_bucket
        self._clock = clock
        self._linger_s = linger_s
        self._waiting: deque[_PendingWriteRequest] = deque()
        self._task_set = TaskSet("write batcher")
        self._is_writing = False

    async def write(self, writes: Sequence[BucketWrite]) -> list[int]:
        """Apply the writes atomically as part of the next batch, and return their revisions.

        If the call is canceled, its writes may still be applied.
        """
        request = _PendingWriteRequest(writes, asyncio.get_running_loop().create_future())
        self._waiting.append(request)
        if not self._is_writing:
            self._is_writing = True
            self._task_set.start(self._write_pending_batches(), name="write")
        return await request.revisions

    async def close(self) -> None:
        """Cancel all pending writes; their callers get `ClusterUnavailable`."""
        await self._task_set.cancel_all()
        self._is_writing = False
        _fail_unfinished_write_requests(self._waiting)
        self._waiting.clear()

    async def _write_pending_batches(self) -> None:
        try:
            while self._waiting:
                requests = self._pop_next_batch()
                try:
                    await self._write_batch(requests)
                except GarrisonError as error:
                    for request in requests:
                        request.fail(error)
                finally:
                    _fail_unfinished_write_requests(requests)
                if self._linger_s:
                    await self._clock.sleep(self._linger_s * min(1.0, len(requests) / FULL_LINGER_CALLERS))
        finally:
            self._is_writing = False

    def _pop_next_batch(self) -> list[_PendingWriteRequest]:
        """Remove and return the waiting write requests that form the next batch.

        A batch never has two writes to the same key, because the second write must see the result of the first.
        """
        requests: list[_PendingWriteRequest] = []
        keys: set[str] = set()
        while self._waiting:
            request = self._waiting[0]
            request_keys = request.keys()
            if requests and (
                len(keys) + len(request_keys) > MAX_BATCH_KEYS or not keys.isdisjoint(request_keys)
            ):
                break
            self._waiting.popleft()
            if not request.revisions.done():
                requests.append(request)
                keys |= request_keys
        return requests

    async def _write_batch(self, requests: list[_PendingWriteRequest]) -> None:
        while requests:
            try:
                bucket = await self._get_bucket()
                revisions = await bucket.write([write for request in requests for write in request.writes])
            except Conflict as conflict:
                requests = _fail_conflicting_write_requests(requests, conflict)
                continue
            position = 0
            for request in requests:
                if not request.revisions.done():
                    request.revisions.set_result(revisions[position : position + len(request.writes)])
                position += len(request.writes)
            return


def _fail_unfinished_write_requests(requests: Iterable[_PendingWriteRequest]) -> None:
    for request in requests:
        if not request.revisions.done():
            request.fail(ClusterUnavailable("this node ends"))


def _fail_conflicting_write_requests(
    requests: list[_PendingWriteRequest], conflict: Conflict
) -> list[_PendingWriteRequest]:
    """Fail the requests whose keys are in the conflict, and return the unaffected requests."""
    unaffected = []
    for request in requests:
        if conflicting_keys := conflict.keys & request.keys():
            request.fail(Conflict(frozenset(conflicting_keys)))
        else:
            unaffected.append(request)
    assert len(unaffected) < len(requests), "a conflict about other keys"
    return unaffected
