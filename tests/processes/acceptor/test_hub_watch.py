"""An acceptor does not keep agents for a frozen hub."""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from garrison.core.tasks import Stop, start
from garrison.processes.acceptor.hub_client import HUB_SILENT, MAX_HUB_SILENCE_S, watch_hub
from tests.ingest.lab import Node, running, scene


def test_agents_are_handed_over_while_the_hub_does_not_answer(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path)) as node:
            thawed, stop = asyncio.Event(), Stop()
            link: Any = SimpleNamespace(ask=lambda question: thawed.wait())
            watching = start(watch_hub(link, node.server, node.clock, stop), name="watch")
            reasons = []
            for second in range(1, MAX_HUB_SILENCE_S + 3):
                await node.clock.advance(1)
                reasons.append(set(node.server.driver.handover.reasons))
                if second == MAX_HUB_SILENCE_S:
                    thawed.set()
            stop.set()
            await watching
            assert (
                reasons[MAX_HUB_SILENCE_S - 2 : MAX_HUB_SILENCE_S] == [set(), {HUB_SILENT}]
                and not reasons[-1]
            )

    scene(play())
