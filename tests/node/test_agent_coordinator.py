"""Another node's report about an agent ends the connection here only when that node really has the agent."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace

from garrison.ingest.agent_requests import CANNOT_SEND
from garrison.node.agent_coordinator import AgentCoordinator
from garrison.registry.statuses.store import AgentStatusTable
from tests.support.clock import FakeClock
from tests.support.wait import until


class Agents:
    """The agents' server, whose one agent gives `answer` to each request."""

    def __init__(self, answer: bytes) -> None:
        self._answer = answer
        self.ended: list[str] = []

    async def send_request(self, identity: str, target: str, payload: bytes | None) -> bytes:
        return self._answer

    def close_superseded_connection(self, identity: str, node: str) -> None:
        self.ended.append(identity)


@pytest.mark.parametrize("epochs_ahead", [0, 1])
@pytest.mark.parametrize(
    ("answer", "is_released", "holder"),
    [
        (b"ok", True, "w1"),
        (b"err Unrecognized command", True, "w1"),
        (b"ok", False, "m2"),
        (CANNOT_SEND, True, "m2"),
    ],
)
def test_late_status_from_another_node_does_not_disconnect_an_agent_that_responds_locally(
    answer: bytes, is_released: bool, holder: str, epochs_ahead: int
) -> None:
    class Coordinator(AgentCoordinator):
        async def can_serve_agent(self, agent_id: str) -> bool:
            return is_released

    async def play() -> None:
        node: Any = SimpleNamespace(node_name="w1", is_restricted=lambda name: False)
        table = AgentStatusTable(node, "w1", FakeClock())
        coordinator = Coordinator(
            node, node, node, table, node, node, FakeClock(), master=None, guesses_groups=False
        )
        agents: Any = Agents(answer)
        coordinator.agents = agents
        table.add_change_listener(coordinator.detect_duplicate_connection)
        table.record_startup("001", "new", "v4.14.7")
        own = table.by_id["001"]
        late = replace(own, node="m2", session="old", epoch=own.epoch + epochs_ahead)
        table.apply_cluster_status(late, 0.0)
        await until(lambda: agents.ended or table.by_id["001"].node == "w1")
        assert table.by_id["001"].node == holder and agents.ended == ["001"] * (holder == "m2")
        assert table.by_id["001"].epoch == late.epoch + (holder == "w1")

    asyncio.run(play())
