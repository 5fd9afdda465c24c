"""A follower misses no deletion: neither one before `CaughtUp`, nor one after a read that broke off."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from types import SimpleNamespace
from typing import Any

from garrison.coordination.identity.restricted_node_store import RestrictedNodeStore
from garrison.coordination.identity.restricted_nodes import RestrictedNode, encode_identity_entry
from garrison.coordination.link import BucketEntry, CaughtUp, Change, Removed
from garrison.coordination.stream_reader import with_missed_removals
from garrison.core.clock import SystemClock
from garrison.core.tasks import Stop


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
