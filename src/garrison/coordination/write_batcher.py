"""Combines concurrent writes of one node to a bucket into one write of the engine.

    batcher = WriteBatcher(bucket, clock)
    revisions = await batcher.write([BucketWrite(...), BucketWrite(...)])      all of these or none

One write is in flight at a time. Writes that arrive meanwhile, or shortly after, form the next one. A commit on a
majority of disks costs much more than one more entry in it, so a busy node pays less for each entry.

After a conflict, only the callers whose keys have changed get it. All others are written without them.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass

from garrison.coordination.link import MAX_TOGETHER, Bucket, BucketWrite
from garrison.core.clock import Clock
from garrison.core.errors import ClusterUnavailable, Conflict, GarrisonError
from garrison.core.tasks import TaskSet

MANY_CALLERS = 8
"""After a write of this many callers, the next write waits the whole time for more."""


@dataclass(frozen=True, slots=True, eq=False)
class _Request:
    writes: Sequence[BucketWrite]
    revisions: asyncio.Future[list[int]]

    def keys(self) -> set[str]:
        return {write.key for write in self.writes}

    def fail(self, error: GarrisonError) -> None:
        if not self.revisions.done():
            self.revisions.set_exception(error)


class WriteBatcher:
    """The writes of one node to one bucket. Call `end` at the end."""

    def __init__(self, bucket: Callable[[], Awaitable[Bucket]], clock: Clock, gather_s: float = 0.0) -> None:
        """`bucket` returns the bucket, or raises as its operations do.

        After a write of many callers, the next write waits for `gather_s` for more callers. The pause is
        proportionally shorter after a write of fewer than `MANY_CALLERS`.
        """
        self._bucket = bucket
        self._clock = clock
        self._gather_s = gather_s
        self._waiting: deque[_Request] = deque()
        self._task_set = TaskSet("write batcher")
        self._is_writing = False

    async def write(self, writes: Sequence[BucketWrite]) -> list[int]:
        """As `Bucket.write`. A cancelled write may still happen."""
        request = _Request(writes, asyncio.get_running_loop().create_future())
        self._waiting.append(request)
        if not self._is_writing:
            self._is_writing = True
            self._task_set.start(self._write_all(), name="write")
        return await request.revisions

    async def end(self) -> None:
        """Cancels all writes; their callers get `ClusterUnavailable`."""
        await self._task_set.end()
        self._is_writing = False
        _fail_unfinished(self._waiting)
        self._waiting.clear()

    async def _write_all(self) -> None:
        try:
            while self._waiting:
                requests = self._pop_next_batch()
                try:
                    await self._write(requests)
                except GarrisonError as error:
                    for request in requests:
                        request.fail(error)
                finally:
                    _fail_unfinished(requests)
                if self._gather_s:
                    await self._clock.sleep(self._gather_s * min(1.0, len(requests) / MANY_CALLERS))
        finally:
            self._is_writing = False

    def _pop_next_batch(self) -> list[_Request]:
        """The next requests without a common key, because a second write of a key must see the first one."""
        requests: list[_Request] = []
        keys: set[str] = set()
        while self._waiting:
            request = self._waiting[0]
            wanted = request.keys()
            if requests and (len(keys) + len(wanted) > MAX_TOGETHER or not keys.isdisjoint(wanted)):
                break
            self._waiting.popleft()
            if not request.revisions.done():
                requests.append(request)
                keys |= wanted
        return requests

    async def _write(self, requests: list[_Request]) -> None:
        while requests:
            try:
                bucket = await self._bucket()
                revisions = await bucket.write([write for request in requests for write in request.writes])
            except Conflict as conflict:
                requests = _fail_conflicting(requests, conflict)
                continue
            place = 0
            for request in requests:
                if not request.revisions.done():
                    request.revisions.set_result(revisions[place : place + len(request.writes)])
                place += len(request.writes)
            return


def _fail_unfinished(requests: Iterable[_Request]) -> None:
    for request in requests:
        if not request.revisions.done():
            request.fail(ClusterUnavailable("this node ends"))


def _fail_conflicting(requests: list[_Request], conflict: Conflict) -> list[_Request]:
    """The requests that the conflict does not affect. The others fail."""
    left = []
    for request in requests:
        if wrong := conflict.keys & request.keys():
            request.fail(Conflict(frozenset(wrong)))
        else:
            left.append(request)
    assert len(left) < len(requests), "a conflict about other keys"
    return left
