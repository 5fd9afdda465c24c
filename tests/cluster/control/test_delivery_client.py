"""A message to many agents needs few calls between nodes, and reaches each agent once."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest

from garrison.cluster.control.delivery_client import AgentMessageSender
from garrison.cluster.rpc.agents import MAX_AGENTS_PER_CALL, SendToOwnAgents
from garrison.core.batches import batched
from garrison.core.errors import Refused
from garrison.core.rpc import decode, encode
from garrison.wire import control
from tests.support.memory_coordination import Hub

COUNT = 1_250


class Agents:
    """Agents that are connected to one node; every tenth one has just lost its connection."""

    def __init__(self) -> None:
        self.told: list[str] = []

    async def send_to_agent(self, identity: str, message: bytes) -> bool:
        await asyncio.sleep(0)
        self.told.append(identity)
        return int(identity) % 10 != 0


def test_message_to_many_agents_is_sent_in_batched_rpcs_and_delivered_once_per_agent() -> None:
    async def play() -> None:
        hub = Hub()
        here, there = Agents(), Agents()
        places = {f"{number:03}": "m1" if number % 2 else "m2" for number in range(1, 2 * COUNT + 1)}
        status_table: Any = SimpleNamespace(
            get=lambda identity: SimpleNamespace(is_live=True, node=places[identity])
        )
        own, other = hub.link("m1"), hub.link("m2")
        far = AgentMessageSender(other, status_table, there)  # type: ignore[arg-type]
        calls: list[int] = []

        async def answer(data: bytes) -> bytes:
            question = decode(data, SendToOwnAgents)
            calls.append(len(question.ids))
            return encode(await far.relay_to_local_agents(question))

        other.register_handler("send_controls", answer)
        reached = await AgentMessageSender(own, status_table, here).send(places, control.FORCE_RECONNECT)  # type: ignore[arg-type]
        assert reached == {identity for identity in places if int(identity) % 10}
        assert sorted([*here.told, *there.told]) == sorted(places)
        assert calls == [MAX_AGENTS_PER_CALL, MAX_AGENTS_PER_CALL, COUNT - 2 * MAX_AGENTS_PER_CALL]
        with pytest.raises(Refused):
            await far.relay_to_local_agents(SendToOwnAgents(["001"], "an event"))

    asyncio.run(play())


def test_items_are_split_into_batches_of_the_given_size() -> None:
    assert list(batched(range(5), 2)) == [[0, 1], [2, 3], [4]]
    assert list(batched([], 2)) == []
