"""A follower misses no deletion: neither one before `CaughtUp`, nor one after a read that broke off."""

from __future__ import annotations

import asyncio
import copy
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.identity.restricted_nodes import RestrictedNode, encode_identity_entry
from garrison.coordination.kept_mirror import KeptMirror
from garrison.coordination.link import BucketEntry, CaughtUp, Change, Removed
from garrison.coordination.stream_reader import with_missed_removals
from garrison.coordination.timeline import mark_start
from garrison.core.clock import SystemClock
from garrison.core.tasks import Stop, start_task
from tests.support.memory_coordination import Hub
from tests.support.played import played
from tests.support.wait import until


async def play(*changes: Change) -> AsyncIterator[Change]:
    for change in changes:
        yield change


def test_a_key_of_a_read_that_broke_off_is_removed_by_the_next_read() -> None:
    async def read_twice() -> list[Change]:
        delivered: set[str] = set()
        entry = BucketEntry(key="a", value=b"", revision=1)
        assert [change async for change in with_missed_removals(play(entry), delivered)] == [entry]
        return [change async for change in with_missed_removals(play(CaughtUp()), delivered)]

    assert asyncio.run(read_twice()) == [Removed(key="a", revision=0), CaughtUp()]


def test_an_identity_that_is_revoked_during_the_first_read_is_not_admitted() -> None:
    identity, stop, admitted = RestrictedNode(id="0" * 16, node="w1", role="worker"), Stop(), []
    entry = BucketEntry(key=identity.id, value=encode_identity_entry(identity), revision=1)

    async def open_bucket(name: str, **options: Any) -> Any:
        changes = play(entry, Removed(key=identity.id, revision=2), CaughtUp())
        return SimpleNamespace(watch=lambda *given, **named: changes)

    def admit(nodes: Any) -> None:
        admitted.append(nodes)
        stop.set()

    link: Any = SimpleNamespace(open_bucket=open_bucket)
    asyncio.run(RestrictedNodeStore(link, SystemClock(), admit).run(stop))
    assert admitted == [()]


@asynccontextmanager
async def follow(hub: Hub, path: Path) -> AsyncIterator[KeptMirror[bytes]]:
    stop = Stop()
    mirror = KeptMirror(
        hub.link(path.name), hub.clock, "keys", lambda entry: entry.value, path=path, title="keys"
    )
    task = start_task(mirror.run(stop), name="mirror")
    await until(lambda: mirror.is_compared)
    yield mirror
    stop.set()
    await task


@pytest.mark.parametrize("is_accepted", [False, True], ids=["recovered", "accepted"])
@pytest.mark.parametrize("is_all_lost", [False, True], ids=["snapshot", "empty"])
@played
async def test_a_lost_entry_raises_an_alarm_and_a_missed_deletion_holds(
    tmp_path: Path, is_all_lost: bool, is_accepted: bool
) -> None:
    hub = Hub(SystemClock())
    bucket = await hub.link("engine").open_bucket("keys")
    await mark_start(bucket, "first")
    snapshot = copy.deepcopy(hub.tables)
    async with follow(hub, tmp_path / "newest") as newest:
        async with follow(hub, tmp_path / "absent") as absent:
            for key in ("kept", "revoked"):
                await bucket.create(key, b"1")
            await until(lambda: len(absent.items) == len(newest.items) == 2)
        await bucket.delete("revoked")
        await until(lambda: list(newest.items) == ["kept"])
    hub.lose_data() if is_all_lost else hub.go_back(snapshot)
    await mark_start(bucket, "second")
    for key in "abcde":  # the revision passes that of the copies
        await bucket.create(key, b"2")
    async with follow(hub, tmp_path / "newest") as newest:
        assert "lost 1 keys" in newest.data_loss_alarm() and "kept" not in newest.items
    async with follow(hub, tmp_path / "newest") as newest, follow(hub, tmp_path / "absent") as absent:
        assert newest.count_lost() == absent.count_lost() == 1
        await absent.settle_loss(is_accepted=is_accepted)
        await newest.settle_loss(is_accepted=False)
        await until(lambda: not (newest.data_loss_alarm() or absent.data_loss_alarm()))
        assert sorted(newest.items) == [*"abcde", *([] if is_accepted else ["kept"])]
