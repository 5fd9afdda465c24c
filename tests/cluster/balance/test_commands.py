"""Orders to move agents, and their answers, are typed and bounded."""

from __future__ import annotations

import asyncio
import json
from types import SimpleNamespace
from typing import Any

import pytest

from garrison.cluster.balance.commands import BalanceCommands, move_agents_off_node, move_local_agents
from garrison.cluster.rpc.failover import MAX_MOVES_PER_CALL, MAX_REFUSED_S
from garrison.core.errors import CoordinationError, Refused
from tests.support.memory_coordination import Hub
from tests.support.questions import dependencies


class Agents:
    def __init__(self, *here: str) -> None:
        self.here = here
        self.moved: list[tuple[str, float]] = []

    async def send_request(self, identity: str, target: str, payload: bytes | None) -> bytes:
        return b"err Cannot send request"

    def move_agent(self, identity: str, refused_for_s: float) -> bool:
        self.moved.append((identity, refused_for_s))
        return identity in self.here


def served(hub: Hub, name: str, agents: Agents | None) -> Any:
    link = hub.link(name)
    deps = dependencies(link, agents=agents)
    deps.dispatcher.add(BalanceCommands(deps, None))  # type: ignore[arg-type]
    return link


def test_move_request_is_executed_by_the_node_that_the_agents_are_connected_to() -> None:
    async def play() -> None:
        hub = Hub()
        there, here = Agents("001", "002"), Agents("007")
        served(hub, "w1", there)
        served(hub, "w2", None)
        link = served(hub, "m1", here)
        assert await move_agents_off_node(link, here, "w1", ["001", "009"], 60.0) == ["001"]  # type: ignore[arg-type]
        assert there.moved == [("001", 60), ("009", 60)]
        assert await move_agents_off_node(link, here, "m1", ["007", "001"], 60.0) == ["007"]  # type: ignore[arg-type]
        assert await move_agents_off_node(link, None, "w2", ["001"], 60.0) == [], (
            "a node that serves no agents"
        )

    asyncio.run(play())


@pytest.mark.parametrize(
    "question",
    [
        {},
        {"ids": "001"},
        {"ids": ["../x"]},
        {"ids": [1]},
        {"ids": ["001"] * (MAX_MOVES_PER_CALL + 1)},
        {"ids": ["001"], "refused_for_s": -1},
        {"ids": ["001"], "refused_for_s": 1.5},
        {"ids": ["001"], "refused_for_s": MAX_REFUSED_S + 1},
    ],
)
def test_a_malformed_move_agents_request_is_rejected_and_moves_no_agent(question: dict[str, Any]) -> None:
    async def play() -> None:
        hub = Hub()
        agents = Agents("001")
        served(hub, "w1", agents)
        with pytest.raises(Refused):
            await hub.link("m1").call("w1", "move_agents", json.dumps(question).encode(), 5.0)
        assert agents.moved == []

    asyncio.run(play())


@pytest.mark.parametrize("answer", [b"", b"\xff", b"[]", b"{}", b'{"moved":"001"}', b'{"moved":null}'])
def test_a_malformed_response_to_a_move_agents_request_raises_coordination_error(answer: bytes) -> None:
    async def play() -> None:
        hub = Hub()

        async def odd(data: bytes) -> bytes:
            return answer

        hub.link("w1").register_handler("move_agents", odd)
        with pytest.raises(CoordinationError, match="w1 sent an invalid answer"):
            await move_agents_off_node(hub.link("m1"), None, "w1", ["001"], 60.0)

    asyncio.run(play())


@pytest.mark.parametrize(
    ("answer", "refused_for_s"),
    [
        (b'ok {"client":{"server":[{"address":"lb","retry_interval":10}]}}', 15),
        (b'ok {"client":{"server":[{"address":"m1"},{"address":"m2"}]}}', 60),
        (b'ok {"client":{"server":[{"retry_interval":0}]}}', 60),
        (b"ok \xff", 60),
    ],
)
def test_a_moved_agent_with_one_server_address_is_accepted_again_by_its_third_reconnect(
    answer: bytes, refused_for_s: float
) -> None:
    refusals: list[float] = []

    async def send_request(*request: object) -> bytes:
        return answer

    agents = SimpleNamespace(
        send_request=send_request, move_agent=lambda identity, time_s: refusals.append(time_s)
    )
    asyncio.run(move_local_agents(agents, ["001"], 60))  # type: ignore[arg-type]
    assert refusals == [refused_for_s]
