"""An acceptor does not keep agents for a frozen hub."""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from garrison.core.tasks import Stop, start_task
from garrison.processes.acceptor.main_client import (
    MAX_MAIN_SILENCE_S,
    UNRESPONSIVE_REASON,
    monitor_main_process,
)
from tests.ingest.lab import Node, running, scene


def test_acceptor_sends_agents_to_other_nodes_while_the_main_process_is_unresponsive(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path)) as node:
            thawed, stop = asyncio.Event(), Stop()
            link: Any = SimpleNamespace(request=lambda question: thawed.wait())
            watching = start_task(monitor_main_process(link, node.server, node.clock, stop), name="watch")
            reasons = []
            for second in range(1, MAX_MAIN_SILENCE_S + 3):
                await node.clock.advance(1)
                reasons.append(set(node.server.driver.handover.refusal_reasons))
                if second == MAX_MAIN_SILENCE_S:
                    thawed.set()
            stop.set()
            await watching
            assert (
                reasons[MAX_MAIN_SILENCE_S - 2 : MAX_MAIN_SILENCE_S] == [set(), {UNRESPONSIVE_REASON}]
                and not reasons[-1]
            )

    scene(play())
