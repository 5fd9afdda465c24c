"""The pace at which a node rewrites its copy of the registry."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from garrison.config.home import Home
from garrison.core.tasks import Stop
from garrison.registry.keys_view import RegistryView
from garrison.registry.view_store import LocalCopyStore
from tests.support.clock import FakeClock
from tests.support.played import played


@pytest.mark.parametrize(("write_s", "pause_s"), [(0.5, 10), (45, 60)])
@played
async def test_a_slow_write_delays_the_next_one_by_a_minute_at_most(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, write_s: float, pause_s: float
) -> None:
    clock, stop, begins = FakeClock(), Stop(), []
    store = LocalCopyStore(Home(tmp_path), clock, RegistryView)

    async def save_slowly() -> None:
        begins.append(clock.monotonic())
        await clock.sleep(write_s)

    monkeypatch.setattr(store, "save", save_slowly)
    store.is_stale.set()
    async with asyncio.TaskGroup() as group:
        running = group.create_task(store.run(stop))
        await clock.advance(write_s + pause_s + 0.25)
        running.cancel()
    assert [at - begins[0] for at in begins] == [0, write_s + pause_s]
