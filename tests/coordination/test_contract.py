"""The contract of `link`, tested with the version in memory and with a real engine."""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing, asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from garrison.coordination.link import BucketEntry, BucketWrite, CaughtUp, ClusterLink, Removed
from garrison.core.errors import (
    Conflict,
    CoordinationError,
    KeyTaken,
    NodeUnavailable,
    Refused,
    WrongRevision,
)
from garrison.core.tasks import Stop, start_task
from tests.simulation.coordination import Network, SimHub, SimLink
from tests.simulation.loop import SimLoop
from tests.support.engine import engines, linked
from tests.support.memory_coordination import Hub
from tests.support.wait import until

Pair = tuple[ClusterLink, ClusterLink]


@asynccontextmanager
async def in_memory(folder: Path) -> AsyncIterator[Pair]:
    hub = Hub()
    yield hub.link("one"), hub.link("two")


@asynccontextmanager
async def on_an_engine(folder: Path) -> AsyncIterator[Pair]:
    async with engines(folder) as members, linked(members[0], "one") as one, linked(members[0], "two") as two:
        yield one, two


async def table(links: Pair) -> None:
    one, two = links
    bucket, other = await one.open_bucket("items"), await two.open_bucket("items")
    assert await bucket.get("agent.001") is None
    revision = await bucket.create("agent.001", b"first")
    with pytest.raises(KeyTaken):
        await other.create("agent.001", b"second")
    assert await other.get("agent.001") == BucketEntry(key="agent.001", value=b"first", revision=revision)
    newer = await other.update("agent.001", b"changed", revision)
    assert newer > revision
    with pytest.raises(WrongRevision):
        await bucket.update("agent.001", b"late", revision)
    with pytest.raises(WrongRevision):
        await bucket.delete("agent.001", revision)
    for key in ("name.web 01", "path/with/..", "ä*>.", "x" * 200):
        await bucket.put(key, key.encode())
    assert {entry.key: entry.value for entry in await other.list_entries()} == {
        "agent.001": b"changed",
        **{key: key.encode() for key in ("name.web 01", "path/with/..", "ä*>.", "x" * 200)},
    }
    await bucket.delete("agent.001", newer)
    assert await other.get("agent.001") is None
    assert await other.create("agent.001", b"again") > newer
    for wrong in ("", "x" * 600):
        with pytest.raises(CoordinationError):
            await bucket.put(wrong, b"")


async def writing_together(links: Pair) -> None:
    one, two = links
    bucket, other = await one.open_bucket("items"), await two.open_bucket("items")
    first = await bucket.write(
        [BucketWrite(key="a", value=b"1", revision=0), BucketWrite(key="~name", value=b"a", revision=0)]
    )
    assert [(await other.get(key) or Removed).revision for key in ("a", "~name")] == first  # type: ignore[union-attr]
    with pytest.raises(Conflict) as conflict:
        await other.write(
            [BucketWrite(key="b", value=b"2", revision=0), BucketWrite(key="~name", value=b"b", revision=0)]
        )
    assert conflict.value.keys == {"~name"} and await other.get("b") is None
    await bucket.write(
        [
            BucketWrite(key="a", value=None, revision=first[0]),
            BucketWrite(key="~name", value=None, revision=first[1]),
        ]
    )
    assert await other.get("a") is None and await other.get("~name") is None
    again = [BucketWrite(key=key, value=b"3", revision=0) for key in ("a", "b", "~name")]
    revisions = await other.write(again)
    assert revisions == sorted(revisions) and revisions[0] > first[1]
    assert [entry.key for entry in await bucket.list_entries()] == ["a", "b"]
    with pytest.raises(Conflict) as conflict:
        await bucket.write(
            [
                BucketWrite(key="a", value=b"4", revision=first[0]),
                BucketWrite(key="b", value=b"4", revision=revisions[1]),
            ]
        )
    assert conflict.value.keys == {"a"}
    assert (await bucket.write([BucketWrite(key="b", value=b"5", revision=revisions[1])]))[0] > revisions[2]
    with pytest.raises(CoordinationError):
        await bucket.write([])


async def watching(links: Pair) -> None:
    one, two = links
    bucket = await one.open_bucket("items")
    await bucket.put("a", b"1")
    await bucket.put("b", b"2")
    await bucket.put("~not watched", b"2")
    seen: list[Any] = []
    stop = Stop()

    async def follow() -> None:
        async for change in (await two.open_bucket("items")).watch(stop):
            seen.append(change)

    task = start_task(follow(), name="follow")
    await until(lambda: CaughtUp() in seen)
    assert {change.key for change in seen[: seen.index(CaughtUp())]} == {"a", "b"}
    await bucket.put("~not watched", b"3")
    revision = await bucket.put("c", b"3")
    await until(lambda: BucketEntry(key="c", value=b"3", revision=revision) in seen)
    await bucket.delete("a")
    await until(lambda: any(isinstance(change, Removed) and change.key == "a" for change in seen))
    assert {change.key for change in seen if not isinstance(change, CaughtUp)} == {"a", "b", "c"}
    stop.set()
    await asyncio.wait_for(task, 60)


async def watching_on(links: Pair) -> None:
    """A reader that names a revision gets the changes since then, including deleted keys."""
    one, two = links
    bucket = await one.open_bucket("items")
    revisions = [await bucket.put(key, key.encode()) for key in ("same", "changed", "gone")]
    changed = await bucket.put("changed", b"new")
    await bucket.delete("gone")
    new = await bucket.put("new", b"new")
    seen: list[Any] = []
    async with aclosing(
        (await two.open_bucket("items")).watch(
            Stop(), revisions[-1], ["same", "changed", "gone", "long gone"]
        )
    ) as changes:
        async for change in changes:
            seen.append(change)
            if isinstance(change, CaughtUp):
                break
    assert [change for change in seen if isinstance(change, BucketEntry)] == [
        BucketEntry(key="changed", value=b"new", revision=changed),
        BucketEntry(key="new", value=b"new", revision=new),
    ]
    removed = {change.key: change.revision > 0 for change in seen if isinstance(change, Removed)}
    assert removed == {"gone": True, "long gone": False}, "only a deletion has a revision"


async def contents(links: Pair) -> None:
    one, two = links
    store = await one.open_file_store("shared")
    big = bytes(range(256)) * 4000
    digest = await store.put(big)
    assert await store.put(big) == digest
    assert await (await two.open_file_store("shared")).get(digest) == big
    await store.delete(digest)
    with pytest.raises(CoordinationError):
        await store.get(digest)


async def talking(links: Pair) -> None:
    one, two = links
    heard: list[tuple[str, bytes]] = []
    stop = Stop()

    async def listen() -> None:
        async for message in two.subscribe("status.*", stop):
            heard.append(message)

    task = start_task(listen(), name="listen")

    async def said() -> bool:
        await one.publish("status.seen", b"x")
        return bool(heard)

    await until(said)
    assert heard[0] == ("status.seen", b"x")
    stop.set()
    await asyncio.wait_for(task, 60)


async def calling(links: Pair) -> None:
    one, two = links

    async def double(data: bytes) -> bytes:
        if data == b"no":
            raise Refused("not that", 1701)
        return data * 2

    two.register_handler("double", double)
    assert await one.call("two", "double", b"ab", 60) == b"abab"
    with pytest.raises(Refused, match="not that") as refusal:
        await one.call("two", "double", b"no", 60)
    assert refusal.value.code == 1701
    with pytest.raises(Refused):
        await one.call("two", "__class__", b"", 60)
    with pytest.raises(NodeUnavailable):
        await one.call("three", "double", b"", 1)


SCENES = [table, writing_together, watching, watching_on, contents, talking, calling]


@pytest.mark.parametrize("scene", SCENES, ids=lambda scene: scene.__name__)
def test_the_in_memory_fake_of_nats_passes_the_shared_messaging_and_storage_contract_tests(
    scene: Callable[[Pair], Awaitable[None]], tmp_path: Path
) -> None:
    async def play() -> None:
        async with in_memory(tmp_path) as links:
            await scene(links)

    asyncio.run(play())


@pytest.mark.parametrize("scene", SCENES, ids=lambda scene: scene.__name__)
def test_the_network_simulator_passes_the_shared_messaging_and_storage_contract_tests(
    scene: Callable[[Pair], Awaitable[None]],
) -> None:
    """The double that loses, delays and splits; here it does none of it."""
    loop, dice = SimLoop(1), random.Random(1)
    hub = SimHub(loop, Network(dice), ["one"], dice)
    loop.run(scene((SimLink(hub, "one", loop.world), SimLink(hub, "two", loop.world))))


@pytest.mark.engine
@pytest.mark.parametrize("scene", SCENES, ids=lambda scene: scene.__name__)
def test_the_real_nats_client_passes_the_shared_messaging_and_storage_contract_tests(
    scene: Callable[[Pair], Awaitable[None]], tmp_path: Path
) -> None:
    async def play() -> None:
        async with on_an_engine(tmp_path) as links:
            await scene(links)

    asyncio.run(play())
