"""The copies of a small bucket on two nodes, while the in-memory engine loses its data or goes back in time."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from copy import deepcopy
from pathlib import Path

import pytest

from garrison.coordination.kept_values import KeptValues, Merge
from garrison.coordination.link import Bucket
from garrison.coordination.timeline import mark_start
from garrison.core.clock import SystemClock
from garrison.core.rpc import decode, encode
from garrison.core.tasks import Stop, start_task
from garrison.notifications.settings import SETTINGS_KEY, Notification, Settings, merge_entries, note_outdated
from tests.support.memory_coordination import Hub
from tests.support.played import played
from tests.support.wait import until


async def has_bucket(name: str) -> bool:
    return True


@asynccontextmanager
async def running(
    hub: Hub, path: Path, merge: Merge = lambda key, lost, present, base: lost + present
) -> AsyncIterator[KeptValues]:
    kept = KeptValues(
        hub.link(path.name),
        SystemClock(),
        "t",
        merge,
        has_bucket=has_bucket,
        path=path,
        title="table",
    )
    task = start_task(kept.run(stop := Stop()), name="copy")
    try:
        await until(lambda: kept.caught_up.is_set() and kept.is_compared)
        yield kept
    finally:
        stop.set()
        await task


async def count_lost(hub: Hub, path: Path) -> int:
    async with running(hub, path) as kept:
        return kept.count_lost()


async def start_engine(hub: Hub, process_id: str, **values: bytes) -> Bucket:
    bucket = await hub.link("writer").open_bucket("t")
    await mark_start(bucket, process_id)
    for key, value in values.items():
        await bucket.put(key, value)
    return bucket


async def read_values(bucket: Bucket) -> dict[str, bytes]:
    return {entry.key: entry.value for entry in await bucket.list_entries()}


@pytest.mark.parametrize("is_accepted", [False, True])
@played
async def test_a_loss_outlasts_a_restart_and_an_older_copy_brings_nothing_back(
    tmp_path: Path, is_accepted: bool
) -> None:
    bucket = await start_engine(hub := Hub(), "first", kept=b"1", removed=b"2", both=b"3")
    assert await count_lost(hub, tmp_path / "old") == 0
    await bucket.delete("removed")
    assert await count_lost(hub, tmp_path / "new") == 0
    hub.lose_data()
    bucket = await start_engine(hub, "second", both=b"4")
    assert await count_lost(hub, tmp_path / "new") == 2
    async with running(hub, tmp_path / "new") as kept:
        assert "lost 2 entries" in kept.data_loss_alarm()
        await kept.settle_loss(is_accepted=is_accepted)
    assert await count_lost(hub, tmp_path / "new") == await count_lost(hub, tmp_path / "old") == 0
    assert await read_values(bucket) == ({"both": b"4"} if is_accepted else {"kept": b"1", "both": b"34"})


@played
async def test_an_engine_from_a_snapshot_gets_changes_and_deletions_again_and_a_restart_is_no_loss(
    tmp_path: Path,
) -> None:
    await start_engine(hub := Hub(), "first", same=b"1", changed=b"2", removed=b"3")
    snapshot = deepcopy(hub.tables)
    assert await count_lost(hub, tmp_path / "a") == 0
    await (await start_engine(hub, "second", changed=b"4")).delete("removed")
    assert await count_lost(hub, tmp_path / "a") == 0
    hub.go_back(snapshot)
    bucket = await start_engine(hub, "third", later=b"5")
    async with running(hub, tmp_path / "a") as kept:
        assert kept.count_lost() == 2
        await kept.settle_loss(is_accepted=False)
    assert await read_values(bucket) == {"same": b"1", "changed": b"4", "later": b"5"}


@played
async def test_a_newer_copy_that_returns_after_a_recovery_replaces_the_restored_entries(
    tmp_path: Path,
) -> None:
    bucket = await start_engine(hub := Hub(), "first", changed=b"1", removed=b"2")
    assert await count_lost(hub, tmp_path / "old") == 0
    await bucket.delete("removed")
    await bucket.put("changed", b"3")
    assert await count_lost(hub, tmp_path / "new") == 0
    hub.lose_data()
    bucket = await start_engine(hub, "second")
    for name in ("old", "new"):
        async with running(hub, tmp_path / name) as kept:
            await kept.settle_loss(is_accepted=False)
    assert await read_values(bucket) == {"changed": b"3"}


@played
async def test_an_edit_before_the_recovery_brings_no_removed_destination_back(tmp_path: Path) -> None:
    def listing(**addresses: str) -> bytes:
        items = {name: Notification(kind="webhook", address=url) for name, url in addresses.items()}
        return encode(Settings(destinations=items))

    await start_engine(hub := Hub(), "first", **{SETTINGS_KEY: listing(removed="a", changed="b")})
    snapshot = deepcopy(hub.tables)
    await start_engine(hub, "second", **{SETTINGS_KEY: listing(changed="c")})
    assert await count_lost(hub, tmp_path / "a") == 0
    hub.go_back(snapshot)
    bucket = await start_engine(hub, "third")
    async with running(hub, tmp_path / "a", merge_entries) as kept:
        await bucket.put(SETTINGS_KEY, listing(removed="a", changed="b", added="d"))
        await kept.settle_loss(is_accepted=False)
    assert await read_values(bucket) == {SETTINGS_KEY: listing(changed="c", added="d")}


def test_a_merge_without_the_settings_at_the_fork_keeps_removals_and_changes() -> None:
    old, new = (Notification(kind="webhook", address=url) for url in "ab")
    base = Settings(destinations={"removed": old, "changed": old, "later": old})
    lost = note_outdated(base, Settings(destinations={"changed": new, "later": old}))
    present = note_outdated(base, Settings(destinations={"removed": old, "changed": old, "added": new}))
    merged = decode(merge_entries(SETTINGS_KEY, encode(lost), encode(present)), Settings)
    assert merged.destinations == {"changed": new, "added": new}
