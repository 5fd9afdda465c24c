"""Tests the batching of writes: combined writes, conflicts, and shutdown."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence

import pytest

from garrison.coordination.link import Bucket, BucketWrite
from garrison.coordination.write_batcher import FULL_LINGER_CALLERS, WriteBatcher
from garrison.core.errors import ClusterUnavailable, Conflict
from tests.support.clock import FakeClock
from tests.support.memory_coordination import Hub, MemoryBucket
from tests.support.played import played


@pytest.fixture
def written(monkeypatch: pytest.MonkeyPatch) -> list[list[str]]:
    """The keys of every write that reached the engine."""
    seen: list[list[str]] = []
    write = MemoryBucket.write

    async def noted(bucket: MemoryBucket, writes: Sequence[BucketWrite]) -> list[int]:
        seen.append([write.key for write in writes])
        return await write(bucket, writes)

    monkeypatch.setattr(MemoryBucket, "write", noted)
    return seen


def new(*keys: str) -> list[BucketWrite]:
    return [BucketWrite(key=key, value=b"x", revision=0) for key in keys]


def a_bucket() -> Callable[[], Awaitable[Bucket]]:
    link = Hub().link("one")
    return lambda: link.open_bucket("agents")


@played
async def test_writes_that_arrive_during_a_write_join_the_next_batch(written: list[list[str]]) -> None:
    together = WriteBatcher(a_bucket(), FakeClock())
    found = await asyncio.gather(*(together.write(new(f"a{number}", f"b{number}")) for number in range(3)))
    assert written == [["a0", "b0", "a1", "b1", "a2", "b2"]]
    assert found == [[1, 2], [3, 4], [5, 6]]


@played
async def test_writes_that_closely_follow_a_flushed_batch_are_delayed_and_batched_together(
    written: list[list[str]],
) -> None:
    clock = FakeClock()
    together = WriteBatcher(a_bucket(), clock, 0.5 * FULL_LINGER_CALLERS)
    assert await together.write(new("a")) == [1]
    later = asyncio.gather(together.write(new("b")), together.write(new("c")))
    await clock.advance(0.4)
    assert written == [["a"]]
    await clock.advance(0.2)
    assert await later == [[2], [3]]
    assert written == [["a"], ["b", "c"]]
    await together.close()


@played
async def test_a_key_conflict_fails_only_the_affected_write(written: list[list[str]]) -> None:
    the_bucket = a_bucket()
    bucket = await the_bucket()
    await bucket.put("b1", b"taken")
    together = WriteBatcher(the_bucket, FakeClock())
    wishes = (together.write(new(f"a{number}", f"b{number}")) for number in range(3))
    first, second, third = await asyncio.gather(*wishes, return_exceptions=True)
    assert isinstance(second, Conflict) and second.keys == {"b1"}
    assert (first, third) == ([2, 3], [4, 5])
    assert await bucket.get("a1") is None
    assert len(written) == 2


@played
async def test_the_second_of_two_concurrent_creates_of_the_same_key_fails_with_a_conflict(
    written: list[list[str]],
) -> None:
    together = WriteBatcher(a_bucket(), FakeClock())
    wishes = [together.write(new("a")), together.write(new("a", "b")), together.write(new("c"))]
    first, second, third = await asyncio.gather(*wishes, return_exceptions=True)
    assert first == [1] and isinstance(second, Conflict) and isinstance(third, list)
    assert written == [["a"], ["a", "b", "c"], ["c"]]


@played
async def test_shutdown_fails_all_waiting_writes() -> None:
    reached = asyncio.Event()

    async def never() -> Bucket:
        reached.set()
        await asyncio.Event().wait()
        raise AssertionError

    together = WriteBatcher(never, FakeClock())
    waiting = asyncio.gather(together.write(new("a")), together.write(new("a")), return_exceptions=True)
    await reached.wait()
    await together.close()
    assert [type(error) for error in await waiting] == [ClusterUnavailable, ClusterUnavailable]
