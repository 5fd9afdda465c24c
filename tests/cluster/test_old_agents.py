"""`monitord.delete_old_agents` removes old agents, but not too many at once."""

from __future__ import annotations

import asyncio

from garrison.cluster.status.old_agents import OldAgentRemover
from garrison.registry.model import Agent
from garrison.registry.statuses.model import AgentStatus
from tests.support.clock import FakeClock


class Site:
    """A hundred agents, some of them disconnected for an hour."""

    def __init__(self, gone: int, *, is_master: bool = True) -> None:
        self.clock = FakeClock()
        now = self.clock.now().timestamp()
        self.agents = {
            f"{number:03}": Agent(id=f"{number:03}", name=f"a{number}", ip="any", key="k")
            for number in range(1, 101)
        }
        self.statuses = [
            AgentStatus(
                id=identity, state="disconnected", disconnected_at=now - (3600 if number < gone else 60)
            )
            for number, identity in enumerate(self.agents)
        ]
        self.down_addresses: list[bytes] = []
        self.old = OldAgentRemover(
            1800.0,
            self.clock,
            list_statuses=lambda: self.statuses,
            find_agent=self.agents.get,
            count_agents=lambda: len(self.agents),
            remove_agent=self.remove,
            is_master=lambda: is_master,
            emit_event=lambda agent, location, text, at: self.down_addresses.append(text),
        )

    async def remove(self, identity: str) -> None:
        del self.agents[identity]


def test_a_long_disconnected_agent_is_removed_with_an_event() -> None:
    site = Site(gone=2)
    asyncio.run(site.old.remove_overdue_agents())
    assert len(site.agents) == 98 and "001" not in site.agents
    assert site.down_addresses == [b"ossec: Agent removed: 'a1-any'.", b"ossec: Agent removed: 'a2-any'."]


def test_long_disconnected_agents_are_reported_instead_of_deleted_if_too_many_expire_at_once() -> None:
    site = Site(gone=11)
    asyncio.run(site.old.remove_overdue_agents())
    assert len(site.agents) == 100 and "11 agents are due" in site.old.removal_problem


def test_non_master_node_does_not_remove_old_agents() -> None:
    site = Site(gone=2, is_master=False)
    asyncio.run(site.old.remove_overdue_agents())
    assert len(site.agents) == 100
